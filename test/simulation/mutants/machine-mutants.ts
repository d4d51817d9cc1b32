/**
 * Mutants of steals, groups, refills and replicated time.
 * @module
 */
import type { Mutant } from "./mutant.ts";

export const MACHINE_MUTANTS: readonly Mutant[] = [
  {
    name: "what was claimed to be run once is missing from the snapshot",
    rules: [9, 10],
    patches: [
      {
        file: "src/locks/machine/snapshot.ts",
        find: "  yield* once;\n",
        replace: "",
      },
    ],
  },
  {
    name: "group: it outlives its session",
    rules: [12],
    patches: [
      {
        file: "src/locks/machine/requests.ts",
        find: "  for (const group of table.groups.of(session)) table.groups.delete(session, group);\n",
        replace: "",
      },
    ],
  },
  {
    name: "group: one of its requests is let in alone among shared ones",
    rules: [12],
    patches: [
      {
        file: "src/locks/machine/granting.ts",
        find: 'queue.findIndex((waiter) => waiter.mode === "exclusive" || waiter.group > 0);',
        replace: 'queue.findIndex((waiter) => waiter.mode === "exclusive");',
      },
    ],
  },
  {
    name: "no waiter is let in after a settlement",
    rules: [14],
    patches: [
      {
        file: "src/locks/machine/cached-grants.ts",
        find: "  grantWaiters(table, [name], at);\n  return true;",
        replace: "  return true;",
      },
    ],
  },
  {
    name: "a steal is not outstanding",
    rules: [14],
    patches: [
      {
        file: "src/locks/machine/cached-grants.ts",
        find: "of lock.stolen.ofSession(session)) notices.push",
        replace: "of lock.stolen.ofSession(session)) if (xid < 0) notices.push",
      },
    ],
    why: "few steal, and fewer lose the answer",
    overrides: { work: "locks" },
  },
  {
    name: "preempted holders are not told when it happens",
    rules: [7, 14],
    patches: [
      {
        file: "src/locks/machine/granting.ts",
        find: 'for (const { session, xid, token } of preempted) at.notify(session, { type: "stolen", name, xid, token });',
        replace: "void [name, preempted, at];",
      },
    ],
    why: "they are told when their client comes back, of something that no entry said",
  },
  {
    name: "a client does not believe that it was preempted",
    rules: [13],
    patches: [
      {
        file: "src/locks/client/claims.ts",
        find: '} else this.#lose(claim, "stolen");',
        replace: "}",
      },
    ],
  },
  {
    name: "what was claimed to be run once is never forgotten",
    rules: [15],
    patches: [
      {
        file: "src/locks/machine/machine.ts",
        find: "      table.once.tick(claimTime(table, ctx));\n",
        replace: "",
      },
    ],
  },
  {
    name: "a snapshot of a map sees what is changed later",
    rules: [0, 10],
    patches: [
      {
        file: "src/util/versioned-map.ts",
        find: "    this.#epoch++;\n",
        replace: "",
      },
    ],
  },
  {
    name: "a refill gives tokens that were given out before",
    rules: [13],
    patches: [
      {
        file: "src/locks/machine/cached-grants.ts",
        find: "=== undefined ? null : wholeBlock(at);",
        replace: "=== undefined ? null : { ...wholeBlock(at), token: grant.token };",
      },
    ],
  },
  {
    name: "what time it was in an earlier view counts",
    rules: [13],
    why: "a primary has to lead again, after a restart that made it forget the time, and then another one",
    patches: [
      {
        file: "src/rsm/state/replicated-time.ts",
        find: "vid === this.#announced.vid ? Math.max(this.#announced.time, time) : time",
        replace: "Math.max(this.#announced.time, time)",
      },
      {
        file: "src/rsm/state/replicated-time.ts",
        find: "this.#announced.vid >= lastVid ? this.#announced.time : 0",
        replace: "this.#announced.time",
      },
    ],
    overrides: { nodes: 3, faults: ["time forgotten"] },
  },
  {
    name: "a query is told no time",
    rules: [8],
    patches: [
      {
        file: "src/rsm/primary/serving.ts",
        find: "answerQuery(this.#node, read, present)",
        replace: "answerQuery(this.#node, read, 0)",
      },
    ],
    why: "few ask for what depends on the time",
    overrides: { nodes: 1, work: "locks", faults: ["client dies"] },
  },
];
