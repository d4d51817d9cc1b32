/**
 * Mutants of lock groups, semaphores, hold limits, lock delays and elections.
 * @module
 */
import type { Mutant } from "./mutant.ts";

const GRANTS = "src/locks/machine/requests.ts";
const LINE = "src/locks/machine/granting.ts";
const STATE = "src/locks/machine/state.ts";
const CLAIM = "src/locks/client/claim.ts";
const CLAIMS = "src/locks/client/claims.ts";
const ELECTION = "src/locks/recipes/election.ts";
const SNAPSHOT = "src/locks/machine/snapshot.ts";

export const RECIPE_MUTANTS: readonly Mutant[] = [
  {
    name: "group: granted where one of its locks is free",
    rules: [12, 14],
    patches: [
      {
        file: LINE,
        find: "const isGrantable = names.every(",
        replace: "const isGrantable = names.some(",
      },
    ],
  },
  {
    name: "group: what it frees at its other locks goes unnoticed",
    rules: [14],
    patches: [
      {
        file: LINE,
        find: "if (head.group > 0) for (const other of names) others.push(other);",
        replace: "",
      },
    ],
    why: "shared ones stand behind it at another of its locks",
    overrides: { work: "locks", nodes: 1, clients: 5, faults: [] },
  },
  {
    name: "group: its holder is told when the first grant is heard of",
    rules: [12, 13],
    patches: [
      {
        file: "src/locks/client/group.ts",
        find: "this.uses[index] = use;",
        replace: "this.uses.fill(use);",
      },
    ],
    why: "it takes the first lock for all of them",
  },
  {
    name: "group: for which locks it stands in line is missing from the snapshot",
    rules: [0, 7, 10, 13, 15],
    patches: [{ file: SNAPSHOT, find: "  yield* groups;\n", replace: "" }],
    why: "after a restore, the group is never let in, or its locks are granted apart",
  },
  {
    name: "group: it comes back from a snapshot without one of its locks",
    rules: [10, 12, 14],
    patches: [
      {
        file: SNAPSHOT,
        find: "table.groups.put(...row);",
        replace: "table.groups.put(row[0], row[1], row[2].slice(1));",
      },
    ],
    why: "it is let in where the others are free, and stands in line at the lost one for ever",
  },
  {
    name: "group: its locks come back from a snapshot in another order",
    rules: [10],
    patches: [
      {
        file: SNAPSHOT,
        find: "table.groups.put(...row);",
        replace: "table.groups.put(row[0], row[1], row[2].reverse());",
      },
    ],
  },
  {
    name: "semaphore: one holder too many",
    rules: [12],
    patches: [
      {
        file: STATE,
        find: "if (permits > 0) return holders.length < permits;",
        replace: "if (permits > 0) return holders.length <= permits;",
      },
    ],
  },
  {
    name: "semaphore: all waiters are let in at once",
    rules: [12],
    patches: [
      {
        file: LINE,
        find: "return Math.min(head.permits - holders.length, queue.length);",
        replace: "return queue.length + 0 * holders.length;",
      },
    ],
  },
  {
    name: "maxHoldMs: the limit is never checked",
    rules: [13],
    patches: [
      {
        file: CLAIM,
        find: "if (this.#limit !== undefined && keeper.now() >= this.#limit.until) this.expire();",
        replace: "",
      },
      { file: CLAIM, find: "() => this.expire());", replace: "() => {});" },
    ],
  },
  {
    name: "maxHoldMs: the lock goes back and its holder is not told",
    rules: [12, 13],
    patches: [
      {
        file: CLAIMS,
        find: `use.endAtLimit(lossOf(use.claim.name, use.token, "maxHoldMs"));\n    use.notifyLoss();`,
        replace: "",
      },
    ],
  },
  {
    name: "lockDelayMs: over at once",
    rules: [12],
    patches: [{ file: GRANTS, find: "until: at.now + delayMs", replace: "until: at.now + 0 * delayMs" }],
  },
  {
    name: "lockDelayMs: the waiters are not let in when it is over",
    rules: [14],
    patches: [{ file: GRANTS, find: "  grantWaiters(table, due, at);\n", replace: "" }],
  },
  {
    name: "lockDelayMs: missing from the snapshot",
    rules: [10, 12],
    patches: [
      {
        file: SNAPSHOT,
        find: "barred: delayRow === null ? barred : delayFromRow(delayRow),",
        replace: "barred: delayRow === null || delayRow.length > 0 ? barred : delayFromRow(delayRow),",
      },
    ],
    why: "a node has to restore in the moment in which a lock is kept free",
    overrides: { work: "locks", faults: ["client dies", "lost disk"] },
  },
  {
    name: "lockDelayMs: a session that fell silent ends like one that was closed",
    rules: [12],
    patches: [
      {
        file: "src/rsm/state/state.ts",
        find: "this.machine.endSession(session.id, entry.body.length > 0, context)",
        replace: "this.machine.endSession(session.id, entry.body.length > 1, context)",
      },
    ],
  },
  {
    name: "election: the same term for several leaders",
    rules: [13],
    patches: [{ file: ELECTION, find: "return this.#lock.token;", replace: "return this.#lock.token / 4n;" }],
  },
  {
    name: "election: two leaders, as one does not look whether its term is over",
    rules: [12, 13],
    patches: [{ file: ELECTION, find: "assertLeading(): void {", replace: "assertLeading(): void { return;" }],
    why: "a leader has to outlive its session",
    overrides: { nodes: 1, clients: 3, faults: ["client cut off", "client unheard"] },
  },
  {
    name: "election: two leaders, as one is not told that its term is over",
    rules: [12, 13],
    patches: [
      {
        file: ELECTION,
        find: "this.#controller.abort(this.#lock.signal.reason);\n    this.#settle(undefined);",
        replace: "",
      },
      { file: ELECTION, find: "this.#lock.assertHeld();", replace: "this.signal.throwIfAborted();" },
    ],
    why: "a holder that trusts its signal alone must be told",
    overrides: { nodes: 1, clients: 3, faults: ["client cut off", "client unheard"] },
  },
];
