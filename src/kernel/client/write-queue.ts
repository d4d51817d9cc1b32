/**
 * Keeps a client's writes in the order in which the program made them. The session already orders single commands that
 * are sent at once. But a call may take several commands, as when it deletes a large prefix, and later calls must not
 * overtake it. They wait in this queue.
 *
 * A call waits for the earlier calls that its `Order` names, and for no others. It is *displaced* if it waits for a
 * key, or behind a call that does. There is one exception, which lasts a round trip: most calls on a prefix take one
 * command, and while only such calls are under way, no write of a key passes a displaced one. A call leaves the queue
 * when the session has its last command.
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

/** What a call tells the queue once it is under way. Its outcome ends the turn in any case. */
export interface Turn {
  /** The call needs its place no longer. */
  end(): void;
  /** A call on a prefix needs more than one command. */
  prolong(): void;
}

export interface QueuedCall<Result> {
  readonly order: Order;
  readonly options: CommandOptions;
  readonly bytes: number;
  /** Whether `close` waits for the call. */
  readonly isWrite: boolean;
  /** Gets the options with the time that is left. Each of its commands must be marked with `inTurn`. */
  readonly send: (options: CommandOptions, turn: Turn) => Promise<Result>;
}

type WaitState = "displaced" | "inLane";

interface Place {
  readonly order: Order;
  readonly position: number;
}

interface Waiting extends Place {
  state: WaitState;
  readonly bytes: number;
  /** As for a command that waits in the session; see `Holds`. */
  readonly mayOutliveSession: (() => boolean) | undefined;
  readonly start: () => void;
  readonly reject: (error: unknown) => void;
  readonly unwatch: () => void;
}

/** The first service that needs the queue makes it, so that other clients' bundles lack it. */
export function writeQueueOf(core: ClientCore): WriteQueue {
  return (core.queue ??= new WriteQueue(core)) as WriteQueue;
}

export class WriteQueue implements CallOrder {
  readonly #core: ClientCore;
  /** Oldest first. */
  readonly #waiting: Set<Waiting> = new Set();
  readonly #waitingNames: Names = new Names();
  readonly #running: Map<Place, "brief" | "long"> = new Map();
  readonly #runningNames: Map<Group | undefined, Names> = new Map();
  /** The positions of the waiting and running calls that have `keys` or a `prefix`. */
  readonly #keyed: Set<number> = new Set();
  /** The calls that have waited here, and whose outcome is one round trip away. */
  readonly #inFlight: Set<Place> = new Set();
  #position = 0;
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
    return this.#displaced > 0 || this.#hasKeyed(since, Infinity);
  }

  written(): Promise<void> | undefined {
    if (this.#displaced === 0) return undefined;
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
   * Begins a call in its turn, which may be now. Its options must be valid, and must not change.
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

  #stateOfNew(order: Order): WaitState | undefined {
    if (this.isEmpty) return undefined;
    // If calls on prefixes lined up too, a series of them and of writes would take a round trip for each pair.
    if (this.#displaced > 0 && this.#long === 0 && order.keys !== undefined) return "displaced";
    return this.#stateBehind(this.#waitingNames, this.#displaced > 0, { order, position: Infinity });
  }

  /** Why a call must wait for the running calls and for the waiting ones `ahead` of it, if it must. */
  #stateBehind(ahead: Names, isAnyDisplaced: boolean, { order, position }: Place): WaitState | undefined {
    if (isAnyDisplaced && order.followsAll) return "displaced";
    const others = [ahead];
    for (const [group, names] of this.#runningNames)
      if (group === undefined || group !== order.group) others.push(names);
    if (others.some((names) => names.sharesKey(order))) return "displaced";
    const waits = others.some((names) => names.sharesLane(order)) || this.#hasKeyed(order.since, position);
    return waits ? "inLane" : undefined;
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
      const start = (): void => {
        this.#inFlight.add(place);
        const left = { ...options, timeoutMs: msUntil(core, endsAt) };
        const landed = (): unknown => this.#inFlight.delete(place) && this.#drainSoon();
        void this.#start(place, call, left).then(resolve, reject).then(landed);
      };
      const waiting: Waiting = {
        ...place,
        state,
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
      this.#keyed.delete(position);
      this.#drainSoon();
    };
    const outcome = Promise.try(send, options, { end, prolong });
    if (order.prefix === undefined) prolong();
    outcome.then(end, end);
    return outcome;
  }

  /** A drain may visit every waiting call, so the events of one moment share it. Fake timers do not stop a promise. */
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
      const state = this.#stateBehind(ahead, isAnyDisplaced, waiting);
      if (state === undefined) {
        const { group } = waiting.order;
        for (const other of this.#runningNames.keys()) if (other !== group) other?.flush?.();
        // A long call gathers more calls than the client could send at once.
        if (this.#inFlight.size > 0 && this.#core.isCrowded && group?.flush === undefined) return;
        // A session that has run out ends here, and takes the calls that relied on it along.
        void this.#core.session;
        if (this.#remove(waiting)) waiting.start();
        continue;
      }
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
    // Microtasks run after each timer, and many calls may time out together.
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

/** A call of one command. It has copies of the input and the options, which the caller may change while it waits. */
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

/** Lets the signal and the time limit of an unsent call end it. Returns a function that stops watching them. */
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
