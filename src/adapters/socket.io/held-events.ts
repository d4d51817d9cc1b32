/**
 * Holds back an event that has no listener yet, while the handler that would add one may be waiting for the adapter.
 * Socket.IO would drop that event.
 * @module
 */
import type { Timer } from "../../kernel/protocol/environment.ts";
import { systemClock } from "../../kernel/time/clock.ts";
import { systemEnvironment } from "../../kernel/time/environment.ts";
import type { Delay, Waits } from "./waits.ts";

/** For each socket. Beyond this, its events go on at once. */
export const MAX_HELD_BYTES: number = 4 * 1024 * 1024;
const EVENT_BYTES = 256;
const REFERENCE_BYTES = 8;
/** A wait that begins this soon after a socket has connected may be that of its `connection` handler. */
const SETUP_MS = 1000;
/** The server knows when it disconnects a socket itself, and expects that to happen at once. */
const CLIENT_REASONS = ["client namespace disconnect", "transport close", "transport error"];

/** The parts of Socket.IO's `Socket` that are needed here. Some of them are private. */
export interface EventSocket {
  readonly connected: boolean;
  readonly conn: { on(event: "data", listener: (data: string | Uint8Array) => void): unknown };
  readonly client: { _remove(socket: EventSocket): void };
  on(...args: unknown[]): unknown;
  onAny(...args: unknown[]): unknown;
  listenerCount(event: unknown): number;
  listenersAny(): readonly unknown[];
  /** Calls the catch-all listeners, and then `dispatch`. */
  onevent(packet: { readonly data?: readonly unknown[] }): void;
  /** Runs the middleware, and calls the event's listeners in the next tick. */
  dispatch(event: readonly unknown[]): void;
  _onclose(reason: string, description?: unknown): unknown;
}

interface Arrival {
  /** A `disconnect` overtakes no event, because Socket.IO drops the events of a closed socket. */
  readonly kind: "event" | "disconnect";
  readonly hasListener: () => boolean;
  readonly deliver: () => void;
}

interface Held extends Arrival {
  readonly delays: readonly Delay[];
}

const guarded: WeakSet<EventSocket> = new WeakSet();
/** The sockets of several namespaces can share a connection. */
const meters: WeakMap<object, { bytes: number }> = new WeakMap();

/** Call before the socket's `connection` handlers run. */
export function holdEarlyEvents(socket: EventSocket, waits: Waits): void {
  if (guarded.has(socket)) return;
  guarded.add(socket);
  const { onevent, dispatch, _onclose: onclose } = socket;
  const connectedAt = systemClock.now();
  const holdsUpSetup = ({ began, joinedAt, overAt }: Delay): boolean =>
    overAt === Infinity && joinedAt >= connectedAt && began < connectedAt + SETUP_MS;
  // An early catch-all listener, such as a logger, gets its events at once. Those then wait at the second gate.
  const [first, second] = [new Gate(socket, holdsUpSetup), new Gate(socket, holdsUpSetup)];
  const current = (): Delay[] => waits.current();
  let isClosing = false;

  // A socket cannot emit `newListener`, because its `emit` sends to the client.
  for (const name of ["on", "onAny"] as const) {
    const add = socket[name];
    socket[name] = (...args) => {
      first.checkSoon();
      second.checkSoon();
      return add.apply(socket, args);
    };
  }
  socket.onevent = (packet) => {
    const hasListener = (): boolean => socket.listenerCount(packet.data?.[0]) + socket.listenersAny().length > 0;
    first.pass({ kind: "event", hasListener, deliver: () => onevent.call(socket, packet) }, current);
  };
  socket.dispatch = (event) => {
    // Without a catch-all listener, the event has had its time at the first gate.
    const hasListener = (): boolean => socket.listenerCount(event[0]) > 0 || socket.listenersAny().length === 0;
    second.pass({ kind: "event", hasListener, deliver: () => dispatch.call(socket, event) }, current);
  };
  socket._onclose = (reason, description) => {
    const close = (): unknown => onclose.call(socket, reason, description);
    if (!CLIENT_REASONS.includes(reason)) return close();
    if (isClosing) return undefined;
    const hasListener = (): boolean => socket.listenerCount("disconnect") + socket.listenerCount("disconnecting") > 0;
    const delays = hasListener() ? [] : current().filter(holdsUpSetup);
    if (delays.length === 0 && first.isEmpty && second.isEmpty) return close();
    isClosing = true;
    // The client may join the namespace again on the same connection.
    socket.client._remove(socket);
    // A closed socket drops the events that it has dispatched in the same tick.
    const last: Arrival = { kind: "disconnect", hasListener, deliver: () => systemEnvironment.afterIteration(close) };
    first.pass({ ...last, deliver: () => second.pass(last, () => []) }, () => delays);
    return undefined;
  };
}

