// The lock machine against a plain model of it, under random commands.

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { AcquireReply, ListPage, TokenBlock } from "../../../../src/services/locks/machine/messages.ts";
import { fc } from "../../../harness/properties.ts";
import { sample } from "../../../harness/seeds.ts";
import { LockLog } from "../lock-log.ts";

const names = ["", "a", "\ud800"];
const sessions = ["1.1", "1.2", "1.3", "2.1"];

interface Request {
  readonly session: string;
  readonly xid: number;
  readonly mode: "exclusive" | "shared";
  /** Its client would keep the lock; of a holder: it does. */
  readonly keeps: boolean;
  readonly probes: boolean;
  /** Since when it has the lock. */
  readonly since?: number;
  /** It steals, at this moment at the latest. */
  readonly robsAt?: number;
  /** Of a holder that keeps the lock: it has been asked what it uses the lock for. */
  readonly asked?: boolean;
}

/** Which client is told what. */
type Event = `${"granted" | "declined" | "revoke" | "stolen"} ${string}`;

/** What the machine should hold, told as simply as possible. */
class Model {
  now = 0;
  readonly locks: Map<string, { holders: Request[]; queue: Request[]; declined: Request[] }> = new Map(
    names.map((name) => [name, { holders: [], queue: [], declined: [] }]),
  );

  acquire(name: string, request: Request, how: string): { status: string; events: Event[] } {
    const lock = this.locks.get(name)!;
    if (how === "steal") return this.#steal(name, { ...request, robsAt: this.now + 1000 });
    const isExcluded =
      lock.holders.some((one) => isUsedAgainst(one, request)) ||
      lock.queue.some((one) => !one.probes && conflict(one, request)) ||
      this.#isWaitedFor(name);
    if (how === "ifAvailable" && isExcluded) return { status: "unavailable", events: [] };
    const isFirst = lock.queue.length === 0;
    lock.queue.splice(this.#placeOf(lock, request), 0, request);
    const [event, ...events] = this.advance(name);
    assert.equal(events, []);
    if (event === `granted ${idOf(request)}`) return { status: "granted", events };
    if (request.probes) return { status: "queued", events: this.#ask(name) };
    return { status: "queued", events: isFirst ? this.#kept(name).map((one): Event => `revoke ${idOf(one)}`) : [] };
  }

  /** Clients take turns: a client that has asked for less goes before what others have asked for beyond that. */
  #placeOf({ holders, queue }: { holders: Request[]; queue: Request[] }, request: Request): number {
    // A request that only asks whether others use the lock would have it already, had no client cached it.
    const first = queue.find(({ probes }) => !probes);
    const isOpen = (one: Request, index: number): boolean =>
      one === first || queue.slice(0, index + 1).every(({ probes, mode }) => probes || mode === "shared");
    const isDecided = queue[0] !== undefined && holders.some((one) => isUsedAgainst(one, queue[0]!));
    const open = isDecided ? 0 : queue.findLastIndex(isOpen) + 1;
    const alone = holders.filter(({ mode }) => mode === "exclusive");
    const counted = queue.filter(({ probes, mode }, index) => index >= open || (!probes && mode === "exclusive"));
    counted.push(request);
    const turnOf = (one: Request): number => {
      const before = [...alone.filter(({ xid }) => xid < one.xid), ...counted.slice(0, counted.indexOf(one))];
      return before.filter(({ session }) => session === one.session).length;
    };
    const own = turnOf(request);
    const isInTheWay = (one: Request): boolean =>
      one.probes || one.robsAt !== undefined || one.session === request.session;
    if (request.probes || own >= 64) return queue.length;
    const from = Math.max(open, queue.findLastIndex(isInTheWay) + 1);
    const place = queue.findIndex((one, index) => index >= from && turnOf(one) > own);
    return place === -1 ? queue.length : place;
  }

  #steal(name: string, steal: Request): { status: string; events: Event[] } {
    const lock = this.locks.get(name)!;
    if (this.#isKnown(name, steal) && !lock.queue.some(({ robsAt }) => robsAt !== undefined)) {
      const events = this.#preempt(name, steal).filter((event) => event.startsWith("stolen"));
      return { status: "granted", events: [...events, ...this.advance(name)] };
    }
    const place = this.#isWaitedFor(name) ? lock.queue.findIndex(({ robsAt }) => robsAt === undefined) : -1;
    lock.queue.splice(place === -1 ? lock.queue.length : place, 0, steal);
    return { status: "queued", events: this.#ask(name) };
  }

  /** A steal by token ends the named grants and no other. A caching client is asked first. */
  endGrants(name: string, isNamed: (one: Request) => boolean, mayAsk: boolean): [Request[] | "asked", Event[]] {
    const lock = this.locks.get(name)!;
    if (mayAsk && this.#kept(name).length > 0) return ["asked", this.#ask(name)];
    const ended = lock.holders.filter(isNamed);
    lock.holders = lock.holders.filter((one) => !isNamed(one));
    return [
      ended,
      ended.length === 0 ? [] : [...ended.map((one): Event => `stolen ${idOf(one)}`), ...this.advance(name)],
    ];
  }

  /** Each is asked once. */
  #ask(name: string): Event[] {
    const lock = this.locks.get(name)!;
    const unasked = this.#kept(name).filter(({ asked }) => asked !== true);
    lock.holders = lock.holders.map((one) => ({ ...one, asked: true }));
    return unasked.map((one): Event => `revoke ${idOf(one)}`);
  }

  /** Whether the first in line has to wait, whatever the clients that cache the lock use it for. */
  #isWaitedFor(name: string): boolean {
    const { holders, queue } = this.locks.get(name)!;
    const [head] = queue;
    return head !== undefined && holders.some((one) => isUsedAgainst(one, head));
  }

  #preempt(name: string, steal: Request): Event[] {
    const lock = this.locks.get(name)!;
    const preempted = lock.holders.map((one): Event => `stolen ${idOf(one)}`);
    lock.queue = lock.queue.filter((one) => one !== steal);
    lock.holders = [{ ...steal, since: this.now, keeps: steal.keeps && lock.queue.length === 0 }];
    return [...preempted, `granted ${idOf(steal)}`];
  }

