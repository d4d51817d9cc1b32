// Groups, semaphores and lock delays: the lock machine against a model that knows one list of requests, oldest first.

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { AcquireAllReply, AcquireReply, ListPage } from "../../../../src/services/locks/machine/messages.ts";
import { fc } from "../../../harness/properties.ts";
import { sample } from "../../../harness/seeds.ts";
import { LockLog } from "../lock-log.ts";

const locks = ["a", "b", "c"];
const semaphore = "-s";
const sessions = ["1.1", "1.2", "1.3"];
const PERMITS = 2;

interface Request {
  readonly session: string;
  readonly xid: number;
  readonly names: readonly string[];
  readonly mode: "exclusive" | "shared";
  readonly probes: boolean;
  readonly keeps: boolean;
  readonly delayMs: number;
  /** It steals, at this moment at the latest. */
  readonly robsAt?: number;
  /** It is to hear when it is known that it waits for a use. */
  inquires?: boolean;
}

/** One of a request's locks, held. */
interface Hold {
  readonly session: string;
  readonly xid: number;
  readonly name: string;
  readonly mode: "exclusive" | "shared";
  /** Its request would keep it. */
  readonly mayKeep: boolean;
  readonly keeps: boolean;
  readonly delayMs: number;
  token?: bigint;
}

class Model {
  now = 0;
  waiting: Request[] = [];
  holds: Hold[] = [];
  readonly bars: Map<string, number> = new Map();
  events: string[] = [];

  /** An `ifAvailable` request leaves at once if it finds a use, or a waiter, or will not share the lock. */
  add(request: Request): void {
    const isExcluded = (name: string): boolean =>
      this.#isUsed(request, name) ||
      this.#isStuck(name) ||
      this.#line(name).some((one) => !one.probes && (one.mode === "exclusive" || request.mode === "exclusive"));
    if (request.probes && request.names.some(isExcluded)) {
      this.events.push(...request.names.map((_, index) => `declined ${request.session}#${request.xid + index}`));
      return;
    }
    const isHere = ({ names }: Request): boolean => names.includes(request.names[0]!);
    const steals = this.waiting.findLastIndex((one) => isHere(one) && one.robsAt !== undefined) + 1;
    const isFirst = request.robsAt !== undefined && this.#isStuck(request.names[0]!);
    const place = isFirst ? this.waiting.findIndex((one, index) => index >= steals && isHere(one)) : -1;
    const behind = isFixed(request) ? [] : this.#overtakenBy(request, request.names[0]!);
    if (place === -1) this.waiting = [...this.waiting.filter((one) => !behind.includes(one)), request, ...behind];
    else this.waiting.splice(place, 0, request);
    this.advance();
  }

