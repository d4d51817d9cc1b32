// Mutants of the lock machine.
import type { Mutant } from "./mutant.ts";

const STATE = "src/services/locks/machine/state.ts";
const LINE = "src/services/locks/machine/granting.ts";
const GRANTS = "src/services/locks/machine/requests.ts";

export const LOCK_MUTANTS: readonly Mutant[] = [
  {
    name: "a shared request is compatible with anything",
    rules: [12],
    patches: [
      {
        file: STATE,
        find: `(isUncached(first) && mode === "shared" && first.mode === "shared");`,
        replace: `mode === "shared";`,
      },
    ],
  },
  {
    name: "shared waiters are granted past an exclusive one",
    rules: [12],
    patches: [
      {
        file: LINE,
        find: "waiter.group > 0); return end === -1 ? queue.length : end;",
        replace: `waiter.group > 0); return end === -1 ? queue.length : queue.slice().filter(({ mode }) => mode === "shared").length;`,
      },
    ],
  },
  {
    name: "release of another grant accepted",
    rules: [12],
    patches: [
      {
        file: GRANTS,
        find: "const held = lock.holders.get(session, grant.xid);",
        replace: "const held = [...lock.holders].find((one) => one.session === session || one.xid === grant.xid);",
      },
      { file: GRANTS, find: "if (own?.token !== grant.token) return", replace: "if (own === undefined) return" },
    ],
  },
  {
    name: "grant to a dead session",
    rules: [12],
    patches: [
      {
        file: GRANTS,
        find: "const rest = without(lock, isOwn, (grants) => grants.withoutSession(session));",
        replace: `const queue = lock.queue.without((one) => isOwn(one) && one.group > 0);
    const rest = { ...lock, queue, holders: lock.holders.withoutSession(session), stolen: lock.stolen.withoutSession(session) };`,
      },
    ],
    why: "the requests for several locks leave, or the line would be walked for ever: their group is forgotten",
  },
  {
    name: "the next one is not let in when a session ends",
    rules: [14],
    patches: [
      {
        file: GRANTS,
        find: "  grantWaiters(table, names, at);\n",
        replace: "",
      },
    ],
  },
  {
    name: "the next one is not let in at a release",
    rules: [14],
    patches: [
      {
        file: GRANTS,
        find: "  table.put(name, rest);\n  grantWaiters(table, [name], at);\n",
        replace: "  table.put(name, rest);\n",
      },
    ],
  },
  {
    name: "no notice to the next waiter",
    rules: [14, 15],
    patches: [
      {
        file: LINE,
        find: `at.notify(session, { type: "granted", name, xid, token, keep });`,
        replace: "{}",
      },
    ],
  },
  {
    name: "those in line missing from the snapshot",
    rules: [10, 14, 15],
    patches: [
      {
        file: "src/services/locks/machine/snapshot.ts",
        find: "queue.slice(from, to).map(waiterToRow)",
        replace: "queue.slice(to, to).map(waiterToRow)",
      },
    ],
  },
  {
    name: "token from replicated time",
    rules: [13],
    patches: [
      {
        file: LINE,
        find: "BigInt(at.seqno) * BigInt(TOKENS_PER_ENTRY)",
        replace: "BigInt(Math.floor(at.now)) * BigInt(TOKENS_PER_ENTRY)",
      },
    ],
    why: "two grants within a millisecond have the same",
  },
  {
    name: "those let in together share a token",
    rules: [13],
    patches: [{ file: LINE, find: "BigInt(offset);", replace: "BigInt(0 * offset);" }],
  },
  {
    name: "clients that cache a lock are not told that others wait",
    rules: [14],
    patches: [
      {
        file: "src/services/locks/machine/revocation.ts",
        find: `at.notify(session, { type: "revoke", name, xid, token, answer: asked, isWanted: !watched });`,
        replace: "",
      },
    ],
  },
];
