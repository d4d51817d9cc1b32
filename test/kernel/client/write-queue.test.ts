// Law: a call begins only after the earlier calls that its order names, and beside long calls it waits for no others.
// The reference compares each call with every earlier one.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ClientCore, SessionChange } from "../../../src/kernel/client/contract.ts";
import type { Order } from "../../../src/kernel/client/order.ts";
import { Holds } from "../../../src/kernel/client/session/holds.ts";
import { MAX_WAITING_BYTES, type Turn, writeQueueOf } from "../../../src/kernel/client/write-queue.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { rejection } from "../../harness/rejection.ts";
import { SEED, sample } from "../../harness/seeds.ts";

const settled = () => new Promise(setImmediate);

/** A core whose commands take their order as their input, and are answered by `answerAll`. */
function fakeCore() {
  const sent: string[] = [];
  const timers = new Set<() => void>();
  const replies: (() => void)[] = [];
  let onSession: (change: SessionChange) => void;
  const setTimer = (_ms: number, fire: () => void) => {
    timers.add(fire);
    return { cancel: () => timers.delete(fire) };
  };
  const core = {
    holds: new Holds(),
    environment: { now: () => 0, setTimer, afterIteration: (run) => void Promise.resolve().then(run) },
    onSession: (handler) => (onSession = handler),
    get isCrowded() {
      return replies.length >= 3;
    },
    execute: (machine, command, input, options = {}) =>
      queue.defer(machine, command, input, options, input === undefined ? undefined : () => input) ??
      new Promise<void>((resolve) => {
        sent.push(command);
        replies.push(resolve);
      }),
  } as unknown as ClientCore;
  const queue = writeQueueOf(core);
  const answerAll = async () => {
    await settled();
    for (const reply of replies.splice(0)) reply();
    await settled();
  };
  /** Begins a call on the prefix `a/`, and returns its turn. */
  const begin = (): Turn => {
    let own: Turn;
    const send = (_, turn: Turn) => new Promise(() => (own = turn));
    void queue.run({ order: { prefix: "a/" }, options: {}, bytes: 0, isWrite: true, send });
    return own;
  };
  const put = (key: string, options?) => core.execute("m", key, { keys: [key] }, options);
  const loseSession = () => onSession({ type: "lost", id: "s" as never, reason: "it expired" });
  return { core, queue, sent, timers, put, begin, answerAll, loseSession };
}

interface Modelled {
  readonly order: Order;
  readonly position: number;
  readonly abort: AbortController;
  state: "waiting" | "brief" | "long" | "over";
  turn?: Turn;
  hasWaitedForKey?: boolean;
}

function sharesKey(a: Order, b: Order): boolean {
  const covers = ({ keys = [], prefix }: Order, name: string) => keys.includes(name) || name.startsWith(prefix ?? "\0");
  const reaches = (one: Order, { keys = [], prefix }: Order) =>
    keys.some((key) => covers(one, key)) || prefix?.startsWith(one.prefix ?? "\0") === true;
  return reaches(a, b) || reaches(b, a);
}

const earlierThan = (call: Modelled, calls: readonly Modelled[]) =>
  calls.slice(0, calls.indexOf(call)).filter(({ state }) => state !== "over");
const rivalsOf = ({ order }: Modelled, earlier: readonly Modelled[]) =>
  earlier.filter((one) => one.state === "waiting" || !order.group || one.order.group !== order.group);

/** Why a call has to wait, if it has to. */
function reasonOf(call: Modelled, calls: readonly Modelled[]): "key" | "lane" | undefined {
  const { order } = call;
  const earlier = earlierThan(call, calls);
  const rivals = rivalsOf(call, earlier);
  if (rivals.some((one) => sharesKey(one.order, order))) return "key";
  const isDisplaced = (one: Modelled) =>
    one.state === "waiting" ? one.hasWaitedForKey || reasonOf(one, calls) === "key" : isUploading(one);
  const isUploading = (one: Modelled) => one.state === "long" && one.hasWaitedForKey && !one.order.group;
  if (order.followsAll && (earlier.some(isDisplaced) || calls.some(isUploading))) return "key";
  if (rivals.some((one) => one.order.lanes?.some((lane) => order.lanes?.includes(lane)))) return "lane";
  const isKeyed = ({ order: { keys, prefix } }: Modelled) => (keys ?? prefix) !== undefined;
  return earlier.some((one) => isKeyed(one) && one.position >= (order.since ?? Infinity)) ? "lane" : undefined;
}

