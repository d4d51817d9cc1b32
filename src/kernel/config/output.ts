/**
 * The code that decides views does no I/O. It asks for disk writes and messages through this interface, which
 * `rsm/output.ts` implements.
 * @module
 */
import type { PeerMessage } from "../protocol/messages.ts";
import type { StorageRecord } from "../protocol/storage.ts";
import type { NodeId } from "../protocol/view.ts";

export interface ConfigOutput {
  /** Queues a record for the storage, and returns the number of the write that will contain it. */
  persist(record: StorageRecord): number;
  /** Sends once the write numbered `after` and all before it are durable. */
  send(to: NodeId, message: PeerMessage, after: number): void;
  suspected(id: NodeId, reason: string): void;
  /** Counts a rare code path, for the simulator's coverage. */
  path(name: string): void;
}