  get deadline(): number | undefined {
    const times = names.flatMap((name) => this.locks.get(name)!.queue.flatMap(({ robsAt }) => robsAt ?? []));
    return times.length === 0 ? undefined : Math.min(...times);
  }

  /** Grants what it can, and ends `ifAvailable` requests; says what it did. */
  advance(name: string): Event[] {
    const lock = this.locks.get(name)!;
    const events: Event[] = [];
    for (let head = lock.queue[0]; head !== undefined; head = lock.queue[0]) {
      const isProbing = this.#isWaitedFor(name) && lock.queue.some(({ probes }) => probes);
      if (!lock.holders.some((one) => one.keeps || conflict(one, head))) {
        const end = head.mode === "exclusive" ? 1 : lock.queue.findIndex(({ mode }) => mode === "exclusive");
        const group = lock.queue.splice(0, end === -1 ? lock.queue.length : end);
        const isAlone = lock.holders.length === 0 && group.length === 1 && lock.queue.length === 0;
        for (const one of group) lock.holders.push({ ...one, since: this.now, keeps: one.keeps && isAlone });
        events.push(...group.map((one): Event => `granted ${idOf(one)}`));
      } else if (isProbing) {
        // Only if the first one waits: a request behind one that does not wait may share the lock with its users.
        const gone = head.probes ? [head] : lock.queue.filter(({ probes }) => probes);
        lock.queue = lock.queue.filter((one) => !gone.includes(one));
        lock.declined.push(...gone);
        events.push(...gone.map((one): Event => `declined ${idOf(one)}`));
      } else {
        const steal = lock.queue.find(({ robsAt }) => robsAt !== undefined);
        if (steal === undefined || (!this.#isKnown(name, steal) && steal.robsAt! > this.now)) break;
        events.push(...this.#preempt(name, steal));
      }
    }
    return events;
  }

  remove(name: string, isIt: (one: Request) => boolean, isOther = isIt): Event[] {
    const lock = this.locks.get(name)!;
    lock.holders = lock.holders.filter((one) => !isIt(one));
    lock.queue = lock.queue.filter((one) => !isOther(one));
    lock.declined = lock.declined.filter((one) => !isOther(one));
    return this.advance(name);
  }

  settle(name: string, kept: Request, uses: readonly Request[]): Event[] {
    const lock = this.locks.get(name)!;
    lock.holders = lock.holders.flatMap((one) => (idOf(one) === idOf(kept) ? uses : [one]));
    return this.advance(name);
  }

  /** What is outstanding for the session, but for grants. */
  outstanding(session: string): string[] {
    return names.flatMap((name) => {
      const { queue, declined } = this.locks.get(name)!;
      const revoked = this.#kept(name).filter(({ asked }) => asked === true || queue.length > 0);
      const events = [
        ...revoked.map((one) => `revoke ${idOf(one)}`),
        ...declined.map((one) => `declined ${idOf(one)}`),
      ];
      return events.filter((event) => event.includes(` ${session}#`));
    });
  }

  /**
   * Every other client that may have the lock unused is asked before a steal. So is the stealing client, if the next
   * request might share the lock.
   */
  #isKnown(name: string, steal: Request): boolean {
    const isOwn = (one: Request, other: Request): boolean => one.session === steal.session && conflict(one, other);
    const kept = this.#kept(name);
    const next = this.locks.get(name)!.queue.find((one) => !one.probes || !kept.some((own) => isOwn(own, one)));
    return kept.every((own) => isOwn(own, next ?? steal));
  }

  #kept(name: string): Request[] {
    return this.locks.get(name)!.holders.filter(({ keeps }) => keeps);
  }

  list(): string[] {
    return names.flatMap((name) => {
      const { holders, queue } = this.locks.get(name)!;
      return [
        ...holders.map((one) => text(name, one, "holds")),
        ...queue.filter(({ probes, robsAt }) => !probes && robsAt === undefined).map((one) => text(name, one, "waits")),
      ];
    });
  }
}

function conflict(one: Request, other: Request): boolean {
  return one.mode === "exclusive" || other.mode === "exclusive";
}

/** What its own client has of the lock was on its way to it when it asked, and is in use. */
function isUsedAgainst(holder: Request, request: Request): boolean {
  return conflict(holder, request) && (!holder.keeps || holder.session === request.session);
}

function text(name: string, { session, xid, mode }: Request, does: string): string {
  return `${JSON.stringify(name)} ${session}#${xid} ${mode} ${does}`;
}

type Step =
  | { readonly do: "acquire"; name: string; session: string; mode: "exclusive" | "shared"; how: string; keeps: boolean }
  | { readonly do: "release" | "cancel"; which: number }
  | { readonly do: "settle"; which: number; uses: number }
  | { readonly do: "endGrants"; which: number[]; isLast: boolean }
  | { readonly do: "end"; session: string }
  | { readonly do: "time"; ms: number }
  | { readonly do: "restore" };

const steps = fc.array(
  fc.oneof(
    {
      weight: 6,
      arbitrary: fc.record({
        do: fc.constant("acquire" as const),
        name: fc.constantFrom(...names),
        session: fc.constantFrom(...sessions),
        mode: fc.constantFrom("exclusive" as const, "shared" as const),
        how: fc.constantFrom("wait", "wait", "wait", "ifAvailable", "ifAvailable", "steal"),
        keeps: fc.boolean(),
      }),
    },
    {
      weight: 4,
      arbitrary: fc.record({ do: fc.constantFrom("release" as const, "cancel" as const), which: fc.nat(50) }),
    },
    {
      weight: 3,
      arbitrary: fc.record({
        do: fc.constant("settle" as const),
        which: fc.nat(50),
        uses: fc.integer({ min: 1, max: 3 }),
      }),
    },
    {
      weight: 2,
      arbitrary: fc.record({
        do: fc.constant("endGrants" as const),
        which: fc.array(fc.nat(50), { minLength: 1, maxLength: 4 }),
        isLast: fc.boolean(),
      }),
    },
    { weight: 1, arbitrary: fc.record({ do: fc.constant("end" as const), session: fc.constantFrom(...sessions) }) },
    { weight: 2, arbitrary: fc.record({ do: fc.constant("time" as const), ms: fc.constantFrom(400, 1000) }) },
    { weight: 1, arbitrary: fc.record({ do: fc.constant("restore" as const) }) },
  ),
  { maxLength: 60, size: "max" },
);

/** Rarely generated: one client waits for a lock that another keeps unused, and steals it before that is known. */
const preemptedFromItsOwn: Step[] = [
  { do: "acquire", name: "a", session: "1.1", mode: "exclusive", how: "wait", keeps: true },
  { do: "acquire", name: "a", session: "1.2", mode: "shared", how: "wait", keeps: false },
  { do: "acquire", name: "a", session: "1.2", mode: "exclusive", how: "steal", keeps: false },
  { do: "release", which: 0 },
];

/** A client uses what it has, even if others wait for it. */
const preemptsItself: Step[] = [
  { do: "acquire", name: "a", session: "1.1", mode: "exclusive", how: "wait", keeps: true },
  { do: "acquire", name: "a", session: "1.2", mode: "exclusive", how: "wait", keeps: false },
  { do: "acquire", name: "a", session: "1.1", mode: "exclusive", how: "steal", keeps: false },
];

/** Runs steps on the machine and the model, and compares after each. */
class Run {
  log: LockLog;
  readonly model = new Model();
  /** Every request ever made, with its token once known. */
  readonly made: { name: string; request: Request; token: bigint | undefined }[] = [];
  readonly #tokens: Map<string, bigint[]> = new Map(names.map((name) => [name, []]));

