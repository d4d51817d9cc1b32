/**
 * What the client's core must know about commits, and the other calls of the system machine.
 * @module
 */

import type { ClientService } from "../../kernel/client/service.ts";
import { SYSTEM_MACHINE } from "../../kernel/protocol/machine-versions.ts";
import { writesEphemeralKey } from "../kv/client/service.ts";
import type { Holding } from "../locks/machine/carrier.ts";
import { COMMIT_LEVELS } from "./levels.ts";

export const COMMIT_SERVICE: ClientService = {
  name: SYSTEM_MACHINE,
  machine: {
    name: SYSTEM_MACHINE,
    version: COMMIT_LEVELS.backoffInCommit,
    client: {
      lowestVersion: (name, input) => ({
        version: COMMIT_LEVELS[name === "call" ? "jobCalls" : "backoffInCommit"],
        input,
      }),
    },
  },
  sessionUse(command, input) {
    if (command !== "commit") return "bound";
    const { holding, outcome } = Object(input);
    return writesEphemeralKey(input) || holding?.length > 0 || outcome !== undefined ? "bound" : "none";
  },
  // The jobs and locks that are held limit the number of calls that finish a job or a step, or release a lock.
  endsWork(input) {
    const { outcome, step, holding }: { outcome?: unknown; step?: unknown; holding?: readonly Holding[] } =
      Object(input);
    return (outcome ?? step) !== undefined || holding?.some(({ release }) => release) === true;
  },
};
