/**
 * Lock clients in one process, with the real machine behind them: a clock that is moved by hand, replies and notices
 * that come late, twice and in any order, sessions that end on demand.
 * @module
 */
import type { ClientCore, CommandOptions, LiveSession, SessionChange } from "../../../src/kernel/client/contract.ts";
import { encodeCall, encodeReply } from "../../../src/kernel/protocol/calls.ts";
import type { Environment, Timer } from "../../../src/kernel/protocol/environment.ts";
import { type ErrorCode, ViewstampError } from "../../../src/kernel/protocol/errors.ts";
import type { SessionId } from "../../../src/kernel/protocol/session.ts";
import { LockClient } from "../../../src/services/locks/client/client.ts";
import type { LockClientOptions } from "../../../src/services/locks/client/options.ts";
import { VirtualClock } from "../../harness/virtual-clock.ts";
import { LockLog } from "./lock-log.ts";

/** How late things are, in milliseconds: generated anew for each. */
export interface Delays {
  readonly request: number;
  readonly reply: number;
  readonly notice: number;
}

/** Caches every lock from its first use and for a long time, so that short tests exercise the cache. */
export function eager(cache: LockClientOptions["cache"]): LockClientOptions["cache"] {
  return cache && { minReuses: 0, idleMs: 10_000, ...cache };
}

export class FakeLockService {
  readonly clock: VirtualClock;
  log: LockLog = new LockLog();
  readonly cores: FakeCore[] = [];
  delays: Delays = { request: 0, reply: 0, notice: 0 };
  /** The chance that a notice comes twice. */
  repeats = 0;
  readonly cache: LockClientOptions["cache"];
  /** A cached lock has no more tokens than this. */
  tokens: number = Number.POSITIVE_INFINITY;
  /** A longer command is refused, and a longer reply to a query. */
  maxBodyBytes: number = 256 * 1024;
  #sessions: Record<string, number> = {};
  #primaries = 0;
  #ticking: Timer | undefined;

  /** `cache`: of its clients. */
  constructor({ seed = 1, cache = false }: { seed?: number; cache?: LockClientOptions["cache"] } = {}) {
    this.clock = new VirtualClock({ start: 1000, seed });
    this.cache = eager(cache);
  }

  client(owner = "", family = "1"): { locks: LockClient; core: FakeCore } {
    const core = new FakeCore(this, family);
    this.cores.push(core);
    return { core, locks: new LockClient(core, { owner, ...(this.cache !== undefined && { cache: this.cache }) }) };
  }

  /** Sessions are numbered by family, so that observers change no numbers. */
  newSession(family: string): SessionId {
    const number = (this.#sessions[family] ?? 0) + 1;
    this.#sessions[family] = number;
    return `${family}.${number}`;
  }

  /** Somewhere between at once and `most`. */
  later(most: number, callback: () => void): void {
    this.clock.setTimer(most === 0 ? 0 : this.clock.random() * most, callback);
  }

  /** Executes on the replicas, and delivers what they tell. */
  execute<T>(entry: (log: LockLog) => T): T {
    this.log.now = this.clock.now();
    this.log.told = [];
    try {
      return entry(this.log);
    } finally {
      for (const { session, notice } of this.log.told) this.deliver(session, notice);
      this.#tickInTime();
    }
  }

  /** As the primary does: when the machine's deadline has come. */
  #tickInTime(): void {
    this.#ticking?.cancel();
    this.#ticking = undefined;
    const { deadline } = this.log;
    if (deadline === undefined) return;
    this.#ticking = this.clock.at(deadline, () => this.execute((log) => log.tick()));
  }

  /** What the machine says, with fewer tokens in it. */
  sparing(said: unknown): unknown {
    const { keep } = (said ?? {}) as { keep?: number };
    return keep === undefined || keep <= this.tokens ? said : { ...(said as object), keep: this.tokens };
  }

  /** The primary dies with all notices that are on their way; another one tells again what is outstanding. */
  failOver(): void {
    this.#primaries++;
    this.log = this.log.restored(this.log.snapshot());
    for (const core of this.cores) core.tellAgain();
  }

