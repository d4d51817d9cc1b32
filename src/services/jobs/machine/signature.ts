/**
 * `viewstampJobs` as its clients see it.
 * @module
 */
import type { Signature } from "../../../kernel/machine/definitions/signature.ts";
import { type CallName, callsOf } from "./call-table.ts";
import { lowestVersion } from "./lowest-version.ts";
import { errorOf } from "./refusals.ts";
import { NEWEST_VERSION } from "./rules.ts";
import { schemaOf } from "./schemas.ts";

const callOf = (name: CallName) => ({ schema: schemaOf(name, NEWEST_VERSION) });

export const JOBS_SIGNATURE: Signature = {
  name: "viewstampJobs",
  version: NEWEST_VERSION,
  commands: callsOf("command", NEWEST_VERSION, callOf),
  queries: callsOf("query", NEWEST_VERSION, callOf),
  client: { errorOf, lowestVersion },
};
