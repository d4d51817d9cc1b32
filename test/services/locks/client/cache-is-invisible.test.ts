// Caching changes speed, nothing else that a program can see: the same programs with the cache on and off.

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { LockClientOptions } from "../../../../src/services/locks/client/options.ts";
import type { AcquiredLock, LockInfo } from "../../../../src/services/locks/client/types.ts";
import { fc } from "../../../harness/properties.ts";
import { sample } from "../../../harness/seeds.ts";
import { FakeLockService } from "../fake-lock-service.ts";
import { codeOf, eitherWay, type Fate, gate, inTime, seen, watch } from "../support.ts";

const names = ["a", "b"];
const clients = [0, 1, 2];
/** After this long nothing moves any more. */
const REST_MS = 30;

type Step =
  | { readonly do: "acquire"; client: number; name: string; mode: "exclusive" | "shared"; how: string }
  | { readonly do: "release" | "abort"; which: number }
  | { readonly do: "lose"; client: number }
  | { readonly do: "query" };

const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.oneof(
    {
      weight: 8,
      arbitrary: fc.record({
        do: fc.constant("acquire" as const),
        client: fc.constantFrom(...clients),
        name: fc.constantFrom(...names),
        mode: fc.constantFrom("exclusive" as const, "shared" as const),
        how: fc.constantFrom("wait", "wait", "wait", "ifAvailable", "ifAvailable", "steal"),
      }),
    },
    { weight: 6, arbitrary: fc.record({ do: fc.constant("release" as const), which: fc.nat(20) }) },
    { weight: 1, arbitrary: fc.record({ do: fc.constant("abort" as const), which: fc.nat(20) }) },
    { weight: 1, arbitrary: fc.record({ do: fc.constant("lose" as const), client: fc.constantFrom(...clients) }) },
    { weight: 1, arbitrary: fc.record({ do: fc.constant("query" as const) }) },
  ),
  { maxLength: 40, size: "max" },
);

interface Request {
  readonly client: number;
  readonly name: string;
  readonly fate: Fate<AcquiredLock | null>;
  readonly controller: AbortController;
  isReleased: boolean;
}

/** One program, and what it sees. */
class Program {
  readonly sights: string[] = [];
  readonly #world: FakeLockService;
  readonly #clients: ReturnType<FakeLockService["client"]>[];
  readonly #requests: Request[] = [];
  /** By lock and token: after how many steps it was there. */
  readonly #tokens: Map<string, { readonly name: string; readonly token: bigint; readonly since: number }> = new Map();

  constructor(cache: LockClientOptions["cache"]) {
    this.#world = new FakeLockService({ cache });
    this.#clients = clients.map((client) => this.#world.client(`client ${client}`));
  }

  async run(sequence: readonly Step[]): Promise<string[]> {
    for (const step of sequence) {
      await this.#take(step);
      await this.#world.clock.advance(REST_MS);
      this.sights.push(this.#requests.map((request) => this.#look(request)).join(" "));
    }
    await this.#query();
    return this.sights;
  }

  async #take(step: Step): Promise<void> {
    if (step.do === "query") await this.#query();
    else if (step.do === "lose") this.#clients[step.client]!.core.lose("planted");
    else if (step.do === "acquire") this.#acquire(step);
    else {
      const request = this.#requests[step.which % Math.max(1, this.#requests.length)];
      if (step.do === "abort") request?.controller.abort();
      else if (request?.fate.value != null) {
        request.isReleased = true;
        void request.fate.value.release();
      }
    }
  }

  /** A client has one task for each lock: with more of them it may pass a lock on before its own are done. */
  #acquire({ client, name, mode, how }: Step & { do: "acquire" }): void {
    const isBusy = this.#requests.some(
      (one) => one.client === client && one.name === name && /held|waits/.test(this.#look(one)),
    );
    if (isBusy) return;
    const controller = new AbortController();
    const isSteal = how === "steal" && mode === "exclusive";
    const isProbe = how === "ifAvailable";
    const options = { mode, steal: isSteal, ifAvailable: isProbe };
    const waiting = isSteal || isProbe ? {} : { signal: controller.signal };
    const fate = watch(this.#clients[client]!.locks.acquire(name, { ...options, ...waiting }));
    this.#requests.push({ client, name, fate, controller, isReleased: false });
  }

