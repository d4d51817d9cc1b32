/**
 * What the client's core must know about the calls of the lock machine.
 * @module
 */
import type { ClientService } from "../../../kernel/client/service.ts";

export const LOCK_SERVICE: ClientService = {
  name: "locks",
  sessionUse: () => "bound",
  isOwnCommand: () => true,
  // A callback keeps its lock until it ends, and must then release it.
  worksWhileClosing: true,
  sessionLoss: "Its locks are lost",
};