  /** Clients take turns: the first request of one at a lock goes before what others want of it besides theirs. */
  #overtakenBy(request: Request, name: string): Request[] {
    const line = this.#line(name);
    // A request that only asks whether others use the lock would have it already, had no client cached it.
    const open = this.#isStuck(name) ? 0 : line.findLastIndex((one, index) => isOpenAt(line, one, index)) + 1;
    const alone = this.holds.filter((one) => one.name === name && one.mode === "exclusive");
    const counted = line.filter(({ probes, mode }, index) => index >= open || (!probes && mode === "exclusive"));
    counted.push(request);
    const turnOf = (one: Request): number => {
      const before = [...alone.filter(({ xid }) => xid < one.xid), ...counted.slice(0, counted.indexOf(one))];
      return before.filter(({ session }) => session === one.session).length;
    };
    const own = turnOf(request);
    const isInTheWay = (one: Request): boolean => own >= 64 || isFixed(one) || one.session === request.session;
    const rest = line.slice(Math.max(open, line.findLastIndex(isInTheWay) + 1));
    const first = rest.findIndex((one) => turnOf(one) > own);
    return first === -1 ? [] : rest.slice(first);
  }

  /** Whether it may have what it waits for as soon as it is known to be unused. */
  isOpen(request: Request): boolean {
    const { names, mode, probes, robsAt } = request;
    if (probes || robsAt !== undefined) return true;
    const isExcluded = (one: Request): boolean => !one.probes && (one.mode === "exclusive" || mode === "exclusive");
    return names.every((name) => {
      const line = this.#line(name);
      return !this.#isStuck(name) && !line.slice(0, line.indexOf(request)).some(isExcluded);
    });
  }

  /** Again and again, oldest first, until nothing changes; then the requests that inquire are told that they wait. */
  advance(): void {
    this.#advance();
    for (const one of this.waiting) {
      if (one.inquires !== true || this.isOpen(one)) continue;
      one.inquires = false;
      this.events.push(...one.names.map((_, index) => `waiting ${one.session}#${one.xid + index}`));
    }
  }

  #advance(): void {
    for (let isMoving = true; isMoving;) {
      const moved =
        this.waiting.find((one) => this.#isGranted(one) || this.#isDeclined(one)) ??
        this.waiting.find(({ probes, names }) => probes && names.some((name) => this.#isStuck(name)));
      isMoving = moved !== undefined || this.#preempt();
      if (moved === undefined) continue;
      const isGranted = this.#isGranted(moved);
      this.waiting = this.waiting.filter((one) => one !== moved);
      moved.names.forEach((name, index) => {
        const xid = moved.xid + index;
        this.events.push(`${isGranted ? "granted" : "declined"} ${moved.session}#${xid}`);
        const isShared = this.holds.some((one) => one.name === name);
        const keeps = moved.keeps && !isShared && !this.waiting.some((one) => one.names.includes(name));
        if (isGranted) this.holds.push({ ...moved, xid, name, mayKeep: moved.keeps, keeps });
      });
    }
  }

  /** Once no request can move, the first `steal` requests do. */
  #preempt(): boolean {
    const ready = locks.flatMap((name) => {
      const [steal, ...others] = this.waiting.filter(({ names, robsAt }) => robsAt !== undefined && names[0] === name);
      const isUnknown = (one: Hold): boolean => one.name === name && one.keeps && one.session !== steal?.session;
      const isExcluded = (one: Request): boolean => this.#isUsed({ ...one, session: steal!.session }, name);
      const isOwn = steal !== undefined && isExcluded(this.#line(name).find((one) => !one.probes || !isExcluded(one))!);
      const isKnown = (isOwn || this.#isStuck(name)) && !this.holds.some(isUnknown);
      const isTime = [steal, ...others].some((one) => one !== undefined && one.robsAt! <= this.now);
      return steal === undefined || !(isKnown || isTime) ? [] : [steal];
    });
    for (const steal of ready) {
      const [name] = steal.names as [string];
      this.waiting = this.waiting.filter((one) => one !== steal);
      this.bars.delete(name);
      this.events.push(`granted ${steal.session}#${steal.xid}`);
      const keeps = steal.keeps && !this.waiting.some((one) => one.names.includes(name));
      this.holds = this.holds.filter((one) => one.name !== name);
      this.holds.push({ ...steal, name, mayKeep: steal.keeps, keeps });
    }
    return ready.length > 0;
  }

  end(session: string, isLost: boolean): void {
    for (const { name, mode, delayMs } of this.holds.filter((one) => one.session === session))
      if (isLost && mode === "exclusive" && delayMs > 0) this.bars.set(name, this.now + delayMs);
    this.waiting = this.waiting.filter((one) => one.session !== session);
    this.holds = this.holds.filter((one) => one.session !== session);
    this.advance();
  }

  tick(): void {
    for (const [name, until] of [...this.bars]) if (until <= this.now) this.bars.delete(name);
    this.advance();
  }

  get deadline(): number | undefined {
    const times = [...this.bars.values(), ...this.waiting.flatMap(({ robsAt }) => robsAt ?? [])];
    return times.length === 0 ? undefined : Math.min(...times);
  }

  #line(name: string): Request[] {
    return this.waiting.filter(({ names }) => names.includes(name));
  }

  #isFirst(request: Request, name: string): boolean {
    return this.#line(name)[0] === request;
  }

  /** Whether the first in line has to wait, whatever is kept unused: for a use, or behind another that has to. */
  #isStuck(name: string, seen: Set<string> = new Set()): boolean {
    const [first] = this.#line(name);
    if (first === undefined || seen.has(name)) return false;
    seen.add(name);
    return first.names.some((other) => this.#isUsed(first, other) || this.#isStuck(other, seen));
  }

  #inTheWay(request: Request, name: string): Hold[] {
    const holds = this.holds.filter((one) => one.name === name);
    if (name === semaphore) return holds.length < PERMITS ? [] : holds;
    return holds.filter((one) => one.keeps || one.mode === "exclusive" || request.mode === "exclusive");
  }

  #isGranted(request: Request): boolean {
    const isFree = (name: string): boolean => !this.bars.has(name) && this.#inTheWay(request, name).length === 0;
    return request.names.every((name) => this.#isFirst(request, name) && isFree(name));
  }

  #isDeclined(request: Request): boolean {
    return request.probes && request.names.some((name) => this.#isFirst(request, name) && this.#isUsed(request, name));
  }

  #isUsed(request: Request, name: string): boolean {
    const inTheWay = this.#inTheWay(request, name);
    return (
      this.bars.has(name) ||
      inTheWay.some(
        // What its own client has was on its way to it when it asked, and is in use.
        ({ keeps, session, mode }) =>
          !keeps || (session === request.session && (mode === "exclusive" || request.mode === "exclusive")),
      )
    );
  }
}