  constructor(level: number) {
    this.log = new LockLog(level);
  }

  take(step: Step): void {
    const expected = this.#expect(step);
    const { told } = this.log;
    assert.equal(told.map(({ session, notice }) => `${notice.type} ${session}#${notice.xid}`).sort(), expected.sort());
    for (const { session, notice } of told) {
      if (notice.type === "granted") this.#granted(session, notice.name, notice.xid, notice);
    }
    this.#compare();
  }

  /** Takes the step on both sides; gives what must be told. */
  #expect(step: Step): string[] {
    switch (step.do) {
      case "acquire":
        return this.#acquire(step);
      case "release":
      case "cancel":
        return this.#letGo(step.do, step.which);
      case "settle":
        return this.#settle(step.which, step.uses);
      case "endGrants":
        return this.#endGrants(step);
      case "end": {
        this.log.end(step.session);
        return names.flatMap((name) => this.model.remove(name, (one) => one.session === step.session));
      }
      case "time":
        this.log.told = [];
        this.model.now = this.log.now += step.ms;
        this.log.tick();
        return names.flatMap((name) => this.model.advance(name));
      case "restore":
        this.log.told = [];
        this.log = this.log.restored(this.log.snapshot());
        return [];
    }
  }

  #acquire({ name, session, mode, how: given, keeps }: Step & { do: "acquire" }): string[] {
    const how = mode === "shared" && given === "steal" ? "wait" : given;
    const request: Request = { session, xid: this.made.length + 1, mode, keeps, probes: how === "ifAvailable" };
    const input = { name, xid: request.xid, mode, owner: "", how, keep: keeps, ageMs: 0 };
    const reply = this.log.apply(session, "acquire", input) as AcquireReply;
    const { status, events } = this.model.acquire(name, request, how);
    assert.is(reply.status, status);
    this.made.push({ name, request, token: undefined });
    if (reply.status === "granted") this.#granted(session, name, request.xid, reply);
    return events;
  }

  #letGo(command: "release" | "cancel", which: number): string[] {
    const one = this.made[which % Math.max(1, this.made.length)];
    this.log.told = [];
    if (one === undefined) return [];
    const { name, request, token } = one;
    const isIt = (other: Request): boolean => idOf(other) === idOf(request);
    const tokenNamed = token ?? 12_345n;
    const input = command === "release" ? { name, xid: request.xid, token: tokenNamed } : { name, xid: request.xid };
    this.log.apply(request.session, command, input);
    const isNothing = command === "release" && token === undefined;
    return isNothing ? [] : this.model.remove(name, isIt, command === "release" ? () => false : isIt);
  }

  /** Names grants that last, grants that have ended, and grants of other locks. */
  #endGrants({ which, isLast }: Step & { do: "endGrants" }): string[] {
    const granted = this.made.filter(({ token }) => token !== undefined).reverse();
    const named = which.flatMap((at) => granted[at % granted.length] ?? []);
    const input = { name: named[0]?.name ?? "a", tokens: named.map(({ token }) => token!), isLast };
    const send = () => this.log.apply("3.1", "endGrants", input);
    if (this.log.level < 6) {
      assert.throws(send, /^version 2 of machine "locks" has no command "endGrants"$/);
      return [];
    }
    const tokenOf = ({ xid }: Request): bigint => this.made[xid - 1]!.token!;
    const { holders } = this.model.locks.get(input.name)!;
    const mayAsk = !isLast && holders.some((one) => input.tokens.some((token) => token >= tokenOf(one)));
    const [ended, events] = this.model.endGrants(input.name, (one) => input.tokens.includes(tokenOf(one)), mayAsk);
    assert.equal(send(), ended === "asked" ? ended : ended.map(tokenOf));
    return events;
  }

  /** Only of what is kept, and with uses that can be. */
  #settle(which: number, count: number): string[] {
    this.log.told = [];
    const kept = names.flatMap((name) =>
      this.model.locks
        .get(name)!
        .holders.filter(({ keeps }) => keeps)
        .map((one) => ({ name, one })),
    );
    const found = kept[which % Math.max(1, kept.length)];
    if (found === undefined) return [];
    const { name, one } = found;
    const { token } = this.made[one.xid - 1]!;
    const mode = count === 1 ? one.mode : "shared";
    const uses = Array.from({ length: count }, (_, n) => {
      const request: Request = { session: one.session, xid: this.made.length + 1, mode, keeps: false, probes: false };
      this.made.push({ name, request, token: token! + BigInt(n + 1) });
      return request;
    });
    const ageMs = this.model.now - one.since!;
    const said = uses.map(({ xid }) => ({ xid, token: this.made[xid - 1]!.token, mode, ageMs }));
    assert.is(this.log.apply(one.session, "settle", { name, xid: one.xid, token, uses: said }), true);
    return this.model.settle(
      name,
      one,
      uses.map((use) => ({ ...use, since: one.since! })),
    );
  }

  #granted(session: string, name: string, xid: number, { token, keep }: TokenBlock): void {
    const one = this.made[xid - 1]!;
    assert.is(one.request.session, session);
    const held = this.model.locks.get(name)!.holders.find((other) => idOf(other) === idOf(one.request));
    // A holder that is preempted in the step in which it was granted has kept nothing.
    assert.is(keep > 0, held?.keeps ?? false);
    one.token = token;
    const tokens = this.#tokens.get(name)!;
    for (const earlier of tokens) assert.ok(token >= earlier, `token ${token} after ${earlier}`);
    tokens.push(token + BigInt(Math.max(1, keep)));
  }

  #compare(): void {
    const { requests } = this.log.ask("list", { name: "", index: 0 }) as ListPage;
    const listed = requests.map(({ name, session, mode, token }) => {
      const xid = this.made.findIndex((one) => token !== undefined && one.token === token && one.name === name) + 1;
      return { name, session, mode, does: token === undefined ? "waits" : "holds", xid };
    });
    const real = listed.map(({ name, session, mode, does }) => `${JSON.stringify(name)} ${session} ${mode} ${does}`);
    assert.equal(
      real,
      this.model.list().map((line) => line.replace(/#\d+/, "")),
    );
    for (const { does, xid } of listed) assert.is(xid > 0, does === "holds");
    this.#checkOutstanding();
    assert.is(this.log.deadline, this.model.deadline);
    const chunks = this.log.snapshot().map(String);
    assert.equal(this.log.restored(this.log.snapshot()).snapshot().map(String), chunks);
  }

  /** Every grant that a waiter got is told for as long as it lasts, and what its client is to do until it is done. */
  #checkOutstanding(): void {
    for (const session of sessions) {
      const notices = this.log.outstanding(session);
      for (const notice of notices) {
        if (notice.type === "declined" || notice.type === "waiting") continue;
        const { type, name, xid, token } = notice;
        const isHeld = this.model.locks.get(name)!.holders.some((one) => one.session === session && one.xid === xid);
        assert.is(isHeld, type !== "stolen");
        assert.is(this.made[xid - 1]!.token, token);
      }
      const others = notices.filter(({ type }) => type !== "granted" && type !== "stolen");
      assert.equal(
        others.map(({ type, xid }) => `${type} ${session}#${xid}`).sort(),
        this.model.outstanding(session).sort(),
      );
    }
  }
}

function idOf({ session, xid }: Request): string {
  return `${session}#${xid}`;
}

for (const level of [0, 5, 6])
  test(`any sequence of commands matches a simple model of the locks, at feature level ${level}`, async () => {
    await fc.assert(
      fc.property(steps, (sequence) => {
        const run = new Run(level);
        for (const step of sequence) run.take(step);
      }),
      {
        numRuns: Number(process.env["VIEWSTAMP_MODEL_RUNS"] ?? sample(6, 50)),
        examples: [[preemptedFromItsOwn], [preemptsItself]],
      },
    );
  });

test.run();
