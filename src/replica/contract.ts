/**
 * The options and events of a replica.
 * @module
 */
import type { Security } from "../auth/security.ts";
import type { AnyMachine } from "../machine/definition.ts";
import type { News } from "../protocol/client-messages.ts";
import type { Environment } from "../protocol/environment.ts";
import type { ErrorCode } from "../protocol/errors.ts";
import type { ReplicatedMachine, Restoration } from "../protocol/machine.ts";
import type { PeerMessage } from "../protocol/messages.ts";
import type { CoreOptions } from "../protocol/options.ts";
import type { Storage } from "../protocol/storage.ts";
import type { Transport } from "../protocol/transport.ts";
import type { ClusterId, NodeId, Viewstamp } from "../protocol/view.ts";
import type { CoreSetup } from "../rsm/core.ts";
import type { CoreEvent, Effect, Happening } from "../rsm/events.ts";
import type { SessionTable } from "../rsm/state/sessions.ts";
import type { CoreProgress } from "./metrics.ts";
import type { HttpRoutes } from "./monitor.ts";

/** A node's name and the address the others reach it at. */
export interface Address {
  readonly id: NodeId;
  readonly url: string;
}

/** What the hands need of a core. */
export interface CoreLike extends CoreProgress {
  step(event: CoreEvent, now: number): readonly Effect[];
  /** `tick` is said this often. */
  readonly tickMs: number;
  /** Whether the end of this turn has anything to do: if not, `turn` is not said. */
  readonly awaitsTurn: boolean;
  /** The entries that are appended and not executed, while this node accepts commands; otherwise 0. */
  readonly backlog?: number;
  /**
   * Known from genesis or joining on. Others are told it once it is durable; those of another cluster are nobody to talk to
   * from the moment on that it is known.
   */
  clusterId(mustBeDurable: boolean): ClusterId | undefined;
  news(): News;
  readonly state?: { readonly sessions: Pick<SessionTable, "from"> };
}

/** What a core begins its life with, beside the restored state. */
export type CoreStart = Omit<CoreSetup, "state">;

/** The replicated state, being restored, and then the core around it. */
export interface Brain {
  restore(at: Viewstamp): Restoration;
  wake(start: CoreStart): CoreLike;
}

/** Makes a new replicated state around a new machine; the tests have one of their own. */
export type MakeBrain = (machine: ReplicatedMachine) => Brain;

/** Sees each step of the core and what frames are made of, for the simulator's ledger. */
export interface Tap {
  stepped(core: CoreLike, event: CoreEvent, effects: readonly Effect[]): void;
  /** A frame for a peer that holds these messages leaves next. */
  framed?(frame: Uint8Array, messages: readonly PeerMessage[]): void;
}

/** Bounds of the hands. Times are milliseconds, sizes are bytes. */
export interface HandLimits {
  /** A peer or client that lets so much wait for it is cut off. */
  readonly maxQueuedBytes: number;
  /** Client connections; one more is refused with `Overloaded`. */
  readonly maxClients: number;
  /** The process's limit on open files, if that is what set `maxClients`. */
  readonly maxOpenFiles?: number | undefined;
  /** Connections that have not said who they are; one more is ended at once. */
  readonly maxStrangers: number;
  /** A connection that has not said who it is, or a dial without an answer, is given up. */
  readonly helloMs: number;
  /** Messages in one frame of a client. */
  readonly maxFrameMessages: number;
  /** A snapshot is taken, a long log executed, in slices of about this long. */
  readonly sliceMs: number;
  /** The core executes so many entries at a time at most: a slice is longer than `sliceMs` by the time these take. */
  readonly sliceEntries: number;
  /** It looks at so many sessions in one go. */
  readonly sliceSessions: number;
  /** The most commands of clients that one event-loop iteration takes. */
  readonly maxCommandsPerTurn: number;
  /** Further commands wait while this many entries are appended and not executed. */
  readonly maxBacklog: number;
}

export const HAND_LIMITS: HandLimits = {
  maxQueuedBytes: 16 * 1024 * 1024,
  maxClients: 10_000,
  maxStrangers: 10_000,
  helloMs: 2_000,
  maxFrameMessages: 8_192,
  sliceMs: 3,
  sliceEntries: 16,
  sliceSessions: 256,
  maxCommandsPerTurn: 512,
  maxBacklog: 4_096,
};

/** Everything that a replica is started with; defaults are chosen in `src/entry`. */
export interface ReplicaSetup {
  readonly id: NodeId;
  readonly cluster: readonly Address[];
  /** Where it takes connections. */
  readonly listen: string;
  /** Where the others reach it; `undefined`: at the address that was bound. */
  readonly advertise: string | undefined;
  readonly storage: Storage;
  readonly transport: Transport;
  /** A new machine in its initial state, for each life. */
  readonly machine: () => ReplicatedMachine;
  /** The definitions of the user's machines, for the HTTP API. */
  readonly machines?: readonly AnyMachine[] | undefined;
  readonly options: CoreOptions;
  readonly limits: HandLimits;
  /** `undefined` on a node without a secret. */
  readonly security?: Security | undefined;
  /** Without routes, the transport answers HTTP requests itself. */
  readonly http?: HttpRoutes | undefined;
  readonly environment: Environment;
  /** Named in `status`: `"node 20.20.2"`. */
  readonly runtime: string;
  readonly makeBrain: MakeBrain;
  readonly observer: ((event: ReplicaEvent) => void) | undefined;
  readonly tap: Tap | undefined;
}

/**
 * An event of a replica, for logs. It is plain data that can be printed as JSON, and may be ignored.
 */
export type ReplicaEvent =
  | Exclude<Happening, { readonly event: "upgraded" }>
  /**
   * An upgrade was executed, and the machines now run these versions. After a failed migration they are the old ones, and
   * a warning says why. `pauseMs` is an upper bound on how long the migration blocked this node.
   */
  | (Extract<Happening, { readonly event: "upgraded" }> & { readonly pauseMs: number })
  /** The node listens at `url`. */
  | { readonly event: "listening"; readonly url: string }
  /** A handshake was refused; `by` says by which side. The dialer retries with a long back-off. */
  | {
      readonly event: "rejected";
      readonly by: "us" | "them";
      readonly who: string;
      readonly code: ErrorCode;
      readonly text: string;
    }
  /** A connection was closed because it sent invalid bytes or read too slowly. */
  | { readonly event: "cutOff"; readonly who: string; readonly reason: string }
  /** Corrupt data was quarantined; the node continues as a new incarnation. */
  | { readonly event: "setAside"; readonly reason: string }
  /** The node has stopped, on request or because of an error. */
  | {
      readonly event: "stopped";
      readonly error: { readonly code: ErrorCode; readonly text: string } | undefined;
    };

/** An observer only looks on: whatever happens to it, now or, where it is async, later, must not stop a replica. */
export function tellObserver(observer: ReplicaSetup["observer"], event: ReplicaEvent): void {
  try {
    const told: unknown = observer?.(event);
    if (told instanceof Promise) told.catch(() => {});
  } catch {
    // See above.
  }
}
