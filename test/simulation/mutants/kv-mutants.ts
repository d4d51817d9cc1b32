/**
 * Mutants of the key-value machine.
 * @module
 */
import type { Mutant } from "./mutant.ts";

const MACHINE = "src/kv/machine.ts";
const LIFETIMES = "src/kv/lifetimes.ts";
const STATE = "src/kv/state.ts";
const SERVING = "src/rsm/primary/serving.ts";

function mutant(name: string, rules: number[], file: string, find: string, replace: string): Mutant {
  return { name: `kv: ${name}`, rules, patches: [{ file, find, replace }] };
}

const COMPARISON = "if (current !== wanted.version) return { done: false, version: current };";
const DELETE = "storeOf(state).remove(name, ctx), {";
const PAST_DEADLINE = "if (!isPastDeadline) return answerQuery(this.#node, read, present);";

export const KV_MUTANTS: readonly Mutant[] = [
  mutant("an older version is good enough to compare", [8], MACHINE, COMPARISON, COMPARISON.replace("!==", "<")),
  mutant(
    "a failed comparison reports a version that the key never had",
    [8],
    MACHINE,
    COMPARISON,
    COMPARISON.replace("current }", "current + 1 }"),
  ),
  mutant(
    "versions are missing from the snapshot",
    [10],
    "src/kv/slices.ts",
    "writeValue(this.#writer, version);",
    "writeValue(this.#writer, version > 0 ? 1 : 0);",
  ),
  mutant("a page begins too far after the one before", [8], "src/kv/ranges.ts", "`${after}\\0`", "`${after}~`"),
  mutant("a deleted key is still there", [8], MACHINE, DELETE, "state.has(name), {"),
  mutant("a missing key is reported as deleted", [8], MACHINE, DELETE, "storeOf(state).remove(name, ctx) || true, {"),
  mutant("a key expires early", [16], LIFETIMES, "at(now) + ttlMs", "at(now) + Math.ceil(ttlMs / 2)"),
  mutant("a key expires late", [16], LIFETIMES, "at(now) + ttlMs", "at(now) + ttlMs + 20"),
  mutant(
    "a read runs at the time of the last executed entry",
    [16, 23],
    SERVING,
    PAST_DEADLINE,
    "if (present >= 0) return answerQuery(this.#node, read, state.time);",
  ),
  mutant(
    "a read sees an expiry that the log has not reached",
    [16, 23],
    SERVING,
    PAST_DEADLINE,
    "if (present >= 0) return answerQuery(this.#node, read, present);",
  ),
  mutant("an ephemeral key outlives its session", [16], STATE, "this.endedSessions.set(session, true);", ""),
  mutant(
    "an expiry is missing from the snapshot",
    [10, 16],
    "src/kv/state-snapshot.ts",
    "store.setAttributes(key, { expiresAt, neverEarly, session, fence });",
    "store.setAttributes(key, { expiresAt: undefined, neverEarly, session, fence });",
  ),
  mutant("an expired key forgets its token", [13], STATE, "token ?? attributes?.fence;", "token;"),
  mutant("one check that holds is enough for a transaction", [8], MACHINE, "checks.every(", "checks.some("),
  mutant(
    "a transaction writes although a check fails",
    [8, 23],
    MACHINE,
    "if (!holds) return { done: false, version: 0 };",
    "if (!holds) return { done: false, version: 0 * transact(store, { writes }, ctx).version };",
  ),
];
