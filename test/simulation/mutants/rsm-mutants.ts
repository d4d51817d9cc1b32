/**
 * Mutants of the replicated log: activation, acknowledging, committing, state transfer (docs/internals/replication.md).
 * @module
 */
import type { Mutant } from "./mutant.ts";

const LEADERSHIP = "src/rsm/primary/leadership.ts";
const FOLLOWING = "src/rsm/backup/following.ts";
const CORE = "src/rsm/core.ts";
const LOG = "src/rsm/log/log.ts";
const REPLICATED = "src/rsm/log/replicated-log.ts";

export const RSM_MUTANTS: readonly Mutant[] = [
  {
    name: "commit without the primary's own write",
    rules: [7],
    patches: [
      {
        file: LEADERSHIP,
        find: "let through = durability.seqno;",
        replace: "let through = this.#node.log.end;",
      },
    ],
  },
  {
    name: "commit on a majority of members",
    rules: [3, 7],
    patches: [
      {
        file: LEADERSHIP,
        find: `let through = durability.seqno;
    for (const progress of this.#progress.values()) {
      if (!progress.isLearner) through = Math.min(through, progress.acked);
    }`,
        replace: `const places = [durability.seqno];
    for (const progress of this.#progress.values()) if (!progress.isLearner) places.push(progress.acked);
    const through = places.sort((a, b) => b - a)[Math.floor(places.length / 2)] as number;`,
      },
    ],
  },
  {
    name: "commit with the primary's own write alone",
    rules: [7],
    patches: [
      {
        file: LEADERSHIP,
        find: "if (!progress.isLearner) through = Math.min(through, progress.acked);",
        replace: "if (!progress.isLearner && !this.isActive) through = Math.min(through, progress.acked);",
      },
    ],
    why: "the lab's way: the primary executes on arrival",
  },
  {
    name: "view active before all have the log",
    rules: [4, 5, 7, 8, 9, 10],
    patches: [
      {
        file: LEADERSHIP,
        find: "if (through < this.start) return;",
        replace: "through = Math.max(through, this.start);",
      },
    ],
  },
  {
    name: "view active before its log is executed",
    rules: [7, 8, 9, 10, 15],
    patches: [{ file: LEADERSHIP, find: "state.appliedSeqno < this.start ||", replace: "" }],
  },
  {
    name: "invoked before durable",
    rules: [2],
    patches: [
      {
        file: FOLLOWING,
        find: "const seqno = Math.min(this.#matched, durability.seqno);",
        replace: "const seqno = this.#matched;",
      },
    ],
  },
  {
    name: "the log's end acknowledged instead of the last place compared equal",
    rules: [2, 7],
    patches: [
      {
        file: FOLLOWING,
        find: "const seqno = Math.min(this.#matched, durability.seqno);",
        replace: "const seqno = durability.seqno;",
      },
    ],
  },
  {
    name: "commit point followed beyond the last place compared equal",
    rules: [7],
    patches: [
      {
        file: FOLLOWING,
        find: "this.#node.log.commitThrough(Math.min(commit, this.#matched));",
        replace: "this.#node.log.commitThrough(Math.min(commit, this.#node.log.end));",
      },
    ],
  },
  {
    name: "previous compared by length alone",
    rules: [2, 7],
    patches: [
      {
        file: FOLLOWING,
        find: "if (message.previous.seqno >= log.base.seqno && !log.contains(message.previous)) {",
        replace: "if (message.previous.seqno > log.end) {",
      },
    ],
    overrides: { faults: ["comes back with another log"] },
    why: `a primary sends on from the last common place, so it takes a tail that differs, an invoke lost inside its connection,
and a second one that follows within that tail: in the usual draw once in some thousand seeds`,
  },
  {
    name: "entries at a place that is taken are thought to be the same",
    rules: [2, 7],
    patches: [
      {
        file: FOLLOWING,
        find: "(entry) => entry.seqno > log.base.seqno && log.vidAt(entry.seqno) !== entry.vid,",
        replace: "(entry) => entry.seqno > log.end,",
      },
    ],
  },
  {
    name: "everything after previous dropped at each invoke",
    rules: [3, 7, 10],
    patches: [
      {
        file: FOLLOWING,
        find: "this.#hasReportedGap = false;\n    this.#appendMissing(message);",
        replace: `this.#hasReportedGap = false;
    if (message.previous.seqno < log.end) this.#node.log.truncate(Math.max(message.previous.seqno, this.#node.log.commit));
    this.#appendMissing(message);`,
      },
    ],
  },
  {
    name: "log beyond the primary's dropped at first contact",
    rules: [3],
    patches: [
      {
        file: FOLLOWING,
        find: "this.#start = start;",
        replace: "const isFirst = this.#start === undefined;\n    this.#start = start;",
      },
      {
        file: FOLLOWING,
        find: "if (vid !== undefined && vid < this.view.vid) {",
        replace: "if (vid !== undefined && (vid < this.view.vid || isFirst)) {",
      },
    ],
    why: "a backup that restarts in its view drops what it has acknowledged in it",
  },
  {
    name: "stale tail not dropped in activation",
    rules: [2, 3, 7],
    patches: [
      {
        file: FOLLOWING,
        find: "if (vid !== undefined && vid < this.view.vid) {",
        replace: "if (vid !== undefined && vid > this.view.vid) {",
      },
      {
        file: FOLLOWING,
        find: "this.#matched = Math.max(this.#matched, Math.min(through, log.end));",
        replace: "this.#matched = Math.max(this.#matched, through, log.end);",
      },
    ],
    why: `were the tail dropped, a log in which an invoke fits would be the primary's up to its end: the second change is
harmless without the first, and the first is without the second`,
  },
  {
    name: "learner drops its log after saying level",
    rules: [3],
    patches: [
      {
        file: CORE,
        find: "role.sendLocated();",
        replace:
          "if (!this.config.isMember() && this.log.end > this.commit) this.log.truncate(this.commit);\nrole.sendLocated();",
      },
    ],
    why: "a learner begins anew when its connection to the primary does",
  },
  {
    name: "learner drops its log at restart",
    rules: [3],
    patches: [
      {
        file: CORE,
        find: "else this.#follow(view, durable.level?.vid === view.vid ? durable.level.through.seqno : 0);",
        replace:
          "else {\nif (!config.isMember() && this.log.end > this.commit) this.log.truncate(this.commit);\nthis.#follow(view, 0);\n}",
      },
    ],
  },
  {
    name: "snapshot taken in two steps",
    rules: [0, 3, 11],
    patches: [
      { file: REPLICATED, find: "this.#commit = Math.max(this.#commit, at.seqno);", replace: "" },
      {
        file: "src/rsm/state/applier.ts",
        find: "log.restartAfter(snapshot.at);",
        replace: "log.restartAfter(snapshot.at);\nlog.commitThrough(snapshot.at.seqno);",
      },
      {
        file: "src/rsm/backup/snapshot-receiver.ts",
        find: 'this.#node.output.push({ type: "receiveSnapshot", at });',
        replace: 'this.#node.output.push({ type: "receiveSnapshot", at });\nthis.#node.log.restartAfter(at);',
      },
    ],
    why: "the old log goes first, the snapshot that replaces it comes later",
  },
  {
    name: "log cut before its snapshot is durable",
    rules: [3, 7, 11],
    patches: [
      {
        file: "src/rsm/snapshots/manager.ts",
        find: 'output.push({ type: "saveSnapshot", at: state.applied, chunks: state.snapshot() });',
        replace:
          'output.push({ type: "saveSnapshot", at: state.applied, chunks: state.snapshot() });\nlog.compact(state.applied);',
      },
    ],
  },
  {
    name: "wiped member counted as in sync",
    rules: [3, 6, 7],
    patches: [
      {
        file: LEADERSHIP,
        find: "return progress !== undefined && sameIdentity(progress.peer, peer) ? progress : undefined;",
        replace: "return progress;",
      },
    ],
    why: "a new incarnation acknowledges in the place of its dead one",
    overrides: { nodes: 3, faults: ["lost disk", "slow disk"] },
  },
  {
    name: "old view acknowledged after the new one is known",
    rules: [3, 5, 7],
    patches: [
      { file: CORE, find: "#isHalted = false;", replace: "#isHalted = false;\n#former: Following | undefined;" },
      {
        file: CORE,
        find: "const old = this.#role;",
        replace: "const old = this.#role;\nthis.#former = this.#follower;",
      },
      {
        file: CORE,
        find: 'if (role.kind !== "idle") role.afterExecution',
        replace: 'if (this.#former?.needsFlush) this.#former.flush();\nif (role.kind !== "idle") role.afterExecution',
      },
      {
        file: CORE,
        find: "if (!this.#isOfThisView(",
        replace:
          'if (message.type === "invoke" && this.#former?.view.vid === message.vid) return this.#former.onMessage(from, message, now);\nif (!this.#isOfThisView(',
      },
      { file: FOLLOWING, find: "!this.#node.config.isPrimary(from)", replace: "from.id !== this.view.primary" },
    ],
  },
  {
    name: "what a turn has taken in is acknowledged though its view ended in that turn",
    rules: [5],
    patches: [
      {
        file: CORE,
        find: 'if (old.kind === "primary") old.end();',
        replace:
          'if (old.kind === "primary") old.end();\nif (old.kind === "follower" && old.needsFlush) output.send(old.view.primary, { type: "invoked", vid: old.view.vid, seqno: this.durability.seqno }, 0);',
      },
    ],
  },
  {
    name: "what is said in an older view is taken as said in this one",
    rules: [2, 3, 5, 7, 10],
    patches: [{ file: CORE, find: "return vid === own;", replace: "return vid <= own;" }],
  },
  {
    name: "old disk completion counted for a new entry",
    rules: [2, 7],
    patches: [
      {
        file: "src/rsm/log/durability.ts",
        find: "for (const append of this.#pending) append.seqno = Math.min(append.seqno, seqno);",
        replace: "",
      },
    ],
  },
  {
    name: "a log's common part found by length alone",
    rules: [15],
    patches: [
      {
        file: LOG,
        find: "if (seqno >= first && this.vidAt(seqno) === run.vid) return { vid: run.vid, seqno };",
        replace: `const shorter = Math.min(run.lastSeqno, this.end);
      if (shorter >= first && shorter > this.#base.seqno) return this.viewstampAt(shorter);`,
      },
    ],
    why: "the primary and a backup whose tail differs say no to each other for ever",
  },
  {
    name: "the primary drops what it answered BUSY",
    rules: [3, 4, 7],
    patches: [
      {
        file: "src/rsm/primary/serving.ts",
        find: "if (isBlocked && !this.#isBlocked) this.#refuseUncommitted();",
        replace:
          "if (isBlocked && !this.#isBlocked) {\nthis.#refuseUncommitted();\nconst keep = Math.max(this.#node.log.commit, this.#leadership.start);\nif (this.#node.log.end > keep) this.#node.log.truncate(keep);\n}",
      },
    ],
    why: "it stamps other requests in the same places",
  },
];
