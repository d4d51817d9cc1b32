/**
 * What the client's core must know about the calls of `viewstampJobs`.
 * @module
 */
import type { ClientService } from "../../../kernel/client/service.ts";

/** The commands of workers, and of the waits for results. */
const OWN_COMMANDS = ["work", "journal", "fire", "follow", "step"];

export const JOB_SERVICE: ClientService = {
  name: "viewstampJobs",
  sessionUse: (command) => (OWN_COMMANDS.includes(command) ? "bound" : "none"),
  isOwnCommand: (command) => OWN_COMMANDS.includes(command),
  examples: { "viewstampJobs.get": exampleWithId("get"), "viewstampJobs.cancel": exampleWithId("cancel") },
};

export function exampleWithId(method: string): string {
  return `const { id } = await jobs.add(queue, data); await jobs.${method}(queue, id)`;
}
