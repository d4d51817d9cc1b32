/**
 * The messages between the page and the Worker that runs the cluster.
 * @module
 */

export interface LogEntry {
  readonly vid: number;
  readonly seqno: number;
  readonly kind: string;
}

export interface NodeState {
  readonly id: string;
  readonly condition: "running" | "paused" | "killed";
  /** Nodes that are cut off reach each other, but not the other nodes or the clients. */
  readonly isCutOff: boolean;
  /** The node's own opinion, which is out of date while it is paused or cut off. */
  readonly role: "primary" | "backup" | "learner" | "none";
  readonly isActive: boolean;
  readonly vid: number;
  readonly commit: number;
  /** The end of its log. */
  readonly log: readonly LogEntry[];
}

export interface ClientState {
  readonly name: string;
  readonly isPaused: boolean;
  /** The fencing token, while the client believes that it holds the lock. */
  readonly token: number | undefined;
}

export interface Write {
  readonly by: string;
  readonly token: number;
  readonly isAccepted: boolean;
}

export interface View {
  readonly vid: number;
  readonly primary: string;
  readonly members: readonly string[];
}

/** What the Worker sends, several times a second. */
export interface ClusterState {
  readonly nodes: readonly NodeState[];
  readonly clients: readonly ClientState[];
  /** The latest views and writes, newest first. */
  readonly views: readonly View[];
  readonly writes: readonly Write[];
}

/** What the page sends. `pause` and `resume` take a node or a client. */
export type Action =
  | { readonly type: "kill" | "restart" | "pause" | "resume" | "cutOff" | "reconnect"; readonly id: string }
  | { readonly type: "pauseNextHolder" | "repairAll" };
