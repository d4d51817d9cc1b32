/**
 * What `kv` offers to a commit.
 * @module
 */

import type { Carrier } from "../../kernel/machine/contracts/participants.ts";
import type { CommandContext } from "../../kernel/machine/definitions/definition.ts";

export interface KvOperations {
  /** Changes nothing unless it returns `true`. @throws {MachineError} */
  transact(transaction: unknown, ctx: CommandContext): boolean;
}

export const KV_CARRIER: Carrier<KvOperations> = { machine: "kv", command: "transact" };
