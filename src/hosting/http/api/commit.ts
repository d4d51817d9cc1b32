/**
 * The route `/v1/commit`.
 * @module
 */

import * as v from "valibot";
import { type HttpReply, jsonReply } from "../../../kernel/protocol/http.ts";
import { SYSTEM_MACHINE } from "../../../kernel/protocol/machine-versions.ts";
import { COMMIT_CALL, COMMIT_FIELDS, MAX_COMMIT_ITEMS } from "../../../services/commit/calls.ts";
import { COMMIT_LEVELS } from "../../../services/commit/levels.ts";
import type { GatewayCommand, Origin } from "../../../services/gateway/calls.ts";
import { sentWrites } from "../../../services/kv/client/sent.ts";
import { invalidInput } from "../errors.ts";
import { type ApiCaller, cancelledError } from "./caller.ts";
import { withDate } from "./jobs.ts";
import { jobsInputOf, sendLarge } from "./large-values.ts";
import { checkLeaseId, parsed } from "./leases.ts";
import { parametersOf } from "./request.ts";

const objects = v.optional(v.array(v.looseObject({}, "must be an object"), "must be an array"));
const leases = v.pipe(
  v.array(v.string("must be the id of a lease"), "must be an array"),
  v.maxLength(MAX_COMMIT_ITEMS, `may have at most ${MAX_COMMIT_ITEMS} leases`),
);
const bodySchema = v.strictObject(
  {
    holding: v.optional(leases, []),
    checks: objects,
    writes: objects,
    jobs: objects,
    release: v.optional(v.boolean("must be true or false"), false),
  },
  `is not valid: the body is a JSON object with ${COMMIT_FIELDS.join(", ")}`,
);

export async function commit(caller: ApiCaller): Promise<HttpReply> {
  parametersOf(caller.request, []);
  const [given, mayBeLarge] = await jobsInputOf(caller);
  const { holding, checks, writes, jobs, release } = parsed(bodySchema, given);
  holding.forEach(checkLeaseId);
  if (writes?.some((write) => write["ephemeral"] === true))
    throw invalidInput("an ephemeral key would end with this request: use ttlMs");
  const input = { checks, writes: sentWrites(writes), jobs: jobs?.map(withDate) };
  // A stored answer is found by the bytes of its call, so a retry must name the version that the first try named.
  const hasBackoff = jobs?.some((job) => (job["maxBackoffMs"] ?? job["jitter"]) !== undefined);
  const version = COMMIT_LEVELS[hasBackoff ? "backoffInCommit" : "commit"];
  const call = { machine: SYSTEM_MACHINE, name: COMMIT_CALL, input, version };
  const commandOf = (origin: Origin, body: Uint8Array): GatewayCommand => ({
    type: "commit",
    ...origin,
    body,
    holding,
    release,
  });
  const large = mayBeLarge && sendLarge(caller, call, commandOf, [holding, release]);
  if (large) return jsonReply(await large);
  const body = caller.authorize("command", call);
  const origin = await caller.origin([holding, release, body]);
  if (caller.request.isAborted) throw cancelledError();
  return jsonReply(await caller.send(call, commandOf(origin, body)));
}
