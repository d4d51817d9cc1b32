/**
 * The core's input events and output effects. The I/O driver (`src/replica`) passes events one by one and performs the effects
 * in order. It ends each event-loop iteration with `turn`, so that all its requests share one write and one frame per peer.
 * @module
 */
import type { ConfigMessage } from "../config/config.ts";
import type { ClientMessage, News, ServerMessage } from "../protocol/client-messages.ts";
import type { ViewstampError } from "../protocol/errors.ts";
import type { MachineVersion } from "../protocol/machine.ts";
import type { PeerMessage } from "../protocol/messages.ts";
import type { RecordedResult } from "../protocol/results.ts";
import type { SnapshotInfo, StorageRecord } from "../protocol/storage.ts";
import type { Identity, Member, NodeId, View, Viewstamp } from "../protocol/view.ts";

/** The peer messages that are valid in one view only. The node's role handles them. */
export type ViewMessage = Exclude<PeerMessage, ConfigMessage | { type: "confirm" | "joinRefused" }>;

/** A part of a received snapshot was restored or a migration tried, or a part of the state was taken for an operator's copy. */
export type StateWork = "restore" | "copy";

export type CoreEvent =
  /** The connection this node dialed to a peer is open and the hellos agreed; a newer one replaces an older. */
  | { readonly type: "linkUp"; readonly peer: Identity }
  /** That connection is lost, or could not be made. `refused`: nobody listens there any more. */
  | { readonly type: "linkDown"; readonly id: NodeId; readonly refused: boolean }
  /** The connection that the peer dialed is open: messages come from this incarnation, which advertises this url. */
  | { readonly type: "heardUp"; readonly peer: Member; readonly maxStateBytes?: number | undefined }
  /** The connection that the peer dialed, and that messages came over, is closed. */
  | { readonly type: "heardDown"; readonly id: NodeId }
  | { readonly type: "message"; readonly from: Identity; readonly message: PeerMessage }
  /** `client` numbers the client's connection to this node. */
  | { readonly type: "client"; readonly client: number; readonly message: ClientMessage }
  | { readonly type: "clientGone"; readonly client: number }
  /** All writes through number `write` are durable. */
  | { readonly type: "durable"; readonly write: number }
  /** The answer to `readChunk`; `undefined` if that snapshot is gone. */
  | {
      readonly type: "chunkRead";
      readonly to: NodeId;
      readonly at: Viewstamp;
      readonly index: number;
      readonly bytes: Uint8Array | undefined;
    }
  /** The answer to `storeChunk`: the chunk is with the storage (not yet durable). */
  | { readonly type: "chunkStored"; readonly at: Viewstamp; readonly index: number }
  /** The answer to `installSnapshot`: the received snapshot is durable and the newest. */
  | { readonly type: "snapshotInstalled"; readonly snapshot: SnapshotInfo }
  /** The other answer to either: the storage has given that snapshot up, as for lack of room, and goes on without. */
  | { readonly type: "receptionFailed"; readonly at: Viewstamp; readonly reason: string }
  /** The answer to `saveSnapshot`: it is durable and the newest. */
  | { readonly type: "snapshotSaved"; readonly snapshot: SnapshotInfo; readonly pauseMs: number }
  /** The other answer to `saveSnapshot`: a machine could not make it, and why. */
  | { readonly type: "snapshotFailed"; readonly reason: string }
  /** The answer to `measure`. */
  | { readonly type: "measured"; readonly work: StateWork; readonly ms: number }
  /** The answer to `continue`: the next slice of what is committed is executed, the next chunk that has come restored. */
  | { readonly type: "continue" }
  /** Time passes: every `tickMs` of the core. It ends the turn too: what was stamped leaves now. */
  | { readonly type: "tick" }
  /** The turn ends: stamp-and-send batches leave now. */
  | { readonly type: "turn" }
  /** Stop gracefully: hand over first; ends with the effect `stopped`, at the latest after `suspectMs`. */
  | { readonly type: "stop" };