class Gate {
  readonly #socket: EventSocket;
  readonly #holdsUpSetup: (delay: Delay) => boolean;
  #held: Held[] = [];
  /** The held events are too many once the connection's meter has passed this. */
  #maxBytes = 0;
  #isCheckPlanned = false;
  #timer: Timer | undefined;

  constructor(socket: EventSocket, holdsUpSetup: (delay: Delay) => boolean) {
    this.#socket = socket;
    this.#holdsUpSetup = holdsUpSetup;
  }

  get isEmpty(): boolean {
    return this.#held.length === 0;
  }

  pass(arrival: Arrival, current: () => readonly Delay[]): void {
    const delays = arrival.hasListener() ? [] : current();
    if (this.isEmpty) {
      if (delays.length === 0) return arrival.deliver();
      this.#maxBytes = receivedBytes(this.#socket) + MAX_HELD_BYTES;
    }
    for (const { watchers } of delays) watchers.add(this.checkSoon);
    this.#held.push({ ...arrival, delays });
    this.#maxBytes -= EVENT_BYTES + REFERENCE_BYTES * delays.length;
    this.checkSoon();
  }

  /** A handler adds all its listeners, and its middleware, before the first event reaches them. */
  readonly checkSoon = (): void => {
    if (this.#isCheckPlanned || this.isEmpty) return;
    this.#isCheckPlanned = true;
    systemEnvironment.afterIteration(() => {
      this.#isCheckPlanned = false;
      this.#release();
    });
  };

  #release(): void {
    const [due, left]: [Held[], Held[]] = [[], []];
    const isFull = receivedBytes(this.#socket) > this.#maxBytes;
    const now = systemClock.now();
    let [isBlocked, wakeAt] = [false, Infinity];
    for (const held of this.#held) {
      const readyAt = held.hasListener() ? now : Math.max(now, ...held.delays.map(({ overAt }) => overAt));
      const isReady = readyAt === now;
      if (!isReady) wakeAt = Math.min(wakeAt, readyAt);
      const mayPass = held.kind === "event" ? !isBlocked : left.length === 0;
      (isFull || (isReady && mayPass) ? due : left).push(held);
      // Once a socket is set up, an event without a listener may well never get one, and delays no other event.
      isBlocked ||= !isReady && held.delays.some(this.#holdsUpSetup);
    }
    this.#held = left;
    this.#timer?.cancel();
    this.#timer =
      this.isEmpty || wakeAt === Infinity ? undefined : systemClock.setTimer(wakeAt - now, this.checkSoon, true);
    for (const { deliver } of due) if (this.#socket.connected) deliver();
  }
}

/** Counts from the first call for the socket's connection. */
function receivedBytes({ conn }: EventSocket): number {
  const meter = meters.get(conn) ?? { bytes: 0 };
  if (!meters.has(conn)) conn.on("data", ({ length }) => (meter.bytes += length));
  meters.set(conn, meter);
  return meter.bytes;
}
