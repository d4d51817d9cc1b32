// The searches of `npm run model`. docs/internals/invariants.md#the-checked-model explains them.

export interface Run {
  readonly model: "views" | "log" | "reads" | "directory";
  /** The bounds and switches, as the preprocessor takes them. */
  readonly defines: string;
}

const NO_FAULT = "VIEWS=3 CRASHES=0 LOST_DISKS=0";
const CRASH = "VIEWS=3 CRASHES=1 LOST_DISKS=0";
const LOST_DISK = "VIEWS=3 CRASHES=0 LOST_DISKS=1";
const BOTH_FAULTS = "VIEWS=3 CRASHES=1 LOST_DISKS=1";

const views = (...defines: string[]): Run => ({ model: "views", defines: `BALLOTS=3 ${defines.join(" ")}` });
const log = (...defines: string[]): Run => ({ model: "log", defines: `ENTRIES=2 ${defines.join(" ")}` });
const reads = (...defines: string[]): Run => ({ model: "reads", defines: `ENTRIES=2 ${defines.join(" ")}` });
const directory = (kernels: string, ...defines: string[]): Run => ({
  model: "directory",
  defines: [`N=${kernels.length}`, `KERNELS=${Number.parseInt(kernels, 16)}`, ...defines].join(" "),
});

/** The protocol as it is. Each search must visit every state and find nothing. */
export const EXHAUSTIVE: readonly Run[] = [
  views(CRASH),
  views(LOST_DISK),
  log(CRASH, "CHECK_IN_SYNC"),
  log(LOST_DISK, "CHECK_IN_SYNC"),
  { model: "log", defines: `ENTRIES=1 ${BOTH_FAULTS} CHECK_IN_SYNC` },
  log("VIEWS=4 CRASHES=0 LOST_DISKS=0 CHECK_IN_SYNC"),
  reads(LOST_DISK),
  ...["000", "110", "112", "111"].map((kernels) => directory(kernels)),
];

/** What a variant must violate. The in-sync invariant is not checked in variants, so each shows harm to a client. */
export const PROPERTY = { views: "oneViewPerNumber", log: "noEntryLost", reads: "noStaleRead", directory: "oneOwner" };

/** The protocol without one safeguard, by the rule of docs/internals/invariants.md that the safeguard keeps. */
export const VARIANTS: Readonly<Record<string, readonly Run[]>> = {
  "of one owner per directory": [
    ...["ANSWER_WITHOUT_LEASE", "LEASE_FROM_TAKEOVER", "NO_OWNER_FILE", "TRUST_VANISHED_FILE", "KEEP_SEGMENT"].map(
      (variant) => directory("00", variant),
    ),
    directory("12", "TRUST_ANY_KERNEL"),
    directory("000", "FORGET_SEIZURE"),
  ],
  1: [
    views(NO_FAULT, "ACCEPT_BELOW_PROMISE"),
    views(NO_FAULT, "IGNORE_ACCEPTED_VALUE"),
    views(NO_FAULT, "ADOPT_ANY_VALUE"),
  ],
  2: [
    views(CRASH, "PREPARE_BEFORE_SYNC"),
    views(CRASH, "PROMISE_BEFORE_SYNC"),
    views(CRASH, "ACCEPT_BEFORE_SYNC"),
    log(CRASH, "ACK_BEFORE_SYNC"),
    log(CRASH, "LEAD_BEFORE_SYNC"),
    log(CRASH, "LEARNER_PROMISE_BEFORE_SYNC"),
  ],
  3: [
    views(NO_FAULT, "COUNT_NEW_ACCEPTORS"),
    log(NO_FAULT, "PRIMARY_FROM_OUTSIDE"),
    log(NO_FAULT, "ADMIT_WITHOUT_PROMISE"),
    log(NO_FAULT, "APPEND_AFTER_PROPOSAL"),
  ],
  4: [log(CRASH, "LEAD_AFTER_RESTART")],
  5: [log(NO_FAULT, "FOLLOW_OLD_VIEW")],
  6: [views, log, reads].map((model) => model(LOST_DISK, "IGNORE_INCARNATION")),
  7: [log(NO_FAULT, "COMMIT_BY_MAJORITY"), log(CRASH, "COMMIT_BEFORE_OWN_SYNC")],
  8: [
    reads(NO_FAULT, "READ_WITHOUT_MAJORITY"),
    reads(NO_FAULT, "CONFIRM_AFTER_ACCEPT"),
    reads(NO_FAULT, "CONFIRM_OLD_VIEW"),
    reads(NO_FAULT, "JOIN_RUNNING_ROUND"),
    reads(NO_FAULT, "READ_BEFORE_ACTIVATION"),
    reads(NO_FAULT, "READ_BEFORE_EXECUTION"),
  ],
};

/** A model in which nothing happens would be safe too, so these must be reachable. */
export const WITNESSES: Readonly<Record<string, Run>> = {
  "an answer while the former owner is paused": directory("00", "REACH_SEIZURE"),
  "a commit after a takeover": log(NO_FAULT, "REACH_TAKEOVER"),
  "a commit after a node has lost its disk and rejoined": log(LOST_DISK, "REACH_REJOIN"),
  "a view decided with the vote of a new incarnation": views(LOST_DISK, "REACH_RENEWED_VOTE"),
  "a read of both entries in the third view": reads(NO_FAULT, "REACH_READ"),
};
