/**
 * What the client's core must know about the calls of `viewstampJobs`.
 * @module
 */
import type { ClientService } from "../../client/service.ts";
import { JOB_EXAMPLES } from "./argument-checks.ts";

/** The commands of workers, and of the waits for results. */
const OWN_COMMANDS = ["work", "journal", "fire", "follow", "step"];

export const JOB_SERVICE: ClientService = {
  name: "viewstampJobs",
  sessionUse: (command) => (OWN_COMMANDS.includes(command) ? "bound" : "none"),
  isOwnCommand: (command) => OWN_COMMANDS.includes(command),
  examples: JOB_EXAMPLES,
};
