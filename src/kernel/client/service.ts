/**
 * Defines `ClientService`, by which a built-in service tells a client about its machine's calls, such as which of them
 * depend on the session. The client itself knows no machine by name: the code that starts it passes one such object for
 * each service. It applies to every machine of that name, whether or not the client has listed it.
 * @module
 */

import type { ClientParts } from "../machine/definitions/definition.ts";
import type { MachineVersion } from "../protocol/machine.ts";
import type { Examples } from "./argument-checks.ts";

/** What a client's core needs to know about a machine. */
export interface CalledMachine extends MachineVersion {
  readonly since?: number;
  readonly client?: ClientParts;
}

/**
 * - `none`: the command means the same in every session.
 * - `bound`: the command's effect belongs to its session, as an ephemeral key does.
 * - `holds`: the command may also take something like a lock, which the client cannot see.
 */
export type SessionUse = "none" | "bound" | "holds";

export interface ClientService {
  /** The name of the service's machine. */
  readonly name: string;
  /** Lets a client call the machine without listing it. */
  readonly machine?: CalledMachine;
  /**
   * `undefined` leaves the answer to the machine's definition. `isUsersMachine` means that the client has listed a
   * definition that has this name, but none of a built-in machine's client methods.
   */
  sessionUse(command: string, input: unknown, isUsersMachine: boolean): SessionUse | undefined;
  /** Whether the service's client makes this command itself, and again if need be. `close` does not wait for it. */
  isOwnCommand?(command: string): boolean;
  /** Whether a command that names its session ends something that the session holds, and so needs no free slot. */
  endsWork?(input: unknown): boolean;
  /** Whether calls still pass once the client refuses new ones, for as long as the session lasts. */
  readonly worksWhileClosing?: boolean;
  /** A sentence for `SessionExpired`, without its full stop. It is left out unless one of `Holds` had begun. */
  readonly sessionLoss?: string;
  /** For errors about a typed client's arguments, by `machine.call`. */
  readonly examples?: Examples;
}