/** It stands where it came. */
function isFixed({ names, probes, robsAt }: Request): boolean {
  return names.length > 1 || probes || robsAt !== undefined;
}

/** No request before it in line excludes it. */
function isOpenAt(line: readonly Request[], { mode }: Request, index: number): boolean {
  return line.slice(0, index).every((one) => one.probes || (one.mode === "shared" && mode === "shared"));
}

type Step =
  | {
      do: "acquire";
      names: string[];
      session: string;
      mode: "exclusive" | "shared";
      how: string;
      keeps: boolean;
      delay: number;
    }
  | { do: "permit"; session: string; how: string }
  | { do: "release" | "cancel" | "settle" | "inquire"; which: number }
  | { do: "steal"; session: string; name: string }
  | { do: "end"; session: string; isLost: boolean }
  | { do: "time"; ms: number }
  | { do: "restore" };

const how = fc.constantFrom("wait", "wait", "wait", "ifAvailable");
const stepsOf = (locks: readonly string[], sessions: readonly string[]): fc.Arbitrary<Step[]> => {
  const session = fc.constantFrom(...sessions);
  return fc.array(
    fc.oneof(
      {
        weight: 8,
        arbitrary: fc.record({
          do: fc.constant("acquire" as const),
          names: fc.shuffledSubarray([...locks], { minLength: 1 }),
          session,
          mode: fc.constantFrom("exclusive" as const, "shared" as const),
          how,
          keeps: fc.boolean(),
          delay: fc.constantFrom(0, 0, 10),
        }),
      },
      { weight: 3, arbitrary: fc.record({ do: fc.constant("permit" as const), session, how }) },
      {
        weight: 6,
        arbitrary: fc.record({ do: fc.constantFrom("release" as const, "cancel" as const), which: fc.nat(60) }),
      },
      { weight: 3, arbitrary: fc.record({ do: fc.constant("settle" as const), which: fc.nat(60) }) },
      { weight: 3, arbitrary: fc.record({ do: fc.constant("inquire" as const), which: fc.nat(60) }) },
      {
        weight: 2,
        arbitrary: fc.record({ do: fc.constant("steal" as const), session, name: fc.constantFrom(...locks) }),
      },
      { weight: 2, arbitrary: fc.record({ do: fc.constant("end" as const), session, isLost: fc.boolean() }) },
      { weight: 2, arbitrary: fc.record({ do: fc.constant("time" as const), ms: fc.constantFrom(5, 10, 20, 1000) }) },
      { weight: 1, arbitrary: fc.record({ do: fc.constant("restore" as const) }) },
    ),
    { maxLength: 60, size: "max" },
  );
};

/** Where two are at one lock, what takes several steps of the same two happens in each run. */
const steps: fc.Arbitrary<Step[]> = fc.oneof(stepsOf(locks, sessions), stepsOf(["a"], ["1.1", "1.2"]));

class Run {
  log = new LockLog();
  readonly model = new Model();
  #xids = 1;
  readonly #issued: Map<string, bigint> = new Map();

  take(step: Step): void {
    this.model.events = [];
    this.log.told = [];
    this.#do(step);
    const told = this.log.told.filter(({ notice }) => ["granted", "declined", "waiting"].includes(notice.type));
    const text = told.map(({ session, notice }) => `${notice.type} ${session}#${notice.xid}`);
    assert.equal(text.sort(), this.model.events.sort());
    for (const { session, notice } of told) {
      if (notice.type === "granted") this.#granted(session, notice.name, notice.xid, notice.token, notice.keep);
    }
    this.#compare();
  }