  deliver(session: SessionId, given: unknown): void {
    const notice = this.sparing(given);
    const times = this.clock.random() < this.repeats ? 2 : 1;
    const primary = this.#primaries;
    for (let n = 0; n < times; n++) {
      this.later(this.delays.notice, () => {
        if (primary !== this.#primaries) return;
        for (const core of this.cores) core.noticed(session, notice);
      });
    }
  }
}

interface Pending {
  readonly session: SessionId;
  readonly reject: (error: unknown) => void;
}

/** A client's core without a network. */
export class FakeCore implements ClientCore {
  readonly environment: Environment;
  /** Commands as they were executed. */
  readonly done: string[] = [];
  /** The next commands fail so, each with one of these. */
  readonly failures: { code: ErrorCode; isExecuted: boolean; data?: { readonly url: string } }[] = [];
  /** Opening a session fails so, one after the other. */
  readonly openFailures: ErrorCode[] = [];
  readonly ttlMs = 10_000;
  /** Reading the session checks its time, as in the real core, so a read can end it. */
  checksItself = false;
  /** The session ends when it is asked for so many times more: time passes within a turn, too. */
  looksLeft: number = Number.POSITIVE_INFINITY;
  /** No answers or notices get through. */
  isCutOff = false;
  /** What it says is wrong with the cluster. */
  trouble: ViewstampError | undefined;
  readonly #world: FakeLockService;
  readonly #family: string;
  readonly #notices: Set<(notice: unknown, session: SessionId) => void> = new Set();
  readonly #sessions: Set<(change: SessionChange) => void> = new Set();
  readonly #pending: Set<Pending> = new Set();
  #live: { id: SessionId; ttlMs: number; trustedUntil: number; driftPercent: number; maxBodyBytes: number } | undefined;
  #opening: Promise<LiveSession> | undefined;
  /** The session that `expire` has ended at the cluster. */
  #expired: SessionId | undefined;
  /** The session that `looksLeft` has run out for. */
  #runOut: SessionId | undefined;
  #isClosed = false;
  #isDead = false;
  /** Commands are executed in the order they were made, so none before this. */
  #executedAt = 0;

  constructor(world: FakeLockService, family: string, environment: Environment = world.clock) {
    this.#world = world;
    this.#family = family;
    this.environment = environment;
  }

  get session(): LiveSession | undefined {
    if (this.peekSession() === undefined) this.lose("no keep-alive was confirmed in time", "SessionExpired", true);
    return this.#live;
  }

  peekSession(): LiveSession | undefined {
    const isOver = this.#live !== undefined && this.environment.now() >= this.#live.trustedUntil;
    if (--this.looksLeft === 0) this.#runOut = this.#live?.id;
    return this.#live?.id === this.#runOut || (this.checksItself && isOver) ? undefined : this.#live;
  }

  unanswered(): ViewstampError {
    return new ViewstampError("NoQuorum", "the cluster has not answered");
  }

  get handlers(): number {
    return this.#notices.size + this.#sessions.size;
  }

