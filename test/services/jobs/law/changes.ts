// Generated handlers that change job.data or a result, by themselves or in steps. The reference is the same handler as
// plain JavaScript, where a step is a call whose result is copied.
import { isDeepStrictEqual } from "node:util";
import { openTest } from "../../../../src/entry/testing.ts";
import { Random } from "../../../../src/testing/simulator/world/random.ts";
import type { Loose } from "../support.ts";

const newData = () => ({
  n: 0,
  old: 1,
  list: [] as number[],
  items: [{ k: 3 }, { k: 1 }, { k: 2 }],
  map: new Map<string, unknown>([["a", 1]]),
  set: new Set<number>(),
  at: new Date(0),
  bytes: new Uint8Array(4),
});

type Change = (root: Loose, value: number, alias: { k: number }) => unknown;

/** These may run beside each other, so their order must not show. Lists are sorted at the end. */
const COMMUTING: Change[] = [
  (root, value) => (root.n += value),
  (root, value) => root.list.push(value),
  (root, value) => (root[`f${value}`] = { value }),
  (root, value) => root.map.set(`k${value}`, [value]),
  (root, value) => root.set.add(value),
  (root, value) => root.at.setTime(+root.at + value),
  (root, value) => root.bytes[value % 4]++,
  (root) => delete root.old,
  (_, value, alias) => (alias.k += value),
];
const ORDERED: Change[] = [
  (root) => root.items.reverse(),
  (root) => root.items.push(root.items.shift()),
  (root) => root.list.splice(0),
];

async function io(turns: number) {
  while (turns-- > 0) await new Promise(setImmediate);
}

/** What a block is made of. Each call draws another. */
interface Draws {
  commuting(): () => void;
  /** Changes to different fields. If a step that runs again changes a field, it hides a later step's change to it. */
  apart(): (() => void)[];
  any(): () => void;
  turns(): number;
  /** Attaches an object of the handler's own, and changes it through the handler's variable. */
  own(): [attach: () => void, change: (by?: number) => void];
  /** Attaches what the worker cannot compare, uses it up, and takes it off again. */
  opaque(): [attach: () => void, use: () => void, detach: () => void];
  /** A result that contains all that the block changes. */
  result(): () => unknown;
  /** A state that the handler replaces with each step's result. */
  threaded(): { turn(): unknown; take(result: unknown): void };
}

interface Calls {
  step(name: string, run: () => unknown): Promise<unknown>;
  /** A step's I/O, during which the worker may be replaced. */
  pause(turns: number): Promise<unknown>;
  failOnce(): void;
}

type Block = (draws: Draws) => (calls: Calls) => Promise<unknown>;

const nothing = () => {};

const BY_HANDLER = {
  "before a step":
    ({ any }, change = any()) =>
    async ({ step }) => {
      change();
      await step("a", nothing);
    },
  "after a result": ({ commuting, turns }) => {
    const branches = ["a", "b"].map((name) => [name, turns(), commuting()] as const);
    return ({ step, pause }) =>
      Promise.all(branches.map(([name, n, change]) => step(name, () => pause(n)).then(change)));
  },
  "as a step begins":
    ({ commuting }, change = commuting()) =>
    ({ step, pause }) =>
      Promise.all([step("a", () => pause(2)), change()]),
  "after plain I/O":
    ({ commuting }, change = commuting()) =>
    ({ step, pause }) =>
      Promise.all([step("a", () => pause(20)), io(10).then(change)]),
  "in an object of its own":
    ({ own }, [attach, change] = own()) =>
    ({ step, pause }) =>
      Promise.all([step("a", () => pause(2)), attach()]).then(() => change()),
  "by attaching getters and bytes that a step transfers":
    ({ opaque }, [attach, use, detach] = opaque()) =>
    async ({ step, pause }) => {
      attach();
      await step("a", () => pause(1).then(use));
      detach();
    },
} satisfies Record<string, Block>;