  #do(step: Step): void {
    switch (step.do) {
      case "acquire":
        return this.#acquire(step);
      case "permit":
        return this.#permit(step);
      case "steal":
        return this.#steal(step);
      case "settle":
        return this.#settle(step.which);
      case "inquire":
        return this.#inquire(step.which);
      case "release":
      case "cancel":
        return this.#letGo(step.do, step.which);
      case "end":
        this.log.end(step.session, step.isLost);
        return this.model.end(step.session, step.isLost);
      case "time":
        this.model.now = this.log.now += step.ms;
        if (this.log.tick()) this.model.tick();
        return undefined;
      case "restore":
        this.log = this.log.restored(this.log.snapshot());
    }
  }

  #acquire({ names, session, mode, how, keeps, delay }: Step & { do: "acquire" }): void {
    const request = { session, xid: this.#next(names.length), names, mode, keeps, probes: how === "ifAvailable" };
    const { xid } = request;
    const base = { xid, mode, owner: "", how, keep: keeps, ageMs: 0, delayMs: delay };
    const input = names.length > 1 ? { names, ...base } : { name: names[0], ...base };
    const reply = this.log.apply(session, names.length > 1 ? "acquireAll" : "acquire", input) as AcquireReply &
      AcquireAllReply;
    this.#replied({ ...request, delayMs: delay }, reply);
  }

  #permit({ session, how }: Step & { do: "permit" }): void {
    const xid = this.#next(1);
    const input = { name: semaphore, xid, mode: "shared", owner: "", how, keep: false, ageMs: 0, permits: PERMITS };
    const request = { session, xid, names: [semaphore], mode: "shared" as const, keeps: false, delayMs: 0 };
    const reply = this.log.apply(session, "acquire", input) as AcquireReply & AcquireAllReply;
    this.#replied({ ...request, probes: how === "ifAvailable" }, reply);
  }

  /** What is decided at once is answered, not told. */
  #replied(request: Request, reply: AcquireReply | AcquireAllReply): void {
    const { session, xid, names } = request;
    this.model.add(request);
    // A request that it overtakes may be told that it waits.
    const isOther = (event: string): boolean => event.startsWith("waiting");
    const own = this.model.events.filter((event) => !isOther(event));
    const [event] = own;
    const status = event === undefined ? "queued" : event.startsWith("granted") ? "granted" : "unavailable";
    assert.is(reply.status, status);
    assert.is(own.length, event === undefined ? 0 : names.length);
    if (reply.status === "queued") assert.is(reply.isOpen, this.model.isOpen(request));
    this.model.events = this.model.events.filter(isOther);
    if (reply.status !== "granted") return;
    const blocks = "blocks" in reply ? reply.blocks : [reply];
    for (const [index, block] of blocks.entries()) {
      this.#granted(session, names[index]!, xid + index, block!.token, block!.keep);
    }
  }

  #steal({ session, name }: Step & { do: "steal" }): void {
    const xid = this.#next(1);
    const input = { name, xid, mode: "exclusive", owner: "", how: "steal", keep: false, ageMs: 0 };
    const reply = this.log.apply(session, "acquire", input) as AcquireReply;
    const request = {
      session,
      xid,
      names: [name],
      mode: "exclusive",
      keeps: false,
      probes: false,
      delayMs: 0,
    } as const;
    this.model.add({ ...request, robsAt: this.model.now + 1000 });
    const own = `granted ${session}#${xid}`;
    assert.is(reply.status, this.model.events.includes(own) ? "granted" : "queued");
    this.model.events = this.model.events.filter((event) => event !== own);
    if (reply.status === "granted") this.#granted(session, name, xid, reply.token, 0);
  }

  #settle(which: number): void {
    const kept = this.model.holds.filter(({ keeps }) => keeps);
    const one = kept[which % Math.max(1, kept.length)];
    if (one === undefined) return;
    const xid = this.#next(1);
    const uses = [{ xid, token: one.token! + 1n, mode: one.mode, ageMs: 0 }];
    const { name, token } = one;
    assert.is(this.log.apply(one.session, "settle", { name, xid: one.xid, token, uses }), true);
    const use = { ...one, xid, token: token! + 1n, keeps: false };
    this.model.holds = this.model.holds.map((other) => (other === one ? use : other));
    this.model.advance();
  }

  #inquire(which: number): void {
    const { waiting } = this.model;
    const one = waiting[which % Math.max(1, waiting.length)];
    if (one === undefined) return;
    const index = which % one.names.length;
    const isOpen = this.model.isOpen(one);
    assert.is(this.log.apply(one.session, "inquire", { name: one.names[index], xid: one.xid + index }), isOpen);
    one.inquires ||= isOpen;
  }

  #letGo(command: "release" | "cancel", which: number): void {
    const { holds, waiting } = this.model;
    const held = holds[which % Math.max(1, holds.length)];
    const asked = waiting[which % Math.max(1, waiting.length)];
    if (command === "release" && held !== undefined) {
      const { session, name, xid, token } = held;
      assert.is(this.log.apply(session, "release", { name, xid, token }), "held");
      this.model.holds = holds.filter((one) => one !== held);
    } else if (command === "cancel" && asked !== undefined) {
      const index = which % asked.names.length;
      const input = { name: asked.names[index], xid: asked.xid + index };
      assert.is(this.log.apply(asked.session, "cancel", input), "waiting");
      this.model.waiting = waiting.filter((one) => one !== asked);
    }
    this.model.advance();
  }

  #next(count: number): number {
    this.#xids += count;
    return this.#xids - count;
  }

  #granted(session: string, name: string, xid: number, token: bigint, keep: number): void {
    const hold = this.model.holds.find((one) => one.session === session && one.name === name && one.xid === xid);
    // A batch may keep less than it could; and the requests of a batch block no other.
    const isWaitedFor = this.model.waiting.some((one) => one.names.includes(name));
    const isPreempted =
      hold === undefined && this.model.holds.some((one) => one.name === name && one.mode === "exclusive");
    assert.ok(isPreempted || hold !== undefined, `${session}#${xid} holds ${name}`);
    assert.ok(!isPreempted || keep === 0, "it keeps nothing, for a steal was in line");
    if (hold !== undefined) this.#keeps(hold, isWaitedFor, token, keep);
    const before = this.#issued.get(name);
    assert.ok(before === undefined || token > before, `token ${token} of ${name} after ${before}`);
    this.#issued.set(name, token + BigInt(Math.max(1, keep)) - 1n);
  }

  #keeps(hold: Hold, isWaitedFor: boolean, token: bigint, keep: number): void {
    assert.ok(
      keep === 0 || hold.keeps || (hold.mayKeep && !isWaitedFor),
      "no client caches a lock that others wait for",
    );
    if (hold.keeps !== keep > 0)
      this.model.holds = this.model.holds.map((one) => (one === hold ? { ...one, keeps: keep > 0, token } : one));
    hold.token = token;
  }

  #compare(): void {
    const { requests } = this.log.ask("list", { name: "", index: 0 }) as ListPage;
    const real = requests
      .filter(({ availableInMs }) => availableInMs === undefined)
      .map(({ name, session, mode, token }) => `${name} ${session} ${mode} ${token === undefined ? "waits" : "holds"}`);
    const { holds, waiting, bars } = this.model;
    const expected = [
      ...holds.map(({ name, session, mode }) => `${name} ${session} ${mode} holds`),
      ...waiting
        .filter(({ probes, robsAt }) => !probes && robsAt === undefined)
        .flatMap(({ names, session, mode }) => names.map((name) => `${name} ${session} ${mode} waits`)),
    ];
    assert.equal(real.sort(), expected.sort());
    const barred = requests.filter(({ availableInMs }) => availableInMs !== undefined);
    assert.equal(barred.map(({ name }) => name).sort(), [...bars.keys()].sort());
    assert.is(this.log.deadline, this.model.deadline);
    const chunks = this.log.snapshot().map(String);
    assert.equal(this.log.restored(this.log.snapshot()).snapshot().map(String), chunks);
  }
}

