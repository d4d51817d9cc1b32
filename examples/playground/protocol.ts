/**
 * The messages between the page and the Worker. The Worker words every statement, and the page only draws them.
 * @module
 */

/** What a visitor does to the cluster. */
export type ClusterAction =
  /** `pause` and `resume` take a node or a client. `move` takes a node or `"clients"` across the partition. */
  | {
      readonly type: "kill" | "restart" | "pause" | "resume" | "cutOff" | "reconnect" | "move" | "start" | "stop";
      readonly id: string;
    }
  /** An empty list heals the partition. */
  | { readonly type: "partition"; readonly farSide: readonly string[] }
  | { readonly type: "pauseHolder" };

/** What the page sends. */
export type Action =
  | ClusterAction
  | { readonly type: "follow"; readonly command: "acquire" | "release" }
  | { readonly type: "begin"; readonly scene: string }
  | { readonly type: "next" | "startOver" | "followRevocation" };

/** What the cluster can do now, and why. */
export interface Outlook {
  readonly label: "Starting" | "Serving" | "Recovering" | "Out of reach" | "Stopped";
  readonly text: string;
}

export interface GuideCard {
  readonly scenes: readonly string[];
  readonly scene: string | undefined;
  readonly text: string;
  readonly button: string;
  /** Whether the button works. */
  readonly isReady: boolean;
  /** The view whose ballots the scene is about. */
  readonly openVid: number | undefined;
}

export type Condition = "running" | "paused" | "dead";

export interface NodeCard {
  readonly id: string;
  readonly condition: Condition;
  readonly isCutOff: boolean;
  readonly badges: readonly string[];
  readonly text: string;
  /** The end of the node's log. */
  readonly log: readonly { readonly vid: number; readonly seqno: number; readonly isCommitted: boolean }[];
}

export interface NetworkCard {
  readonly text: string;
  /** Each node, and the clients. */
  readonly places: readonly { readonly id: string; readonly isFar: boolean }[];
}

export interface ClientRow {
  readonly name: string;
  readonly isPaused: boolean;
  readonly wantsLock: boolean;
  readonly text: string;
}

export interface Write {
  readonly by: string;
  readonly token: number;
  readonly isAccepted: boolean;
}

export interface BallotCard {
  readonly name: string;
  readonly isWinner: boolean;
  readonly lines: readonly string[];
}

export interface ViewCard {
  readonly vid: number;
  readonly title: string;
  /** The view's cause, and the reason for its primary. */
  readonly text: string;
  readonly ballots: readonly BallotCard[];
  /** How many earlier ballots are not listed. None of them proposed a value. */
  readonly omitted: number;
}

/** The way of a request or a revocation through the cluster. */
export interface TraceCard {
  readonly text: string;
  readonly steps: readonly { readonly ms: number; readonly text: string }[];
}

/** What the Worker sends after each action, and several times a second. Views and writes are listed newest first. */
export interface Report {
  readonly outlook: Outlook;
  readonly guide: GuideCard;
  readonly nodes: readonly NodeCard[];
  readonly network: NetworkCard;
  readonly clients: readonly ClientRow[];
  readonly writes: readonly Write[];
  readonly views: readonly ViewCard[];
  readonly request: TraceCard;
  readonly revocation: TraceCard;
}
