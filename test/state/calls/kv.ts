// The calls of `kv`.
import type { Actions, Generator } from "../generator.ts";

export function kvCalls(g: Generator) {
  const { pick, maybe, seldom, some, chance } = g;
  const { run, ask } = g.callsOf("kv");
  const KEYS = ["", "a", "a/1", "a/2", "b", "\ud800"];
  const key = () => pick(...KEYS);
  const prefix = () => pick("", "a", "a/", "c");
  const value = () => {
    const length = chance(g.bulkiness * 3) ? pick(1025, 30_000, 65_536) : pick(0, 5, 200);
    return pick("7", `${Number.MAX_SAFE_INTEGER}`, "x".repeat(length), "é".repeat(length), new Uint8Array(length));
  };
  const ttlMs = () => maybe(30, 500, 5000);
  const fence = () => {
    const token = seldom(1n, 2n, 3n, BigInt(g.seqno));
    return token && { fence: token };
  };
  const put = (key) => ({
    key,
    value: value(),
    ...(chance(0.7) && { ttlMs: ttlMs(), ephemeral: maybe(true, true, false), ...fence() }),
  });
  // An absent `ttlMs` and one that is `undefined` mean different things.
  const lifetime = () => ({
    ...(chance(0.6) && { ttlMs: chance(0.2) ? null : ttlMs() }),
    ...(chance(0.6) && { keep: maybe(true, false) }),
    ...(chance(0.6) && { neverEarly: maybe(true, true, false) }),
  });
  const neverEarly = () => chance(0.3) && { neverEarly: maybe(true, true, false) };
  const write = (key) =>
    chance(0.5) ? put(key) : { key, value: value(), ephemeral: seldom(true, false), ...lifetime() };
  const check = (key) => ({ key, version: seldom(0, 1) ?? ask("get", key)?.version ?? 0 });
  const transaction = () => ({
    checks: chance(0.3) ? some(2, () => check(key())) : undefined,
    writes: chance(0.8)
      ? [...new Set(some(3, key))].map((key) => pick(write(key), { key, delete: true, ...fence() }))
      : undefined,
  });
  const recent = () => Math.max(0, g.seqno - pick(0, 5, 40, 400));
  const scan = () => {
    const input = { prefix: prefix(), after: seldom(key()), at: maybe(0, recent()) };
    const page = ask("scan", input);
    if (page?.next === undefined) return;
    run("transact", transaction());
    ask("scan", { ...input, after: page.next, at: page.version });
  };

  const actions: Actions = {
    put: [8, () => run("put", { ...put(key()), ...neverEarly() })],
    delete: [2, () => run("delete", key())],
    compareAndSet: [
      2,
      () =>
        run("compareAndSet", {
          ...check(key()),
          ...(chance(0.7) && { value: maybe(value(), value(), value()), ...lifetime() }),
        }),
    ],
    transact: [4, () => run("transact", transaction())],
    increment: [3, () => run("increment", { key: key(), by: maybe(5, -9), ttlMs: ttlMs(), ...neverEarly() })],
    deleteUnder: [1, () => run(pick("deletePrefix", "forgetFences"), prefix())],
    get: [2, () => ask(pick("get", "getWithTtl"), key())],
    getMany: [1, () => ask("getMany", some(12, key))],
    list: [2, () => ask("list", { prefix: maybe(prefix()), after: maybe(key()), limit: maybe(1, 3) })],
    scan: [1, scan],
    changes: [
      2,
      () => ask("changes", { prefix: prefix(), after: recent(), skip: maybe(1), steady: maybe(true, false) }),
    ],
  };
  return { actions, transaction };
}