/**
 * Rarely generated: the first request in one line has to wait because of what becomes known at another, where it is not
 * first.
 */
const declinedElsewhere: Step[] = [
  { do: "acquire", names: ["a", "b"], session: "1.1", mode: "shared", how: "wait", keeps: true, delay: 0 },
  { do: "acquire", names: ["b", "a"], session: "1.1", mode: "shared", how: "ifAvailable", keeps: false, delay: 0 },
  { do: "acquire", names: ["c", "a"], session: "1.3", mode: "exclusive", how: "ifAvailable", keeps: false, delay: 0 },
  { do: "settle", which: 0 },
];

/** The second `steal` request finds the first one behind a request that has to wait. */
const stealsInOrder: Step[] = [
  { do: "acquire", names: ["a"], session: "1.2", mode: "exclusive", how: "wait", keeps: true, delay: 0 },
  { do: "acquire", names: ["a"], session: "1.1", mode: "exclusive", how: "wait", keeps: false, delay: 0 },
  { do: "acquire", names: ["a"], session: "1.2", mode: "exclusive", how: "wait", keeps: false, delay: 0 },
  { do: "steal", session: "1.1", name: "a" },
  { do: "cancel", which: 0 },
  { do: "steal", session: "1.2", name: "a" },
];

test("groups, permits and lock delays match a model with one list of requests, oldest first", async () => {
  await fc.assert(
    fc.property(steps, (sequence) => {
      const run = new Run();
      for (const step of sequence) run.take(step);
    }),
    {
      numRuns: Number(process.env["VIEWSTAMP_MODEL_RUNS"] ?? sample(10, 60)),
      examples: [[declinedElsewhere], [stealsInOrder]],
    },
  );
});

test.run();