test("generated calls wait for the calls that they name, and beside long calls for no others", async () => {
  const groups = [undefined, {}, {}];
  for (let seed = SEED; seed < SEED + sample(50, 1000); seed++) {
    const random = new Random(seed);
    const { queue } = fakeCore();
    const calls: Modelled[] = [];
    const early: number[] = [];
    const some = (names: string[]) => names.filter(() => random.chance(0.3));
    const orders: (() => Order)[] = [
      () => ({ keys: some(["a", "a/1", "a/b/1", "c"]) }),
      () => ({ prefix: random.pick(["a/", "a/b/", "c"]), group: random.pick(groups) }),
      () => ({ keys: some(["a/1", "c"]), lanes: some(["q", "r"]), followsAll: true, group: random.pick(groups) }),
      () => ({ lanes: some(["q", "r"]), followsAll: random.chance(0.5) }),
      () => ({ lanes: some(["l"]), followsAll: true, since: random.pick([0, Math.max(0, queue.position - 2)]) }),
    ];
    const call = () => {
      const order = random.pick(orders)();
      const one: Modelled = { order, position: queue.position, abort: new AbortController(), state: "waiting" };
      const isOneCommand = order.prefix === undefined && random.chance(0.6);
      const send = (_, turn: Turn) => {
        if (reasonOf(one, calls) !== undefined) early.push(one.position);
        one.turn = turn;
        one.state = isOneCommand ? "over" : order.prefix === undefined ? "long" : "brief";
        if (isOneCommand) turn.end();
        return new Promise(() => {});
      };
      calls.push(one);
      one.hasWaitedForKey = order.keys && rivalsOf(one, earlierThan(one, calls)).some((r) => sharesKey(r.order, order));
      queue.run({ order, options: { signal: one.abort.signal }, bytes: 1, isWrite: true, send }).catch(() => {});
    };
    const inState = (...states: string[]) => calls.filter(({ state }) => states.includes(state));
    const change = (from: string[], to: Modelled["state"], act: (one: Modelled) => void) => () => {
      if (inState(...from).length === 0) return;
      const one = random.pick(inState(...from));
      one.state = to;
      act(one);
    };
    const end = change(["brief", "long"], "over", ({ turn }) => turn.end());
    const prolong = change(["brief"], "long", ({ turn }) => turn.prolong());
    const abort = change(["waiting"], "over", (one) => one.abort.abort());
    for (let step = 0; step < 40 || inState("brief", "long").length > 0; step++) {
      (step < 40 ? random.pick([call, call, call, call, end, prolong, abort]) : end)();
      await settled();
      const isExact = inState("long").length > 0 || inState("brief").length === 0;
      const late = inState("waiting").filter((one) => isExact && reasonOf(one, calls) === undefined);
      assert.equal([early, late.map(({ position }) => position)], [[], []], `seed ${seed}, step ${step}`);
    }
    assert.ok(queue.isEmpty && !queue.hasWrites(0), `seed ${seed}`);
  }
});

test("a command that declares nothing passes a long call, but not a write that waits for it", async () => {
  const { core, queue, sent, put, begin, answerAll } = fakeCore();
  const turn = begin();
  turn.prolong();
  void core.execute("m", "first", undefined);
  assert.is(queue.written(), undefined);
  void put("a/1");
  void core.execute("m", "second", undefined);
  void queue.written().then(() => sent.push("written"));
  void put("b");
  await answerAll();
  assert.equal(sent, ["first", "b"]);
  turn.end();
  await answerAll();
  assert.equal(sent, ["first", "b", "a/1", "second", "written"]);
});

test("a write that was made under a lock does not outlive its session", async () => {
  const { core, sent, put, begin, answerAll, loseSession } = fakeCore();
  const turn = begin();
  core.holds.begin();
  const guarded = rejection(put("a/guarded"), "SessionExpired");
  core.holds.end();
  const bound = rejection(put("a/bound", { session: "s" }), "SessionExpired");
  const free = put("a/free");
  loseSession();
  turn.end();
  await Promise.all([guarded, bound, free, answerAll()]);
  assert.equal(sent, ["a/free"]);
});

test("a write that times out is never sent, and frees the commands behind it", async () => {
  const { sent, timers, put, begin, answerAll } = fakeCore();
  begin();
  const calls = [rejection(put("a/late", { timeoutMs: 5 }), "Timeout"), put("b")];
  assert.equal(sent, []);
  for (const fire of timers) fire();
  await Promise.all([...calls, answerAll()]);
  assert.equal([sent, timers.size], [["b"], 0]);
});

test("the writes behind a long call go on only as fast as the client can send them", async () => {
  const { sent, put, begin, answerAll } = fakeCore();
  const turn = begin();
  for (const number of [1, 2, 3, 4, 5]) void put(`a/${number}`);
  turn.end();
  await settled();
  assert.equal(sent, ["a/1", "a/2", "a/3"]);
  await answerAll();
  assert.equal(sent, ["a/1", "a/2", "a/3", "a/4", "a/5"]);
});

test("a full queue refuses the calls that would wait, and only those", async () => {
  const { queue, sent, put, begin } = fakeCore();
  begin().prolong();
  const send = async () => {};
  void queue.run({ order: { keys: ["a/1"] }, options: {}, bytes: MAX_WAITING_BYTES, isWrite: true, send });
  await rejection(put("a/2"), "Overloaded");
  void put("b");
  assert.equal(sent, ["b"]);
});

test.run();
