/**
 * Keeps a client's writes in the order in which the program made them. The session orders only the commands that it has
 * been given. But one call may take several commands, for example to delete a large prefix. Later calls must not
 * overtake it, so they wait in this queue.
 *
 * Each call has an `Order`, which says which earlier calls it must wait for. A call leaves the queue once it has given
 * its last command to the session.
 * @module
 */
import { decodeCall, encodeCall } from "../protocol/calls.ts";
import { ViewstampError } from "../protocol/errors.ts";
import { offAbort, onAbort } from "./aborts.ts";
import { asOneWrite } from "./accepting.ts";
import type { CallOptions, CallOrder, ClientCore, CommandOptions } from "./contract.ts";
import { expiredError } from "./errors.ts";
import { checkCommandOptions } from "./options.ts";
import { FOLLOWS, FOLLOWS_ALL, type Group, IN_TURN, inTurn, Names, type Order, type OrderOf } from "./order.ts";
import { callTracing } from "./tracing.ts";

export const MAX_WAITING_CALLS = 100_000;
export const MAX_WAITING_BYTES: number = 64 * 1024 * 1024;

/** Lets a running call report its progress to the queue. The turn also ends when the call settles. */
export interface Turn {
  /** Lets later calls proceed before this call has settled. */
  end(): void;
  /** Called when a call on a prefix turns out to need more than one command. */
  prolong(): void;
}

export interface QueuedCall<Result> {
  readonly order: Order;
  readonly options: CommandOptions;
  readonly bytes: number;
  /** Whether `close` waits for the call. */
  readonly isWrite: boolean;
  /** Starts the call. `timeoutMs` is the remaining time. The options of each command must be marked with `inTurn`. */
  readonly send: (options: CommandOptions, turn: Turn) => Promise<Result>;
}

/** A `displaced` call waits for a key, or behind another displaced call. Any other waiting call is `inLane`. */
type WaitState = "displaced" | "inLane";

interface Place {
  readonly order: Order;
  readonly position: number;
}

interface Waiting extends Place {
  state: WaitState;
  /**
   * Set if the call has had to wait for one of its `keys`. It then counts as displaced until the session or its group
   * has it. Otherwise the calls behind it would overtake it while it waits in a lane, or uploads a value.
   */
  readonly staysDisplaced: boolean;
  readonly bytes: number;
  /** See `Call.mayOutliveSession`. */
  readonly mayOutliveSession: (() => boolean) | undefined;
  readonly start: () => void;
  readonly reject: (error: unknown) => void;
  readonly unwatch: () => void;
}

/** Creates the queue on first use, so that it stays out of the bundles of clients that never need it. */
export function writeQueueOf(core: ClientCore): WriteQueue {
  return (core.queue ??= new WriteQueue(core)) as WriteQueue;
}

export class WriteQueue implements CallOrder {
  readonly #core: ClientCore;
  /** Oldest first. */
  readonly #waiting: Set<Waiting> = new Set();
  readonly #waitingNames: Names = new Names();
  /** A call is `brief` if it is on a prefix and may need only one command. It then runs for one round trip. */
  readonly #running: Map<Place, "brief" | "long"> = new Map();
  readonly #runningNames: Map<Group | undefined, Names> = new Map();
  /** The positions of the waiting and running calls that have `keys` or a `prefix`. */
  readonly #keyed: Set<number> = new Set();
  /** The calls that were started after a wait and have not settled. Calls that became long are removed. */
  readonly #inFlight: Set<Place> = new Set();
  /** The running calls that stay displaced. */
  readonly #runningDisplaced: Set<Place> = new Set();
  #position = 0;
  /** How many waiting calls are displaced. */
  #displaced = 0;
  #long = 0;
  #waitingBytes = 0;
  #isDrainDue = false;