  #look({ fate, isReleased, name }: Request): string {
    if (!fate.isSettled) return "waits";
    if (fate.error !== undefined) return codeOf(fate.error);
    if (fate.value == null) return "null";
    if (isReleased) return "released";
    const { token, signal } = fate.value;
    const key = `${token} of ${name}`;
    if (!this.#tokens.has(key)) {
      const since = this.sights.length;
      // Those that come in one step come in the order of the line, which is not always that of the requests.
      for (const before of this.#tokens.values())
        if (before.name === name && before.since < since) assert.ok(token > before.token, "a token fell");
      this.#tokens.set(key, { name, token, since });
    }
    return signal.aborted ? "lost" : "held";
  }

  async #query(): Promise<void> {
    const { held, pending } = await seen(this.#world, this.#world.client("", "9").locks);
    const text = (infos: LockInfo[]): string =>
      infos.map(({ name, mode, owner, clientId }) => `${name} ${mode} ${owner} ${clientId}`).join(", ");
    this.sights.push(`held: ${text(held)}; pending: ${text(pending)}`);
  }
}

test("a program sees the same with the cache on and off", async () => {
  await fc.assert(
    fc.property(steps, async (sequence) => {
      const off = await new Program(false).run(sequence);
      for (const cache of [{}, { size: 1 }, { idleMs: 50 }])
        assert.equal(await new Program(cache).run(sequence), off, JSON.stringify(cache));
    }),
    { numRuns: sample(10, 40) },
  );
});

eitherWay("one client may have more shared holders of a lock than fit in one message", async (cache) => {
  const world = new FakeLockService({ cache });
  world.maxBodyBytes = 4096;
  const [a, b] = [world.client("a"), world.client("b")];
  await inTime(
    world,
    a.locks.request("x", { mode: "shared" }, () => {}),
  );
  const { opened, open } = gate();
  let readers = 0;
  const read = (): Promise<void> =>
    a.locks.request("x", { mode: "shared" }, () => {
      readers++;
      return opened;
    });
  const reading = watch(Promise.all(Array.from({ length: 300 }, read)));
  await world.clock.advance(100);
  assert.is(readers, 300);
  assert.is((await seen(world, b.locks)).held.length, 300);
  assert.is(
    await inTime(
      world,
      b.locks.request("x", { ifAvailable: true }, (lock) => lock),
    ),
    null,
  );
  const writer = watch(b.locks.acquire("x"));
  await world.clock.advance(100);
  assert.not(writer.isSettled);
  open();
  await world.clock.advance(100);
  assert.is(reading.error, undefined);
  assert.ok(reading.isSettled);
  assert.ok(writer.value);
});

eitherWay("a query shows locks whose names together are longer than a message", async (cache) => {
  const world = new FakeLockService({ cache });
  world.maxBodyBytes = 4096;
  const [a, b] = [world.client("a"), world.client("b")];
  const names = Array.from({ length: 40 }, (_, n) => `${n}`.padStart(900, "ü"));
  await inTime(world, Promise.all(names.map((name) => a.locks.acquire(name))));
  assert.equal((await seen(world, b.locks)).held.map(({ name }) => name).sort(), names.sort());
});

/** A client that has used the locks a and b, and may have kept them. */
async function used(
  cache: LockClientOptions["cache"],
): Promise<{ world: FakeLockService } & ReturnType<FakeLockService["client"]>> {
  const world = new FakeLockService({ cache });
  const client = world.client("a");
  for (const name of ["a", "b"])
    await inTime(
      world,
      client.locks.acquire(name).then((lock) => lock.release()),
    );
  return { world, ...client };
}

eitherWay("a query shows what its client has asked for in the same event-loop iteration", async (cache) => {
  for (const kind of ["signal", "behind", "group"]) {
    const { world, locks } = await used(cache);
    await world.clock.advance(20);
    if (kind === "behind") void locks.acquire("new");
    if (kind === "group") void locks.acquireAll(["a", "b"], { signal: new AbortController().signal });
    else void locks.acquire("a", kind === "signal" ? { signal: new AbortController().signal } : {});
    const { held } = await seen(world, locks);
    const expected = { signal: ["a"], behind: ["a", "new"], group: ["a", "b"] }[kind];
    assert.equal(held.map(({ name }) => name).sort(), expected, kind);
  }
});