const BY_STEPS = {
  "and return it as the next state":
    ({ threaded }, { turn, take } = threaded()) =>
    async ({ step, pause }) => {
      take(await step("a", turn));
      take(await step("b", turn));
      take(await step("c", () => pause(1).then(turn)));
    },
  "and return it as the next states of parallel branches": ({ threaded, turns }) => {
    const branches = ["a", "b", "c"].map((name) => [name, turns(), threaded()] as const);
    return ({ step, pause }) =>
      Promise.all(
        branches.map(async ([name, n, { turn, take }]) => {
          take(await step(name, turn));
          take(await step(`${name} 2`, () => pause(n).then(turn)));
        }),
      );
  },
  "and return it":
    ({ any, result }, [before, after, next, get] = [any(), any(), any(), result()]) =>
    ({ step, pause }) =>
      step("a", () => Promise.resolve(before()).then(() => pause(1).then(after).then(get))).then(next),
  "and return it in parallel": ({ commuting, turns, result }) => {
    const steps = ["a", "b", "c"].map((name) => [name, turns(), commuting(), result()] as const);
    return ({ step, pause }) =>
      Promise.all(steps.map(([name, n, change, get]) => step(name, () => pause(n).then(change).then(get))));
  },
  "around its I/O":
    ({ any }, [before, after] = [any(), any()]) =>
    ({ step, pause }) =>
      step("a", () =>
        Promise.resolve(before())
          .then(() => pause(1))
          .then(after),
      ),
  "in an object of the handler's":
    ({ own }, [attach, change] = own()) =>
    async ({ step }) => {
      attach();
      await step("a", change);
      // The same change would count as a repetition of the step's.
      change(10);
    },
  "in parallel, at their ends": ({ commuting, turns }) => {
    const steps = ["a", "b", "c"].map((name) => [name, turns(), commuting()] as const);
    return ({ step, pause }) => Promise.all(steps.map(([name, n, change]) => step(name, () => pause(n).then(change))));
  },
  "in parallel, midway": ({ commuting, turns }) => {
    const steps = ["a", "b", "c"].map((name) => [name, turns(), commuting()] as const);
    return ({ step, pause }) =>
      Promise.all(
        steps.map(([name, n, change]) =>
          step(name, () =>
            io(1)
              .then(change)
              .then(() => pause(n)),
          ),
        ),
      );
  },
  "beside the handler":
    ({ commuting, turns }, [first, second, m, n] = [commuting(), commuting(), turns(), turns()] as const) =>
    ({ step, pause }) =>
      Promise.all([step("a", () => pause(m)).then(first), step("b", () => pause(n).then(second))]),
  "before an error that is caught":
    ({ any }, change = any()) =>
    ({ step }) =>
      step("a", () => Promise.reject(new Error(`${change()}`))).catch(() => step("b", nothing)),
  "before an error that is retried":
    ({ any }, change = any()) =>
    ({ step, failOnce }) =>
      step("a", () => Promise.resolve(change()).then(failOnce)),
  "beside an error that is collected":
    ({ apart }, [change, other] = apart()) =>
    async ({ step, failOnce }) => {
      const errors: unknown[] = [];
      await step("a", () => Promise.resolve(failOnce()).then(change)).catch((error) => errors.push(error));
      await step("b", other);
      if (errors.length > 0) throw new AggregateError(errors);
    },
} satisfies Record<string, Block>;

/** Each has the kind of a handler's first block, and the kinds of its other two. */
export const FAMILIES: Record<string, { first: Block; others: Block[]; isHealthy: boolean }> = {};
for (const [name, first] of Object.entries(BY_HANDLER))
  FAMILIES[`a handler changes its data ${name}`] = { first, others: Object.values(BY_HANDLER), isHealthy: true };
for (const [name, first] of Object.entries(BY_STEPS))
  FAMILIES[`steps change the data ${name}`] = {
    first,
    others: [first, BY_HANDLER["before a step"], BY_STEPS["around its I/O"]],
    isHealthy: false,
  };

interface World {
  readonly sleeps?: boolean;
  /** The blocks that have failed. The reference has none, and never fails. */
  readonly failed?: Set<number>;
  readonly paused?: () => unknown;
}

