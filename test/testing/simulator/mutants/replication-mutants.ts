// Mutants of the log's replication, of reads and sessions, and of upgrades.
import type { Mutant } from "./mutant.ts";

const LEADERSHIP = "src/kernel/rsm/primary/leadership.ts";
const FOLLOWING = "src/kernel/rsm/backup/following.ts";
const CORE = "src/kernel/rsm/core.ts";
const SERVING = "src/kernel/rsm/primary/serving.ts";
const CONFIRMATION = "src/kernel/rsm/reads/confirmation.ts";
const STATE = "src/kernel/rsm/state/state.ts";

export const REPLICATION_MUTANTS: readonly Mutant[] = [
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
    for (const progress of this.#led.followers.values()) {
      if (!progress.isLearner) through = Math.min(through, progress.acked);
    }`,
        replace: `const places = [durability.seqno];
    for (const progress of this.#led.followers.values()) if (!progress.isLearner) places.push(progress.acked);
    const through = places.sort((a, b) => b - a)[Math.floor(places.length / 2)] as number;`,
      },
    ],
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
    name: "log cut before its snapshot is durable",
    rules: [3, 7, 11],
    patches: [
      {
        file: "src/kernel/rsm/snapshots/manager.ts",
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
        file: "src/kernel/rsm/primary/led-view.ts",
        find: "return progress !== undefined && sameIdentity(progress.peer, peer) ? progress : undefined;",
        replace: "return progress;",
      },
    ],
    why: "a new incarnation acknowledges in the place of its dead one",
    overrides: { nodes: 3, faults: ["lost disk", "slow disk"] },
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
    name: "read without a round",
    rules: [8],
    patches: [
      {
        file: SERVING,
        find: 'this.#confirmation.add({ kind: "query", client, xid, body, scope, subject });',
        replace: 'this.#answer({ kind: "query", client, xid, body, scope, subject }, 0);',
      },
    ],
  },
  {
    name: "read without the accepted-nothing condition",
    rules: [8],
    patches: [
      {
        file: "src/kernel/config/voting.ts",
        find: "const accepted = this.#newest.vid === vid && this.#newest.acceptor.accepted !== undefined;",
        replace: "const accepted = false;",
      },
      {
        file: CONFIRMATION,
        find: "if (config.acceptor.accepted !== undefined) {",
        replace: "if (config.acceptor.accepted !== undefined && !config.isPrimary()) {",
      },
    ],
    why: "acceptors that chose the next view, and have not heard that it was chosen, confirm the old one",
  },
  {
    name: "session changed while a snapshot is taken",
    rules: [9, 10],
    patches: [{ file: STATE, find: "    this.#sessions.changes(session);\n", replace: "" }],
  },
  {
    name: "a retry is executed again",
    rules: [9],
    patches: [
      {
        file: STATE,
        find: `if (entry.number <= session.lastNumber) {
      return { reply: session.replyTo(entry.number), duplicate: true, notices: [] };
    }
    assert(entry.number === session.lastNumber + 1, "a session's numbers are appended consecutively");`,
        replace: "",
      },
      {
        file: SERVING,
        find: "if (message.number <= session.lastNumber) return this.#replyAgain(client, message, session);",
        replace: `if (message.number <= session.lastNumber) {
      if (this.acceptsRequests) this.#append("command", message.body, now, message.session, message);
      return undefined;
    }`,
      },
    ],
  },
  {
    name: "no full TTL after an activation",
    rules: [12, 13],
    patches: [
      {
        file: SERVING,
        find: "this.#live.begin(this.#node.state.sessions, now);",
        replace: "this.#live.begin(this.#node.state.sessions, now - 500);",
      },
    ],
  },
  {
    name: "a node keeps one incarnation whatever becomes of its data",
    rules: [1, 3, 6, 15],
    patches: [
      {
        file: "src/kernel/replica/boot.ts",
        find: "const identity = { incarnation: environment.randomId(), clusterId: durable.setAside?.clusterId };",
        replace: `const identity = { incarnation: "0123456789abcdef", clusterId: durable.setAside?.clusterId };`,
      },
    ],
    why: "a new disk under an old identity: what it has promised, accepted and logged is gone, and counted",
  },
  {
    name: "a primary whose replay differs activates its view and replies",
    rules: [18],
    patches: [
      {
        file: "src/kernel/rsm/primary/leadership.ts",
        find: "return !this.#node.results.isDiverged && this.#led.backups",
        replace: "return this.#led.backups",
      },
    ],
    overrides: { faults: ["other results", "other results in a replay"] },
    why: "the default mix rarely has a difference at the moment that matters",
  },
  {
    name: "entries of version n replayed by n + 1 after a restart",
    rules: [0, 7, 9, 10],
    patches: [{ file: "src/kernel/rsm/state/applier.ts", find: "state.begin(config.origin);", replace: "" }],
  },
];