  constructor(core: ClientCore) {
    this.#core = core;
    core.onSession((change) => {
      if (change.type !== "lost") return;
      const ended = [...this.#waiting].filter(({ mayOutliveSession }) => mayOutliveSession?.() !== true);
      for (const one of ended) this.#giveUp(one, expiredError(change.id, change.reason, false, core));
    });
  }

  get isEmpty(): boolean {
    return this.#waiting.size + this.#running.size === 0;
  }

  get position(): number {
    return this.#position;
  }

  hasWrites(since: number): boolean {
    return this.#displaced + this.#runningDisplaced.size > 0 || this.#hasKeyed(since, Infinity);
  }

  written(): Promise<void> | undefined {
    if (this.#displaced + this.#runningDisplaced.size === 0) return undefined;
    const send = async (_: unknown, turn: Turn): Promise<void> => turn.end();
    const call = { order: FOLLOWS_ALL, options: { timeoutMs: Infinity }, bytes: 0, isWrite: false, send };
    return this.#wait(call, "displaced");
  }

  defer(
    machine: string,
    command: string,
    input: unknown,
    options: CommandOptions = {},
    orderOf?: OrderOf,
  ): Promise<unknown> | undefined {
    if (this.isEmpty || IN_TURN in Object(options)) return undefined;
    const declared = orderOf?.(command, input) ?? FOLLOWS_ALL;
    const order = FOLLOWS in Object(options) ? { ...declared, followsAll: true } : declared;
    if (this.#stateOfNew(order) === undefined) return undefined;
    const isWrite = !this.#core.services?.find(({ name }) => name === machine)?.isOwnCommand?.(command);
    return Promise.try(() => {
      checkCommandOptions(options);
      return this.run({ ...commandCall(this.#core, machine, command, input, options), order, isWrite });
    });
  }

  /**
   * Starts the call now, or queues it behind the calls that it must follow. Its options must be valid and not change.
   * @throws the reason of its signal, or `Overloaded`, if the call would have to wait
   */
  run<Result>(call: QueuedCall<Result>): Promise<Result> {
    const { order, options, isWrite } = call;
    const state = this.#stateOfNew(order);
    if (state === undefined) return this.#start(this.#placeOf(order), call, options);
    options.signal?.throwIfAborted();
    if (this.#waiting.size >= MAX_WAITING_CALLS || this.#waitingBytes >= MAX_WAITING_BYTES) {
      const message = `${this.#waiting.size} calls with ${this.#waitingBytes} bytes wait for earlier writes; await some`;
      throw new ViewstampError("Overloaded", message);
    }
    const writes = isWrite ? this.#core.writes : undefined;
    return asOneWrite(writes, options, (own) => this.#wait({ ...call, options: own }, state));
  }

  /**
   * Returns why a new call must wait. While all running calls are brief, a call with keys follows any displaced call.
   */
  #stateOfNew(order: Order): WaitState | undefined {
    if (this.isEmpty) return undefined;
    // Only calls with keys wait here. Otherwise, alternating prefix calls and writes would take a round trip a pair.
    if (this.#displaced > 0 && this.#long === 0 && order.keys !== undefined) return "displaced";
    return this.#stateBehind(this.#waitingNames, this.#displaced > 0, { order, position: Infinity });
  }

  /** Returns why a call must wait for a running call or a waiting call `ahead` of it, or else `undefined`. */
  #stateBehind(ahead: Names, isAnyDisplaced: boolean, { order, position }: Place): WaitState | undefined {
    if (order.followsAll && (isAnyDisplaced || this.#runningDisplaced.size > 0)) return "displaced";
    const others = this.#rivalsOf(order, ahead);
    if (others.some((names) => names.sharesKey(order))) return "displaced";
    const waits = others.some((names) => names.sharesLane(order)) || this.#hasKeyed(order.since, position);
    return waits ? "inLane" : undefined;
  }

  #rivalsOf(order: Order, ahead: Names): Names[] {
    const rivals = [ahead];
    for (const [group, names] of this.#runningNames)
      if (group === undefined || group !== order.group) rivals.push(names);
    return rivals;
  }

  #hasKeyed(from: number | undefined, end: number): boolean {
    if (from === undefined || this.#keyed.size === 0) return false;
    return (this.#keyed.values().find((position) => position >= from) ?? Infinity) < end;
  }

  #placeOf(order: Order): Place {
    if ((order.keys ?? order.prefix) !== undefined) this.#keyed.add(this.#position);
    return { order, position: this.#position++ };
  }

  #wait<Result>(call: QueuedCall<Result>, state: WaitState): Promise<Result> {
    return new Promise((resolve, reject) => {
      const core = this.#core;
      const { order, options, bytes, isWrite } = call;
      const place = this.#placeOf(order);
      const endsAt = core.environment.now() + (options.timeoutMs ?? core.timeoutMs ?? Infinity);
      const inTrace = callTracing.tracer?.capture();
      const staysDisplaced =
        order.keys !== undefined && this.#rivalsOf(order, this.#waitingNames).some((names) => names.sharesKey(order));
      const start = (): void => {
        this.#inFlight.add(place);
        if (staysDisplaced && order.group === undefined) this.#runningDisplaced.add(place);
        const left = { ...options, timeoutMs: msUntil(core, endsAt) };
        const landed = (): unknown => this.#inFlight.delete(place) && this.#drainSoon();
        void this.#start(place, call, left).then(resolve, reject).then(landed);
      };
      const waiting: Waiting = {
        ...place,
        state,
        staysDisplaced,
        bytes,
        mayOutliveSession: options.session !== undefined ? undefined : isWrite ? core.holds?.whileNone() : () => true,
        start: inTrace === undefined ? start : () => inTrace(start),
        reject,
        unwatch: watchUnsent(core, options, endsAt, (error) => this.#giveUp(waiting, error)),
      };
      this.#waiting.add(waiting);
      this.#count(waiting, 1);
    });
  }

  #start<Result>(place: Place, { send }: QueuedCall<Result>, options: CommandOptions): Promise<Result> {
    const { order, position } = place;
    const names = this.#runningNames.getOrInsertComputed(order.group, () => new Names());
    names.count(order, 1);
    this.#running.set(place, "brief");
    const prolong = (): void => {
      if (this.#running.get(place) !== "brief") return;
      this.#running.set(place, "long");
      this.#long++;
      this.#inFlight.delete(place);
      this.#drainSoon();
    };
    const end = (): void => {
      if (this.#running.get(place) === "long") this.#long--;
      if (!this.#running.delete(place)) return;
      names.count(order, -1);
      this.#runningDisplaced.delete(place);
      this.#keyed.delete(position);
      this.#drainSoon();
    };
    const outcome = Promise.try(send, options, { end, prolong });
    if (order.prefix === undefined) prolong();
    outcome.then(end, end);
    return outcome;
  }

  /** Coalesces drains, since each may visit every waiting call. Uses a promise, which fake timers do not delay. */
  #drainSoon(schedule: (drain: () => void) => unknown = (drain) => Promise.resolve().then(drain)): void {
    if (this.#isDrainDue || this.#waiting.size === 0) return;
    this.#isDrainDue = true;
    schedule(() => this.#drain());
  }

  #drain(): void {
    this.#isDrainDue = false;
    const ahead = new Names();
    let isAnyDisplaced = false;
    for (const waiting of this.#waiting) {
      const reason = this.#stateBehind(ahead, isAnyDisplaced, waiting);
      if (reason === undefined) {
        const { group } = waiting.order;
        for (const other of this.#runningNames.keys()) if (other !== group) other?.flush?.();
        // More calls may have queued behind a long call than `maxOutstanding` allows, so they start in batches.
        if (this.#inFlight.size > 0 && this.#core.isCrowded && group?.flush === undefined) return;
        // Reading `session` ends an expired session, which rejects the waiting calls that relied on it.
        void this.#core.session;
        if (this.#remove(waiting)) waiting.start();
        continue;
      }
      const state: WaitState = waiting.staysDisplaced ? "displaced" : reason;
      this.#displaced += Number(state === "displaced") - Number(waiting.state === "displaced");
      waiting.state = state;
      if (this.#long === 0) return;
      isAnyDisplaced ||= state === "displaced";
      ahead.count(waiting.order, 1);
    }
  }

  #giveUp(waiting: Waiting, error: unknown): void {
    this.#remove(waiting);
    this.#keyed.delete(waiting.position);
    waiting.reject(error);
    // Many calls may time out together. A microtask would drain after each of their timers, so this drains later.
    this.#drainSoon((drain) => this.#core.environment.afterIteration(drain));
  }

  #remove(waiting: Waiting): boolean {
    if (!this.#waiting.delete(waiting)) return false;
    this.#count(waiting, -1);
    waiting.unwatch();
    return true;
  }

  #count({ order, state, bytes }: Waiting, change: 1 | -1): void {
    this.#waitingNames.count(order, change);
    this.#waitingBytes += change * bytes;
    if (state === "displaced") this.#displaced += change;
  }
}

/** Builds a call of one command. Copies the input and options, because the caller may change them meanwhile. */
export function commandCall(
  core: ClientCore,
  ...[machine, command, input, options]: Parameters<ClientCore["execute"]>
): Omit<QueuedCall<unknown>, "order" | "isWrite"> {
  const body = encodeCall(machine, command, input).slice();
  const send = (left: CommandOptions, turn: Turn): Promise<unknown> => {
    const reply = core.execute(machine, command, decodeCall(body).input, left);
    turn.end();
    return reply;
  };
  return { options: inTurn(options), bytes: body.length, send };
}

export function msUntil({ environment }: ClientCore, endsAt: number): number {
  return Math.max(1, Math.ceil(endsAt - environment.now()));
}

/** Calls `giveUp` when an unsent call is aborted or times out. Returns a function that cancels this. */
export function watchUnsent(
  core: ClientCore,
  { signal }: CallOptions,
  endsAt: number,
  giveUp: (error: unknown) => void,
): () => void {
  const abort = (): void => giveUp(signal?.reason);
  const expire = (): void => {
    const cause = core.trouble;
    const message = `the call timed out behind earlier calls, and was not sent${cause ? `: ${cause.message}` : ""}`;
    giveUp(new ViewstampError("Timeout", message, { cause }));
  };
  const timer = endsAt === Infinity ? undefined : core.environment.setTimer(msUntil(core, endsAt), expire);
  if (signal !== undefined) onAbort(signal, abort);
  return () => {
    timer?.cancel();
    if (signal !== undefined) offAbort(signal, abort);
  };
}
