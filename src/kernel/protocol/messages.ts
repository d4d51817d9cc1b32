/**
 * Defines the messages between nodes: those of Paxos, of replication, and of catching up. The connection's handshake
 * identifies the sender, so no message repeats its id. Unless stated otherwise, a node sends a message only after the
 * view that it names is durable. "Durable first" lists what else the sender must have stored.
 * @module
 */
import type { AcceptedValue, Ballot } from "./ballot.ts";
import type { Entry } from "./entry.ts";
import type { EditedVersions, MachineVersion, SupportedVersions } from "./machine.ts";
import type { HashSeries, SeqnoRange, ServedResult } from "./results.ts";
import type { ClusterId, View, Viewstamp } from "./view.ts";

/**
 * Proposer -> acceptors of `view`: starts a ballot for instance `view.vid + 1`. The answers also show which nodes are
 * up. Durable first: the proposer's own promise. The receiver learns that `view` is decided.
 */
export interface Prepare {
  readonly type: "prepare";
  readonly view: View;
  readonly ballot: Ballot;
}

/**
 * Acceptor -> proposer. Durable first: the promise. The acceptor will accept nothing below `ballot`. `accepted` is the
 * value with the highest ballot that it has accepted in this instance.
 */
export interface Promised {
  readonly type: "promise";
  readonly instance: number;
  readonly ballot: Ballot;
  readonly accepted: AcceptedValue | undefined;
}

/** Proposer -> acceptors, once a majority has promised. A ballot never has two values. */
export interface Accept {
  readonly type: "accept";
  readonly instance: number;
  readonly ballot: Ballot;
  readonly value: View;
}

/** Acceptor -> proposer. Durable first: the accepted ballot and value. */
export interface Accepted {
  readonly type: "accepted";
  readonly instance: number;
  readonly ballot: Ballot;
}

/**
 * Acceptor -> proposer: refuses a prepare or accept of `ballot`. Either the acceptor has a higher promise, or
 * (`sticky`) it still receives its primary's heartbeats. `round` is the highest round that it has promised.
 */
export interface Refused {
  readonly type: "refused";
  readonly instance: number;
  readonly ballot: Ballot;
  readonly round: number;
  readonly sticky: boolean;
}

/** Any node -> any node: the newest decided view it knows. The receiver makes it durable before acting on it. */
export interface Decided {
  readonly type: "decided";
  readonly view: View;
}

/** Any node -> any node: answer with your newest view if it is above `vid`. */
export interface Fetch {
  readonly type: "fetch";
  readonly vid: number;
}

/**
 * Node without data -> node with the smallest id in `cluster`: the sender may take part in a bootstrap, and its build
 * supports these machines.
 */
export interface Fresh {
  readonly type: "fresh";
  readonly able: readonly SupportedVersions[];
}

/**
 * Node with a view -> node without one: the cluster exists, and this is its newest view. A node without data adopts
 * view 1 only under the conditions of bootstrap. `origin` has the machine versions that the log starts with. Durable
 * first: all fields.
 */
export interface Genesis {
  readonly type: "genesis";
  readonly clusterId: ClusterId;
  readonly origin: readonly MachineVersion[];
  readonly view: View;
}

/** Non-member -> primary of `vid`: asks to be caught up and admitted. `url` is the sender's advertised address. */
export interface Join {
  readonly type: "join";
  readonly vid: number;
  readonly url: string;
}

/**
 * Primary -> joining node: refuses a join, which may be retried with back-off. For the reason `version`, `running` has
 * the versions that the cluster runs; otherwise it is empty.
 */
export interface JoinRefused {
  readonly type: "joinRefused";
  readonly vid: number;
  readonly reason: "barred" | "unknown" | "version";
  readonly running: readonly MachineVersion[];
}

/** Backup -> primary: the backup is stopping, so the next view should leave it out. */
export interface Leaving {
  readonly type: "leaving";
  readonly vid: number;
}

/** Slow primary -> its successor: how long the sender's writes take, and how long the fastest majority takes. */
export interface Slow {
  readonly type: "slow";
  readonly vid: number;
  readonly ackMs: number;
  readonly majorityMs: number;
}

