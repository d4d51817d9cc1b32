// A machine whose commands and queries are lists of generated steps, for the tests of exact live queries.
import * as v from "valibot";
import { command, defineMachine, query } from "../../../../src/kernel/machine/definitions/define.ts";
import { Table } from "../../../../src/kernel/machine/tables/table.ts";
import type { Random } from "../../../../src/testing/simulator/world/random.ts";

const byRest = (row) => (row % 5 === 0 ? undefined : [row % 3]);

function* byDivisor(row, key) {
  for (const divisor of [2, 3]) if (row % divisor === 0) yield [divisor % 3, Number(key === 4)];
}

function write(state, [op, name, key, value]) {
  if (op === "set") state[name].set(key, value);
  else if (op === "delete") state[name].delete(key);
  else if (op === "clear") state[name].clear();
  else if (op === "drain") for (const one of state[name].keys()) state[name].delete(one);
  else if (op === "copy") state[name] = new Table(state[name]).set(key, value);
  else if (op === "swap") [state.a, state.b] = [state.b, state.a];
  else if (op === "field") state[value % 2 ? "x" : "y"].n = value;
  else if (op === "extra" && value % 2) state.extra = value === 5 ? new Table() : null;
  else if (op === "extra") delete state.extra;
  else throw new Error("fails");
}

function scan(state, [op, name, key, n, options]) {
  const { reverse, after, through } = options;
  const within = (first, last) => ({ reverse, after: after && first, through: through && last });
  const user = `u${n % 4}`;
  if (op === "prefix") return state.b.prefix([user], within([user, 1], [user, n === 5 ? "2" : 2]));
  if (op === "between" && name === "b") return state.b.between([user], n % 2 ? [user, 2] : ["u2"], within([user], key));
  if (op === "between") return state.c.between(n, 2 * n + 1, within(n + 1, n + 2));
  if (op === "by" && name === "a") return state.c.by(byDivisor, [n % 3], within([n % 3, 0, 5], [n % 3, 0, 2 * n]));
  if (op === "by") return state.c.by(byRest, [n % 3], within([n % 3, 5], [n % 3, n === 5 ? "8" : 2 * n]));
  if (op === "snapshot") return state[name].snapshot();
  return state[name][op](n === 4 ? undefined : key);
}

function read(state, step, ctx) {
  const [op, name, key, n] = step;
  const table = state[name];
  if (op === "get" || op === "has") return table[op](key);
  if (op === "size") return table.size;
  if (op === "x" || op === "y") return state[op];
  if (op === "extra") return `${"extra" in state} ${state.extra === null}`;
  if (op === "follow") return table.get(key) % 2 ? state.c.get(n) : state.x.n;
  if (op === "many") return Array.from({ length: 1100 }, (_, at) => state.c.get(1099 - at)).at(-1 - n);
  if (op === "fork") return new Table(table).get(key);
  if (op === "now") return Math.floor(ctx.now / 10_000);
  // Whether a run depends on its caller changes with the state.
  if (op === "rights") return table.has(key) && ctx.mayRead("secret");
  if (op === "subject") return table.has(key) || ctx.subject;
  if (op === "both") return ctx.readable.some(({ name }) => name === "secret") && state.x.n > 2 && ctx.subject;
  return scan(state, step)
    .take(n === 0 ? 100 : n % 3)
    .toArray();
}

const parts = {
  name: "m",
  init: () => ({ a: new Table(), b: new Table(), c: new Table(), x: { n: 0 }, y: { n: 0 }, dueAt: 0 }),
  commands: {
    run: command(v.any(), (state, steps) => {
      for (const step of steps) write(state, step);
    }),
    later: command(v.number(), (state, ms, { now }) => void (state.dueAt = now + ms)),
  },
  queries: { read: query(v.any(), (state, steps, ctx) => steps.map((step) => read(state, step, ctx))) },
  indexes: { c: { byRest, byDivisor } },
  deadline: ({ dueAt }) => dueAt || undefined,
  tick(state, { now }) {
    state.dueAt = 0;
    state.x.n = Math.floor(now) % 6;
    if (typeof (state.c.keys().next().value ?? 0) === "number") state.c.set(Math.floor(now) % 7, state.x.n);
  },
  sessionEnded: (state, _session, { now }) => write(state, ["delete", "c", Math.floor(now) % 7]),
  // With tables this must be ignored.
  changedNames: () => [],
};

export const first = defineMachine({ ...parts, version: 1 });
export const second = defineMachine({
  ...parts,
  version: 2,
  previous: first,
  migrate: (old) => ({ ...old, x: old.y, y: old.x }),
  queries: { read: query(v.any(), (state, steps, ctx) => steps.map((step) => [read(state, step, ctx)])) },
});

const COMMON_WRITES = ["set", "set", "set", "delete", "delete", "field"];
const RARE_WRITES = ["clear", "drain", "drain", "copy", "swap", "extra", "fail", "fail"];
const COMMON_READS = ["get", "has", "entries", "reversed", "keys", "values", "prefix", "between", "by"];
const RARE_READS = ["size", "x", "y", "extra", "follow", "fork", "now", "snapshot", "rights", "subject", "both"];

export function generator(random: Random) {
  const below = (limit) => random.integer(0, limit - 1);
  const pick = (list) => list[below(list.length)];
  const keyOf = (name) => {
    if (random.chance(0.04)) return pick([1, "k1", [1], 1n]);
    if (name === "b") return [`u${below(4)}`, below(4)].slice(0, random.chance(0.8) ? 2 : 1);
    return name === "a" ? `k${below(8)}` : below(12);
  };
  const step = (ops) => {
    const name = pick(["a", "b", "c"]);
    return [
      pick(ops),
      name,
      keyOf(name),
      below(6),
      { reverse: random.chance(0.5), after: pick([undefined, 1]), through: pick([undefined, 1]) },
    ];
  };
  const readStep = () => step(random.chance(0.01) ? ["many"] : random.chance(0.35) ? RARE_READS : COMMON_READS);
  return {
    below,
    pick,
    writes: () => Array.from({ length: 1 + below(3) }, () => step(random.chance(0.12) ? RARE_WRITES : COMMON_WRITES)),
    reads: () => Array.from({ length: 1 + below(2) }, readStep),
  };
}