export type Effect =
  /** Give the records to the storage; when they are durable, say `durable` with this number. Numbers count up by one. */
  | { readonly type: "write"; readonly write: number; readonly records: readonly StorageRecord[] }
  /** Send once all writes through `after` are durable (at once if they are); dropped without a link to `to`. */
  | { readonly type: "send"; readonly to: NodeId; readonly message: PeerMessage; readonly after: number }
  /** Send to a client once all writes through `after` are durable; dropped if its connection is gone. */
  | { readonly type: "answer"; readonly client: number; readonly message: ServerMessage; readonly after: number }
  /** Push to every connected client, and say to each that connects from now on, once `after` is durable. */
  | { readonly type: "announce"; readonly news: News; readonly after: number }
  /** Give this to the storage's `recordResult`. Nothing waits for it. */
  | { readonly type: "recordResult"; readonly record: RecordedResult; readonly sync: boolean }
  /** Keep a link to exactly these nodes (other than this one). */
  | { readonly type: "peers"; readonly peers: readonly { readonly id: NodeId; readonly url: string }[] }
  /** Drain the iterator in slices into a snapshot of the state at `at`, make it durable. One at a time. */
  | { readonly type: "saveSnapshot"; readonly at: Viewstamp; readonly chunks: Iterator<Uint8Array> }
  /** Read a chunk of the newest durable snapshot, for a learner. */
  | { readonly type: "readChunk"; readonly to: NodeId; readonly at: Viewstamp; readonly index: number }
  /** Begin to receive a snapshot; one begun before is abandoned, as is a `saveSnapshot` under way. */
  | { readonly type: "receiveSnapshot"; readonly at: Viewstamp }
  | { readonly type: "storeChunk"; readonly at: Viewstamp; readonly index: number; readonly bytes: Uint8Array }
  /** The snapshot that is being received is not wanted any more. */
  | { readonly type: "dropReception" }
  /** Commit the received snapshot. */
  | { readonly type: "installSnapshot"; readonly at: Viewstamp }
  /** This step did such work: say `measured` with how long it took. */
  | { readonly type: "measure"; readonly work: StateWork }
  /** The data lacks what it must hold: set it aside and start again as a new incarnation. */
  | { readonly type: "setAside"; readonly reason: string }
  /**
   * There is more work than fits in one step, such as entries to execute. Answer with `continue`: in this turn if there is
   * time, but with `afterSending` only once the turn's messages have left. One at a time.
   */
  | { readonly type: "continue"; readonly when?: "afterSending" }
  /** Something worth telling people; never needed for correctness. */
  | { readonly type: "happened"; readonly what: Happening }
  /** The core stops for good: no more votes or replies. */
  | { readonly type: "halt"; readonly error: ViewstampError }
  /** A graceful stop is complete. */
  | { readonly type: "stopped" };

/** An event on a node, for operators. `serve --json` prints one line for each. */
export type Happening =
  /** A newer view is known. */
  | { readonly event: "view"; readonly view: View }
  /** This node is the primary of view `vid` and accepts requests. */
  | { readonly event: "active"; readonly vid: number }
  /** This node is a backup in view `vid` and has caught up. */
  | { readonly event: "following"; readonly vid: number }
  /** This node is not a member and is asking to be admitted. */
  | { readonly event: "joining"; readonly vid: number }
  /** This node is no longer a member. */
  | { readonly event: "removed"; readonly vid: number }
  /** An upgrade was executed. The machines now run these versions, which are the old ones if the migration failed. */
  | { readonly event: "upgraded"; readonly machines: readonly MachineVersion[] }
  /** This node was refused because its build cannot run the machine versions of the cluster. */
  | { readonly event: "tooOld"; readonly running: readonly MachineVersion[]; readonly text: string }
  /** A problem that the operator should know about. */
  | { readonly event: "warning"; readonly text: string }
  /** Another node is suspected to have failed. */
  | { readonly event: "suspected"; readonly id: NodeId; readonly reason: string }
  /** A rare code path was taken. For coverage counters and traces; `name` is stable. */
  | { readonly event: "path"; readonly name: string };