/** Any node -> the members: how often a query was too slow on the sender (`strikes`), or 0 if it is fast again. */
export interface SlowQuery {
  readonly type: "slowQuery";
  /** The fingerprint of the query with its input. */
  readonly query: string;
  /** `MACHINE.NAME` */
  readonly handler: string;
  readonly strikes: number;
  /** The duration of the query's last execution. */
  readonly ms: number;
}

/** Primary of `vid` -> member or learner: asks for a `located`. Sent when a view starts and on each new connection. */
export interface Locate {
  readonly type: "locate";
  readonly vid: number;
}

/** The entries after the previous span, through `lastSeqno`, were appended in view `vid`. */
export interface Span {
  readonly vid: number;
  readonly lastSeqno: number;
}

/**
 * Member or learner -> primary of `vid`: describes the sender's log. Views never decrease along a log, so `spans`
 * determines every viewstamp after `base`, and the primary finds the last common entry in one round trip. Nothing needs
 * to be durable, because only `invoked` is a promise. `snapshot` describes a snapshot that is being received. `able`
 * has the versions that the sender's build supports, and is valid for this connection.
 */
export interface Located {
  readonly type: "located";
  readonly vid: number;
  readonly base: Viewstamp;
  readonly spans: readonly Span[];
  readonly snapshot: { readonly at: Viewstamp; readonly next: number } | undefined;
  readonly able: readonly SupportedVersions[];
}

/**
 * Primary of `vid` -> member or learner: `entries` follow `previous` in the primary's log, which is committed through
 * `commit`. That log ended at `start` when the view began, so entries of older views beyond `start` are void.
 */
export interface Invoke {
  readonly type: "invoke";
  readonly vid: number;
  readonly start: number;
  readonly commit: number;
  readonly previous: Viewstamp;
  readonly entries: readonly Entry[];
}

/**
 * Member or learner -> primary of `vid`. Durable first: the log through `seqno`, which is known to equal the primary's.
 * The sender's log may be longer.
 */
export interface Invoked {
  readonly type: "invoked";
  readonly vid: number;
  readonly seqno: number;
}

/**
 * Primary of `vid` -> members, acceptors and learners, every `heartbeatMs`.
 * - `impaired`: for `suspectMs` the primary has had no majority of acceptors, or its disk has finished no write. Such a
 * heartbeat does not count as a sign of health.
 * - `hash` is the running hash at `applied`. Both are 0 until the view is `active`.
 * - `active` is stated, because a backup that inferred it from `commit` would consider an idle view active too early.
 * - `time` is the replicated time.
 */
export interface Heartbeat {
  readonly type: "heartbeat";
  readonly vid: number;
  readonly start: number;
  readonly commit: number;
  readonly applied: number;
  readonly hash: number;
  readonly time: number;
  readonly active: boolean;
  readonly impaired: boolean;
}

/** Answer to a heartbeat. */
export interface Alive {
  readonly type: "alive";
  readonly vid: number;
}

/** Primary of `vid` -> acceptors: is my view still the newest? One numbered round serves all waiting queries. */
export interface Confirm {
  readonly type: "confirm";
  readonly vid: number;
  readonly round: number;
}

/** Acceptor -> primary: it knows no newer view; `accepted` says that it has accepted a value for instance `vid + 1`. */
export interface Confirmed {
  readonly type: "confirmed";
  readonly vid: number;
  readonly round: number;
  readonly accepted: boolean;
}

/**
 * Primary of `vid`, which has stopped appending -> learner: asks whether the learner has durably stored its log through
 * `through`.
 */
export interface Level {
  readonly type: "level";
  readonly vid: number;
  readonly through: Viewstamp;
}

/**
 * Learner -> primary of `vid`. Durable first: the log through `through`, and this promise. Until the learner knows a
 * decided view above `vid`, it drops none of that log, installs no snapshot that ends earlier, and follows no older
 * view.
 */
export interface Leveled {
  readonly type: "leveled";
  readonly vid: number;
  readonly through: Viewstamp;
}