  openSession(): Promise<LiveSession> {
    if (this.#isDead) return new Promise(() => {});
    if (this.#isClosed) return Promise.reject(new ViewstampError("Closed", "closed"));
    if (this.#live !== undefined) return Promise.resolve(this.#live);
    this.#opening ??= this.#open();
    return this.#opening;
  }

  execute(machine: string, command: string, input: unknown, options: CommandOptions = {}): Promise<unknown> {
    if (machine !== "locks") throw new Error("no such machine");
    // The call, too, looks at the clock.
    const session = this.session?.id;
    if (options.session !== undefined && options.session !== session)
      return Promise.reject(new ViewstampError("SessionExpired", "its time was up"));
    if (session === undefined) throw new Error("a command without a session");
    if (encodeCall(machine, command, input).length > this.#world.maxBodyBytes)
      return Promise.reject(new ViewstampError("InvalidInput", `${command} is too large`));
    return new Promise((resolve, reject) => {
      if (this.#isDead) return;
      const pending: Pending = { session, reject };
      this.#pending.add(pending);
      const failure = this.failures.shift();
      const at = Math.max(this.#executedAt, this.#world.clock.now() + this.#late("request"));
      this.#executedAt = at;
      this.#world.clock.setTimer(at - this.#world.clock.now(), () => {
        if (!this.#pending.has(pending) || session === this.#expired) return;
        const settle = failure?.isExecuted === false ? () => {} : this.#run(session, command, input, resolve, reject);
        const { data = {} } = failure ?? {};
        const fail = (): void => reject(new ViewstampError(failure!.code, "planted", { outcomeUnknown: true, data }));
        this.#world.later(this.#world.delays.reply, () => {
          if (this.#pending.delete(pending)) (failure === undefined ? settle : fail)();
        });
      });
    });
  }

  ask(machine: string, query: string, input: unknown): Promise<unknown> {
    if (machine !== "locks") throw new Error("no such machine");
    this.#world.log.now = this.#world.clock.now();
    const value = this.#world.log.ask(query, input);
    if (encodeReply({ type: "ok", value }).length > this.#world.maxBodyBytes)
      return Promise.reject(new ViewstampError("MachineFailed", "the reply is too large"));
    return Promise.resolve(value);
  }

  /** It stands for nodes that have too many subscriptions. */
  pull(): Promise<never> {
    return Promise.reject(new ViewstampError("QuotaExceeded", "too many subscriptions"));
  }

  onNotice(_machine: string, handler: (notice: unknown, session: SessionId) => void): () => void {
    this.#notices.add(handler);
    return () => this.#notices.delete(handler);
  }

  onSession(handler: (change: SessionChange) => void): () => void {
    this.#sessions.add(handler);
    return () => this.#sessions.delete(handler);
  }

  close(): Promise<void> {
    this.#isClosed = true;
    this.lose("closed", "Closed");
    return Promise.resolve();
  }

  noticed(session: SessionId, notice: unknown): void {
    if (this.#live?.id !== session || this.isCutOff) return;
    for (const handler of this.#notices) handler(notice, session);
  }

  /** Its process is killed: nothing it does has an effect, and its session runs out. */
  die(): void {
    const live = this.#live;
    this.#isDead = true;
    this.isCutOff = true;
    this.#pending.clear();
    if (live !== undefined)
      this.#world.clock.setTimer(this.ttlMs, () => this.#world.execute((log) => log.end(live.id, true)));
  }

  /** What a new primary does: everything outstanding is told again. */
  tellAgain(): void {
    const session = this.#live?.id;
    if (session === undefined) return;
    for (const notice of this.#world.log.outstanding(session)) this.#world.deliver(session, notice);
  }

  /** The client finds that its session is over; the cluster ends it a little later. */
  lose(reason: string, code: ErrorCode = "SessionExpired", isSilent = false): void {
    const live = this.#live;
    if (live === undefined) return;
    this.#live = undefined;
    for (const handler of this.#sessions) handler({ type: "lost", id: live.id, reason });
    for (const { reject } of this.#pending) reject(new ViewstampError(code, reason, { outcomeUnknown: true }));
    this.#pending.clear();
    this.#world.later(this.#world.delays.request, () => this.#world.execute((log) => log.end(live.id, isSilent)));
  }

  /** The cluster ends the session now, as during a pause of the client, which is not told. Returns the session. */
  expire(): SessionId | undefined {
    const id = this.#live?.id;
    if (id === undefined) return undefined;
    this.#expired = id;
    this.trustUntil(this.#world.clock.now());
    this.#world.execute((log) => log.end(id, true));
    return id;
  }

  /** The session is not confirmed beyond this moment. */
  trustUntil(moment: number): void {
    if (this.#live !== undefined) this.#live.trustedUntil = moment;
  }

  #late(kind: keyof Delays): number {
    return this.#world.delays[kind] * this.#world.clock.random();
  }

  #open(): Promise<LiveSession> {
    return new Promise((resolve, reject) => {
      this.#world.later(this.#world.delays.reply, () => {
        this.#opening = undefined;
        const failure = this.openFailures.shift();
        if (failure !== undefined || this.#isClosed) return reject(new ViewstampError(failure ?? "Closed", "planted"));
        this.#live = {
          id: this.#world.newSession(this.#family),
          ttlMs: this.ttlMs,
          trustedUntil: Number.POSITIVE_INFINITY,
          driftPercent: 1,
          maxBodyBytes: this.#world.maxBodyBytes,
        };
        for (const handler of this.#sessions) handler({ type: "opened", session: this.#live });
        resolve(this.#live);
      });
    });
  }

  /** Executes now; gives what delivers the reply. */
  #run(
    session: SessionId,
    command: string,
    input: unknown,
    resolve: (reply: unknown) => void,
    reject: (error: unknown) => void,
  ): () => void {
    this.done.push(`${command} ${(input as { name?: string }).name ?? ""}`);
    try {
      const reply = this.#world.sparing(this.#world.execute((log) => log.apply(session, command, input)));
      return () => resolve(reply);
    } catch (error) {
      return () => reject(error);
    }
  }
}