eitherWay("a request rejects with Closed if the client closes before its callback runs", async (cache) => {
  const { world, locks } = await used(cache);
  const never = (): void => assert.unreachable();
  const fates = [watch(locks.request("a", never)), watch(locks.requestAll(["a", "b"], never))];
  void locks.close();
  await world.clock.advance(100);
  for (const { error } of fates) assert.is(codeOf(error), "Closed");
});

eitherWay("a session that ends before the callback is called ends no request", async (cache) => {
  const { world, locks, core } = await used(cache);
  const fates = [watch(locks.request("a", () => "one")), watch(locks.requestAll(["a", "b"], () => "both"))];
  core.lose("planted");
  await world.clock.advance(100);
  assert.equal(
    fates.map(({ value }) => value),
    ["one", "both"],
  );
});

eitherWay(
  "a request whose session is lost before its callback runs keeps its place, even with ifAvailable",
  async (cache) => {
    for (const ask of ["request", "requestAll"] as const) {
      const { world, locks, core } = await used(cache);
      await world.clock.advance(20);
      const called: unknown[] = [];
      const first = (lock: unknown): unknown => called.push(lock === null ? "nothing" : "first");
      const fate = watch(
        ask === "request"
          ? locks.request("a", { ifAvailable: true }, first)
          : locks.requestAll(["a"], { ifAvailable: true }, first),
      );
      void locks.request("a", () => called.push("second"));
      core.lose("planted");
      await world.clock.advance(100);
      assert.is(fate.error, undefined);
      assert.equal(called, ["first", "second"], ask);
    }
  },
);

eitherWay("a wait goes on after a lost session with the time that it has left", async (cache) => {
  const { world, locks, core } = await used(cache);
  await world.clock.advance(20);
  const other = world.client("other", "2");
  const fate = watch(locks.request("a", { timeoutMs: 500 }, () => "had it"));
  core.lose("planted");
  core.openFailures.push(..."0123456789".split("").map(() => "NoQuorum" as const));
  void other.locks.acquire("a");
  await world.clock.advance(499);
  assert.not.ok(fate.isSettled);
  await world.clock.advance(2);
  assert.is(codeOf(fate.error), "Timeout");
});

eitherWay("a query shows the waiters behind a request that the cluster has not answered", async (cache) => {
  const { world, locks } = await used(cache);
  await world.clock.advance(20);
  void locks.acquire("a");
  void locks.semaphore("s", 2).acquire();
  void locks.acquire("a");
  const { pending } = await seen(world, locks);
  assert.equal(
    pending.map(({ name }) => name),
    ["a"],
  );
});

eitherWay("no callback runs after close, not even with null", async (cache) => {
  const { world, locks } = await used(cache);
  await world.clock.advance(20);
  await inTime(world, locks.acquire("a"));
  await world.clock.advance(20);
  const fate = watch(locks.request("a", { ifAvailable: true }, () => assert.unreachable()));
  void locks.close();
  await world.clock.advance(100);
  assert.is(codeOf(fate.error), "Closed");
});

eitherWay("after a long pause no waiting request is declined as unavailable", async (cache) => {
  const world = new FakeLockService({ cache });
  const [a, b] = [world.client("a"), world.client("b", "2")];
  for (const name of ["x", "y"])
    await inTime(
      world,
      a.locks.request(name, () => {}),
    );
  await inTime(
    world,
    b.locks.request("q", () => {}),
  );
  b.core.isCutOff = true;
  void a.locks.acquire("q");
  await world.clock.advance(5);
  void a.locks.acquire("x");
  const called: unknown[] = [];
  const late = watch(a.locks.request("y", { timeoutMs: 500 }, (lock) => called.push(lock)));
  await world.clock.advance(10);
  a.core.checksItself = true;
  a.core.trustUntil(world.clock.now() + 5000);
  world.clock.jump(60_000);
  await world.clock.advance(100);
  assert.ok(late.isSettled);
  assert.ok(!called.includes(null));
});

test.run();