/** Primary of `vid` -> member: asks for a promise to support these versions, once all members report support. */
export interface Ready {
  readonly type: "ready";
  readonly vid: number;
  readonly versions: readonly MachineVersion[];
}

/**
 * Member -> primary of `vid`. Durable first: the promise that only builds with these versions will start on this data.
 * When all members have promised, the primary may append the `upgrade` entry.
 */
export interface Readied {
  readonly type: "readied";
  readonly vid: number;
  readonly versions: readonly MachineVersion[];
}

/**
 * Primary of `vid` -> learner that needs entries which the log has dropped: offers the snapshot at `at`, in `chunks`
 * chunks.
 */
export interface SnapshotOffer {
  readonly type: "snapshotOffer";
  readonly vid: number;
  readonly at: Viewstamp;
  readonly chunks: number;
}

/** Learner -> primary of `vid`: has stored the chunks before `next` of the snapshot at `at`, and wants more. */
export interface SnapshotWant {
  readonly type: "snapshotWant";
  readonly vid: number;
  readonly at: Viewstamp;
  readonly next: number;
}

/** Primary of `vid` -> learner: chunk `index` of the snapshot at `at`. */
export interface SnapshotChunk {
  readonly type: "snapshotChunk";
  readonly vid: number;
  readonly at: Viewstamp;
  readonly index: number;
  readonly bytes: Uint8Array;
}

/**
 * Primary of `vid` <-> member or located learner. Each side sends it once per
 * connection, and with each heartbeat while the view is inactive or the follower has diverged.
 */
export interface Results {
  readonly type: "results";
  readonly vid: number;
  /** The newest result that the sender knows to have been served to clients (`ServedResult`). */
  readonly served: ServedResult | undefined;
  /** The sender's own runtime. */
  readonly runtime: string;
  /** The sender has diverged and is not repaired yet. */
  readonly differs: boolean;
  /** A follower asks for a snapshot that covers this log index. An active primary asks for the follower's `results`. */
  readonly needs: number | undefined;
  /** A diverged follower asks for the primary's hashes, to find the entry at fault. */
  readonly asksHashes?: SeqnoRange | undefined;
  /** The active primary's answer: as many of those hashes as it still has. */
  readonly hashes?: HashSeries | undefined;
  /** The sender's definitions with `since`. */
  readonly edits?: readonly EditedVersions[] | undefined;
  /** The newest log index at which the sender's hash matched the served result. */
  readonly matched?: number | undefined;
}

/** The primary asks for a node's wall clock. Needs the feature `calendarTime`. */
export interface AskClock {
  readonly type: "askClock";
  readonly vid: number;
  /** The primary's monotonic time. The answer repeats it, which gives the round trip. */
  readonly askedAt: number;
}

export interface Clock extends Omit<AskClock, "type"> {
  readonly type: "clock";
  /** Milliseconds since the epoch. */
  readonly wallNow: number;
}

/** Primary -> member with an edited definition: does your schema read an input field that my schema ignores? */
export interface AskInput {
  readonly type: "askInput";
  readonly vid: number;
  /** Identifies the call. The answer repeats it. */
  readonly key: string;
  readonly kind: "command" | "query";
  readonly body: Uint8Array;
  /** The digests of the paths of the fields that the primary ignores. */
  readonly ignored: readonly number[];
}

export interface InputRead extends Pick<AskInput, "vid" | "key"> {
  readonly type: "inputRead";
  readonly readsMore: boolean;
}

export type PeerMessage =
  | AskInput
  | InputRead
  | AskClock
  | Clock
  | Prepare
  | Promised
  | Accept
  | Accepted
  | Refused
  | Decided
  | Fetch
  | Fresh
  | Genesis
  | Join
  | JoinRefused
  | Leaving
  | Slow
  | SlowQuery
  | Locate
  | Located
  | Invoke
  | Invoked
  | Heartbeat
  | Alive
  | Confirm
  | Confirmed
  | Level
  | Leveled
  | Ready
  | Readied
  | Results
  | SnapshotOffer
  | SnapshotWant
  | SnapshotChunk;
