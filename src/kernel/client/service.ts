/**
 * Defines `ClientService`, which describes the calls of a built-in service to a client. It says, for example, which
 * calls depend on the session. The client itself knows no machine by name, so it is started with one description for
 * each service. A description applies to any machine with the service's name, even one missing from the client's
 * `machines`.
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
 * - `holds`: the command may also acquire something for the session, such as a lock, without the client knowing.
 */
export type SessionUse = "none" | "bound" | "holds";

export interface ClientService {
  /** The name of the service's machine. */
  readonly name: string;
  /** Lets a client call the machine without listing it. */
  readonly machine?: CalledMachine;
  /**
   * Returns `undefined` to let the machine's definition decide. `isUsersMachine` is true if the client has listed a
   * user's machine that has this service's name.
   */
  sessionUse(command: string, input: unknown, isUsersMachine: boolean): SessionUse | undefined;
  /** True for a command that the service's client sends and retries by itself. `close` does not wait for it. */
  isOwnCommand?(command: string): boolean;
  /** True if the command releases something that its `session` holds. `maxOutstanding` then ignores it. */
  endsWork?(input: unknown): boolean;
  /** Whether a closing client still sends this service's calls, for as long as the session lasts. */
  readonly worksWhileClosing?: boolean;
  /** Added to a `SessionExpired` message if a hold was open (see `Holds`). A sentence without its full stop. */
  readonly sessionLoss?: string;
  /** Examples for the errors about a typed client's arguments, keyed by `machine.call`. */
  readonly examples?: Examples;
}
