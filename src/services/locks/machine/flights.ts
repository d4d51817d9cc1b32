/**
 * The state of `singleFlight` (docs/internals/lock-protocol.md). A flight is one computation of a key's result, however
 * many attempts it takes. Until it has a result, exactly one of its callers is running and the others wait.
 *
 * The notice that a flight has ended never carries the result, because a step's output would then grow with the number
 * of callers times the result's size.
 * @module
 */
import type { CommandContext, StepContext } from "../../../kernel/machine/definitions/definition.ts";
import { MachineError } from "../../../kernel/protocol/errors.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import { VersionedMap } from "../../../kernel/util/versioned-map.ts";
import type {
  FlightFinish,
  FlightJoin,
  FlightLeave,
  FlightLookup,
  FlightNotice,
  FlightStatus,
} from "./flight-messages.ts";
import { MAX_REQUESTS_PER_SESSION } from "./messages.ts";

/** A flight, as snapshots store it. */
export interface Flight {
  /** The key. */
  readonly name: string;
  /** The seqno of the entry that began the flight. */
  readonly id: number;
  /** Set once. It outlives `until` while a caller has yet to read it. */
  readonly result?: { readonly value: Uint8Array; readonly until: number } | undefined;
}

/** A caller that has joined a flight and not left, as snapshots store it. */
export interface FlightCaller extends FlightJoin {
  /** The caller's session. */
  readonly session: SessionId;
  /** The id of its flight. A caller that has failed no longer keeps that flight alive. */
  readonly flight: number;
  /** The seqno of the entry with which it joined, which determines its queue position. */
  readonly place: number;
  /** Its state. */
  readonly state: FlightStatus;
  /** Whether its state was sent as a notification, rather than in the reply to its join. */
  readonly isNotified: boolean;
}

/** The limit on flights, running or with a result. */
export const MAX_FLIGHTS = 100_000;
/** Bounds the step that ends a run, which visits every caller. */
export const MAX_CALLERS_PER_FLIGHT = 4096;
const EXPIRED_PER_TICK = 256;
/** As for locks, a token is the entry's seqno times 2^24. An entry starts at most one run of a key. */
const TOKEN_SHIFT = 24n;

type Pair = readonly [string | number, number];

/** The flights and their callers. */
export class FlightTable {
  /** By key and negated id, so that a key's newest flight comes first. */
  readonly #flights: VersionedMap<Pair, Flight> = new VersionedMap<Pair, Flight>(byPair);
  /** By session and request number. */
  readonly #callers: VersionedMap<Pair, FlightCaller> = new VersionedMap<Pair, FlightCaller>(byPair);
  /**
   * Derived: the callers that have not failed, by flight and queue position. The first of an unfinished flight is
   * running.
   */
  readonly #queues: VersionedMap<Pair, FlightCaller> = new VersionedMap<Pair, FlightCaller>(byPair);
  /** Derived: the sizes of the queues by flight id, and the number of callers by session. */
  readonly #counts: Map<number | SessionId, number> = new Map();
  /** Derived: the finished flights without callers, by expiry and id. */
  readonly #due: VersionedMap<Pair, Flight> = new VersionedMap<Pair, Flight>(byPair);

  /** The number of flights, running or with a result. */
  get size(): number {
    return this.#flights.size;
  }

  /** The number of callers that have not left. */
  get callers(): number {
    return this.#callers.size;
  }