function handlerOf(family: string, seed: number, world: World) {
  const { first, others } = FAMILIES[family];
  return async (job: Loose) => {
    const random = new Random(seed);
    const pick = <Item>(items: readonly Item[]) => random.pick(items);
    const roots = [job.data, await job.step("load", newData)].map((root) => ({ root, alias: root.items[0] }));
    const owned: object[] = [];
    const states: { state?: Loose }[] = [];
    let count = 0;
    for (let index = 0; index < 3; index++) {
      const { root, alias } = pick(roots);
      const draw =
        (changes: Change[], change = pick(changes), value = ++count) =>
        () =>
          void change(root, value, alias);
      const block = (index === 0 ? first : pick(others))({
        commuting: () => draw(COMMUTING),
        apart: (first = pick(COMMUTING)) => [draw([first]), draw(COMMUTING.filter((other) => other !== first))],
        any: () => draw([...COMMUTING, ...ORDERED]),
        turns: () => pick([1, 6, 14]),
        result: () => pick([() => ({ root, alias }), () => [alias, new Map([["root", root]])]]),
        threaded() {
          const held: { state?: Loose } = {};
          const value = ++count;
          const [first, change, wrap, unwrap = (result: Loose) => result] = pick<Loose>([
            [[], (list) => list.push({ value }), (list) => list],
            [newData(), (data) => data.items.unshift({ k: data.n++ }), (data) => data],
            [newData(), (data) => data.list.push(data.n++), (data) => ({ ...data })],
            [newData(), (data) => data.items.reverse()[0].k++, (data) => ({ data, value }), ({ data }) => data],
          ]);
          states.push(held);
          return {
            turn() {
              if (held.state !== undefined) change(held.state);
              return wrap(held.state ?? first);
            },
            take: (result) => void (held.state = unwrap(result)),
          };
        },
        opaque() {
          const [bytes, get] = [new Uint8Array(4), pick([Math.random, () => JSON.parse("")])];
          return [
            () => void (root.opaque = Object.defineProperty({ bytes }, "getter", { enumerable: true, get })),
            () => void structuredClone(bytes, { transfer: [bytes.buffer] }),
            () => void delete root.opaque,
          ];
        },
        own() {
          const [own, key] = [{ hits: 0 }, `own${++count}`];
          owned.push(own);
          return [() => void (root[key] = own), (by = 1) => void (own.hits += by)];
        },
      });
      await block({
        step: (name, run) => job.step(`${index} ${name}`, run),
        pause: (turns) => io(turns).then(world.paused),
        failOnce() {
          if (world.failed?.has(index) === false && world.failed.add(index)) throw new Error("unavailable");
        },
      });
      if (world.sleeps) await job.sleep(`${index} rest`, 1);
    }
    return structuredClone([
      roots.map(({ root, alias }) => ({ ...root, list: root.list.toSorted(), alias })),
      owned,
      states,
    ]);
  };
}

/**
 * The law: a job ends as the reference does, or fails and names the change. If only the handler changes the data, it
 * never fails. Each job runs straight, with a replay after each block, and with a new worker from each pause on.
 * Returns the breaches, and how many jobs have ended in each way.
 */
export async function checkChanges(family: string, seeds: readonly number[]) {
  await using app = await openTest({ handlerWaitMs: 100 });
  const breaches: string[] = [];
  const counts = { right: 0, refused: 0 };

  async function run(seed: number, expected: unknown, how: { sleeps?: boolean; replacedAt?: number }) {
    let pauses = 0;
    const replace = async () => {
      await worker.close({ graceMs: 0 });
      worker = work();
      throw new Error("the worker is gone");
    };
    const world = {
      ...how,
      failed: new Set<number>(),
      paused: () => (++pauses === how.replacedAt ? replace() : undefined),
    };
    const work = () => app.jobs.work("q", handlerOf(family, seed, world), { onError: nothing });
    let worker = work();
    const { id } = await app.jobs.add("q", newData(), { attempts: 8, backoffMs: 1 });
    let job: Loose;
    for (let round = 0; round < 20 && job?.state !== "done" && job?.state !== "failed"; round++)
      job = await app.advance(2000).then(() => app.jobs.get("q", id));
    await worker.close({ graceMs: 0 });
    await app.jobs.cancel("q", id);
    const mayFail = !FAMILIES[family].isHealthy && (how.sleeps || how.replacedAt || world.failed.size > 0);
    if (job.state === "done" && isDeepStrictEqual(job.result, expected)) counts.right++;
    else if (job.state === "failed" && mayFail && job.error.includes("this replay lacks the change")) counts.refused++;
    else breaches.push(`seed ${seed}, ${JSON.stringify(how)}: ${job.state}, ${job.error ?? "with another result"}`);
    return pauses;
  }

  for (const seed of seeds) {
    const step = async (_: string, call: () => unknown) => structuredClone(await call());
    const expected = await handlerOf(family, seed, {})({ data: newData(), step });
    const pauses = await run(seed, expected, {});
    await run(seed, expected, { sleeps: true });
    for (let replacedAt = 1; replacedAt <= pauses; replacedAt++) await run(seed, expected, { replacedAt });
  }
  return { breaches, ...counts };
}
