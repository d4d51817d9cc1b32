/**
 * What `locks` offers to a commit.
 * @module
 */

import type { Carrier } from "../../../kernel/machine/contracts/participants.ts";
import type { CommandContext } from "../../../kernel/machine/definitions/definition.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";

/** A lock as its holder knows it. */
export interface Holding {
  readonly name: string;
  readonly session: SessionId;
  readonly token: bigint;
  /** Whether the commit ends the grant. */
  readonly release: boolean;
}

export interface LockOperations {
  isHeld(holding: Holding): boolean;
  release(holdings: readonly Holding[], ctx: CommandContext): void;
}

export const LOCK_CARRIER: Carrier<LockOperations> = { machine: "locks", command: "release" };