  /** When the next result can be deleted. */
  get deadline(): number | undefined {
    if (this.#due.size === 0) return undefined;
    for (const [, { result }] of this.#due.entries()) return result?.until;
    return undefined;
  }

  /**
   * Adds a caller to the key's flight, or begins a flight. Repeating it returns the caller's state.
   * @throws {MachineError} `TooManyFlights`
   */
  join({ name, xid, retry }: FlightJoin, ctx: CommandContext, now: number = ctx.now): FlightStatus {
    const { session, viewstamp } = ctx;
    const known = this.#callers.get([session, xid]);
    if (known !== undefined && known.name !== name) throw new MachineError("NumberInUse", { xid });
    if (known !== undefined) return known.state;
    const current = this.#current(name, now);
    checkLimit("session", this.#counts.get(session), MAX_REQUESTS_PER_SESSION);
    if (current === undefined) checkLimit("cluster", this.size, MAX_FLIGHTS);
    else checkLimit("key", this.#counts.get(current.id), MAX_CALLERS_PER_FLIGHT);
    const flight = current ?? { name, id: viewstamp.seqno };
    if (current === undefined) this.putFlight(flight);
    const joined: FlightStatus = flight.result ? { status: "done", flight: flight.id } : { status: "waiting" };
    const state = current === undefined ? running(ctx) : joined;
    this.putCaller({ name, xid, retry, session, flight: flight.id, place: viewstamp.seqno, state, isNotified: false });
    return state;
  }

  /** Stores the result if the caller is the runner, and returns whether its flight has a result. */
  finish({ name, xid, value, ttlMs }: FlightFinish, ctx: CommandContext, now: number = ctx.now): boolean {
    const runner = this.#callers.get([ctx.session, xid]);
    if (runner?.name !== name) return false;
    if (runner.state.status !== "running") return runner.state.status === "done";
    const id = runner.flight;
    this.putFlight({ name, id, result: { value, until: now + ttlMs } });
    for (const caller of [...under(this.#queues, id)]) this.#setState(caller, { status: "done", flight: id }, ctx);
    return true;
  }

  /** Removes a caller. If it was the runner, the next caller runs. */
  leave({ name, xid, failure }: FlightLeave, ctx: CommandContext): void {
    const caller = this.#callers.get([ctx.session, xid]);
    if (caller?.name !== name) return;
    this.#remove(caller);
    if (caller.state.status !== "running") return;
    if (failure !== undefined) this.#fail(caller, { status: "failed", failure }, ctx);
    this.#runNext(caller, ctx);
  }

  /** Removes the callers of a session. Its runs count as failed, because they may have started. */
  endSession(session: SessionId, ctx: StepContext): void {
    if (!this.#counts.has(session)) return;
    const callers = [...under(this.#callers, session)];
    // All of the session's callers are removed first, so that none of them becomes the next runner.
    for (const caller of callers) this.#remove(caller);
    for (const runner of callers.filter(({ state }) => state.status === "running")) {
      this.#fail(runner, { status: "failed" }, ctx);
      this.#runNext(runner, ctx);
    }
  }

  /** The encoded result, or `undefined` if there is none. */
  result({ name, flight }: FlightLookup, now: number): Uint8Array | undefined {
    return (flight === undefined ? this.#current(name, now) : this.#flights.get([name, -flight]))?.result?.value;
  }

  /** The notifications that the session has not acknowledged by leaving. */
  notices(session: SessionId): FlightNotice[] {
    return [...under(this.#callers, session)].filter(({ isNotified }) => isNotified).map(noticeOf);
  }

  /** Deletes a batch of expired results. */
  tick(now: number): void {
    const expired: [Pair, Flight][] = [];
    for (const [key, flight] of this.#due.entries()) {
      if (flight.result!.until > now || expired.length === EXPIRED_PER_TICK) break;
      expired.push([key, flight]);
    }
    for (const [key, { name, id }] of expired) {
      this.#due.delete(key);
      this.#flights.delete([name, -id]);
    }
  }

  /** The flights and callers as they are now, even while the table changes. */
  snapshot(): { readonly flights: Iterable<[unknown, Flight]>; readonly callers: Iterable<[unknown, FlightCaller]> } {
    return { flights: this.#flights.snapshot(), callers: this.#callers.snapshot() };
  }

  /** Stores a flight. */
  putFlight(flight: Flight): void {
    this.#flights.set([flight.name, -flight.id], flight);
    this.#schedule(flight.name, flight.id);
  }

  /** Stores a caller, whose flight must be stored unless the caller has failed. */
  putCaller(caller: FlightCaller): void {
    this.#callers.set([caller.session, caller.xid], caller);
    this.#count(caller.session, 1);
    if (caller.state.status === "failed") return;
    this.#queues.set([caller.flight, caller.place], caller);
    this.#count(caller.flight, 1);
    this.#schedule(caller.name, caller.flight);
  }

  #remove(caller: FlightCaller): void {
    this.#callers.delete([caller.session, caller.xid]);
    this.#count(caller.session, -1);
    if (!this.#queues.delete([caller.flight, caller.place])) return;
    this.#count(caller.flight, -1);
    this.#schedule(caller.name, caller.flight);
  }

  #count(of: number | SessionId, by: number): void {
    const count = (this.#counts.get(of) ?? 0) + by;
    if (count === 0) this.#counts.delete(of);
    else this.#counts.set(of, count);
  }

  #schedule(name: string, id: number): void {
    const flight = this.#flights.get([name, -id]);
    if (flight?.result === undefined) return;
    if (this.#counts.has(id)) this.#due.delete([flight.result.until, id]);
    else this.#due.set([flight.result.until, id], flight);
  }

  /** The key's flight, unless it has none or its result has expired. */
  #current(name: string, now: number): Flight | undefined {
    const [newest] = under(this.#flights, name);
    return newest?.result !== undefined && newest.result.until <= now ? undefined : newest;
  }

  #fail(runner: FlightCaller, failed: FlightStatus, ctx: StepContext): void {
    for (const waiter of [...under(this.#queues, runner.flight)]) {
      if (!(runner.retry && waiter.retry)) this.#setState(waiter, failed, ctx);
    }
  }

  #runNext({ name, flight }: FlightCaller, ctx: StepContext): void {
    const [next] = under(this.#queues, flight);
    if (next === undefined) this.#flights.delete([name, -flight]);
    else this.#setState(next, running(ctx), ctx);
  }

  #setState(caller: FlightCaller, state: FlightStatus, ctx: StepContext): void {
    const changed = { ...caller, state, isNotified: true };
    this.#remove(caller);
    this.putCaller(changed);
    ctx.notify(caller.session, noticeOf(changed));
  }
}

function running({ viewstamp }: StepContext): FlightStatus {
  return { status: "running", token: BigInt(viewstamp.seqno) << TOKEN_SHIFT };
}

function noticeOf({ name, xid, state }: FlightCaller): FlightNotice {
  return { type: "flight", name, xid, ...state };
}

function checkLimit(scope: "session" | "key" | "cluster", count: number | undefined, limit: number): void {
  if ((count ?? 0) >= limit) throw new MachineError("TooManyFlights", { scope, limit });
}

/** The values whose key begins with `first`, in order. */
function* under<Value>(map: VersionedMap<Pair, Value>, first: Pair[0]): Generator<Value, void> {
  for (const [key, value] of map.entries([first, Number.NEGATIVE_INFINITY])) {
    if (key[0] !== first) return;
    yield value;
  }
}

function byPair(a: Pair, b: Pair): number {
  if (a[0] === b[0]) return a[1] - b[1];
  return a[0] < b[0] ? -1 : 1;
}
