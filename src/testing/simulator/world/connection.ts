/**
 * A simulated connection: two ends, and a pipe in each direction. A pipe keeps frames in order and holds them while its
 * link is cut. Each end learns of a close separately, so one may stay open long after the other has closed.
 * @module
 */
import { decodeHello } from "../../../kernel/protocol/codec/hello-codec.ts";
import type { Closed, Connection, ConnectionHandler } from "../../../kernel/protocol/transport.ts";
import { unlessThrown } from "../../../kernel/util/unless-thrown.ts";
import type { FrameFaults, Link } from "./link.ts";
import type { Host, SimProcess } from "./process.ts";
import type { Random } from "./random.ts";
import type { World } from "./world.ts";

export type Accept = (connection: Connection) => ConnectionHandler;

export interface Listening {
  readonly proc: SimProcess;
  readonly accept: Accept;
}

/** What a connection needs from the network. `Network` documents each member. */
export interface Carrier {
  readonly world: World;
  readonly random: Random;
  readonly frameFaults: FrameFaults;
  readonly hasFrameFaults: (from: Host, to: Host) => boolean;
  readonly mayLeave: ((from: Host, to: Host, frame: Uint8Array) => boolean) | undefined;
  readonly filterFrame: ((from: Host, to: Host, frame: Uint8Array) => Uint8Array | undefined) | undefined;
  readonly watch: ((from: Host, to: Host, frame: Uint8Array) => void) | undefined;
  hostAt(url: string): Host | undefined;
  isNode(host: Host): boolean;
  listeningAt(url: string): Listening | undefined;
  link(from: Host, to: Host): Link;
  delay(link: Link): number;
  whenHealed(link: Link, go: () => void): void;
  nextConnection(): number;
  track(connection: SimConnection, open: boolean): void;
}

/** The times at which an unanswered dial is retried, counted from its start. */
const REDIALS_MS: readonly number[] = [1000, 3000, 7000, 15_000];
const GIVE_UP_MS = 20_000;
/** A reordered frame arrives within this time. */
const MAX_REORDER_MS = 40;

/** A frame, or an action for the receiving end such as opening or closing. */
type Payload = Uint8Array | ((to: End) => void);

interface Pipe {
  readonly link: Link;
  readonly from: Host;
  readonly to: Host;
  /** The arrival time of the last frame sent. Later frames arrive after it. */
  busyUntil: number;
  parked: Payload[] | undefined;
  queuedBytes: number;
  frames: number;
  /** When the first frame arrives. */
  helloAt: number;
}

/** Starts a connection from a process to an address. */
export function dial(network: Carrier, proc: SimProcess, url: string, handler: ConnectionHandler): Connection {
  const connection = new SimConnection(network, proc, url, handler);
  if (proc.act()) connection.attempt();
  return connection.dialer;
}

class End implements Connection {
  readonly proc: SimProcess;
  readonly pipe: Pipe;
  readonly connection: SimConnection;
  handler: ConnectionHandler | undefined;
  state: "new" | "open" | "closed" = "new";

  constructor(connection: SimConnection, proc: SimProcess, pipe: Pipe) {
    this.connection = connection;
    this.proc = proc;
    this.pipe = pipe;
  }

  get queuedBytes(): number {
    return this.pipe.queuedBytes;
  }

  send(frame: Uint8Array): void {
    if (this.state !== "open" || !this.proc.act()) return;
    this.connection.carry(this, frame);
  }

  close(reason: string, abrupt: boolean = false): void {
    if (this.state === "closed" || !this.proc.act()) return;
    const was = this.state;
    this.state = "closed";
    this.connection.network.world.after(0, () => this.#notifyClosed({ refused: false, reason }));
    if (was === "open") this.connection.notifyClose(this, reason, abrupt);
  }

  open(): void {
    if (this.state !== "new" || !this.proc.alive) return;
    this.proc.enter(() => {
      if (this.state !== "new") return;
      this.state = "open";
      this.handler?.opened();
    });
  }

  receive(frame: Uint8Array): void {
    this.proc.enter(() => {
      if (this.state === "open") this.handler?.received(frame);
    });
  }

  /** The other end or the network has closed the connection. */
  ended(closed: Closed): void {
    if (this.state === "closed") return;
    // Queued behind the received frames, which a paused process reads first.
    this.proc.enter(() => {
      if (this.state === "closed") return;
      this.state = "closed";
      this.handler?.closed(closed);
    });
  }

  /** Closes silently, because the process has died. */
  vanish(): void {
    this.state = "closed";
  }

  #notifyClosed(closed: Closed): void {
    this.proc.enter(() => this.handler?.closed(closed));
  }
}

export class SimConnection {
  readonly network: Carrier;
  readonly number: number;
  readonly url: string;
  readonly dialer: End;
  #listener: End | undefined;
  readonly #startedAt: number;
  #attempts = 0;
  #answered = false;
  #lostFrame = false;
  #isRelay = false;

  constructor(network: Carrier, proc: SimProcess, url: string, handler: ConnectionHandler) {
    this.network = network;
    this.number = network.nextConnection();
    this.url = url;
    this.#startedAt = network.world.now;
    const target = network.hostAt(url) ?? proc.host;
    this.dialer = new End(this, proc, pipeOf(network, proc.host, target));
    this.dialer.handler = handler;
    proc.onEnd((death) => this.#orphan(this.dialer, death === "kill"));
  }

  /** Dials, and schedules a retry in case nothing answers. */
  attempt(): void {
    const { network, dialer } = this;
    const target = network.hostAt(this.url);
    if (target === undefined) {
      network.world.after(0, () => dialer.ended({ refused: true, reason: `no such address: ${this.url}` }));
      return;
    }
    const link = network.link(dialer.proc.host, target);
    if (!link.cut) network.world.after(network.delay(link), () => this.#reached(target));
    const next = REDIALS_MS[this.#attempts++] ?? GIVE_UP_MS;
    network.world.at(this.#startedAt + next, () => {
      if (this.#answered || dialer.state !== "new" || !dialer.proc.alive) return;
      if (next < GIVE_UP_MS) this.attempt();
      else dialer.ended({ refused: false, reason: "nothing answers" });
    });
  }

  get lostFrame(): boolean {
    return this.#lostFrame;
  }

  /** Whether a node dialed it to relay a client. It then carries client messages, which need TCP's order. */
  get isRelay(): boolean {
    return this.#isRelay;
  }

  /** Whether both ends are open. After a power loss, only the surviving end is. */
  get isOpen(): boolean {
    return this.dialer.state === "open" && this.#listener?.state === "open";
  }

  acceptedBy(proc: SimProcess): boolean {
    return this.#listener?.proc === proc;
  }

  closeBy(proc: SimProcess, reason: string): void {
    for (const end of this.#ends()) if (end.proc === proc) end.close(reason);
  }

  get hosts(): readonly [Host, Host] {
    return [this.dialer.pipe.from, this.dialer.pipe.to];
  }

  /** Breaks the connection. Each end notices after its own delay, and frames in flight may or may not arrive first. */
  reset(): void {
    const { world, random } = this.network;
    const [from, to] = this.hosts;
    world.trace.log(from.name, `-/- ${to.name}: a connection is reset`);
    for (const end of this.#ends())
      world.after(random.between(0, 20), () => end.ended({ refused: false, reason: "reset by the network" }));
    this.#forget();
  }

  carry(from: End, whole: Uint8Array): void {
    const { network } = this;
    const { pipe } = from;
    if (from === this.dialer && pipe.frames === 0 && network.isNode(pipe.from))
      this.#isRelay = unlessThrown(() => decodeHello(whole))?.role === "client";
    if (this.#isRelay) {
      if (++pipe.frames === 2 && from === this.dialer) network.world.trace.count("client relayed");
      network.world.trace.foldBytes(whole);
      return this.#inOrder(from, whole);
    }
    if (network.mayLeave?.(pipe.from, pipe.to, whole) === false || !from.proc.alive) return;
    const frame = network.filterFrame === undefined ? whole : network.filterFrame(pipe.from, pipe.to, whole);
    if (frame === undefined) return;
    network.world.trace.foldBytes(frame);
    network.watch?.(pipe.from, pipe.to, frame);
    pipe.frames++;
    const faults = pipe.frames > 1 && network.hasFrameFaults(pipe.from, pipe.to) ? network.frameFaults : undefined;
    if (faults === undefined || (faults.drop === 0 && faults.repeat === 0 && faults.reorder === 0))
      return this.#inOrder(from, frame);
    const fate = network.random.fraction();
    if (fate < faults.drop) {
      this.#lostFrame = true;
      return network.world.trace.count("frame dropped");
    }
    if (fate < faults.drop + faults.reorder) {
      network.world.trace.count("frame reordered");
      return this.#outOfOrder(from, frame);
    }
    if (fate < faults.drop + faults.reorder + faults.repeat) {
      network.world.trace.count("frame repeated");
      this.#outOfOrder(from, frame.slice());
    }
    this.#inOrder(from, frame);
  }

  /** The other end learns of the close after the frames sent before it, or without waiting for them if `abrupt`. */
  notifyClose(from: End, reason: string, abrupt: boolean): void {
    this.#forget();
    const notify = (to: End): void => to.ended({ refused: false, reason: `closed by the other side: ${reason}` });
    if (!abrupt) return this.#inOrder(from, notify);
    from.pipe.parked?.splice(0);
    this.network.whenHealed(from.pipe.link, () =>
      this.network.world.after(this.network.delay(from.pipe.link), () => {
        const to = this.#other(from);
        if (to !== undefined) notify(to);
      }),
    );
  }

  #reached(target: Host): void {
    if (this.#answered) return;
    const { network, dialer } = this;
    if (!target.powered) return;
    this.#answered = true;
    const listening = network.listeningAt(this.url);
    if (listening === undefined || dialer.pipe.link.refuses) {
      this.#back(target, () => dialer.ended({ refused: true, reason: "nobody listens there" }));
      return;
    }
    // A paused process accepts no connection, so the dialer keeps waiting.
    listening.proc.enter(() => {
      const end = new End(this, listening.proc, pipeOf(network, target, dialer.proc.host));
      this.#listener = end;
      network.track(this, true);
      listening.proc.onEnd((death) => this.#orphan(end, death === "kill"));
      end.handler = listening.accept(end);
      end.open();
      this.#inOrder(end, (to) => to.open());
    });
  }

  #back(from: Host, go: () => void): void {
    const link = this.network.link(from, this.dialer.proc.host);
    this.network.whenHealed(link, () => this.network.world.after(this.network.delay(link), go));
  }

  /** Delivers at a random time, but not before the hello. */
  #outOfOrder(from: End, frame: Uint8Array): void {
    const { random, world } = this.network;
    const arrival = Math.max(world.now + random.between(0, MAX_REORDER_MS), from.pipe.helloAt);
    world.at(arrival, () => this.#other(from)?.receive(frame));
  }

  /** Delivers after everything sent earlier. */
  #inOrder(from: End, payload: Payload): void {
    const { pipe } = from;
    pipe.queuedBytes += bytesOf(payload);
    if (pipe.parked !== undefined) pipe.parked.push(payload);
    else if (pipe.link.cut) this.#park(from, payload);
    else this.#transmit(from, payload);
  }

  #transmit(from: End, payload: Payload): void {
    const { pipe } = from;
    const { world } = this.network;
    const start = Math.max(pipe.busyUntil, world.now);
    // The latencies of frames overlap, but their transmission times add up.
    pipe.busyUntil = Math.max(start + bytesOf(payload) / pipe.link.rate, world.now + this.network.delay(pipe.link));
    if (pipe.frames <= 1) pipe.helloAt = pipe.busyUntil;
    world.at(pipe.busyUntil, () => this.#arrive(from, payload));
  }

  #park(from: End, payload: Payload): void {
    const { pipe } = from;
    const parked = [payload];
    pipe.parked = parked;
    this.network.whenHealed(pipe.link, () => {
      pipe.parked = undefined;
      for (const one of parked) this.#transmit(from, one);
    });
  }

  #arrive(from: End, payload: Payload): void {
    from.pipe.queuedBytes -= bytesOf(payload);
    const to = this.#other(from);
    if (to === undefined) return;
    if (to.proc.alive && to.state !== "closed")
      return typeof payload === "function" ? payload(to) : to.receive(payload);
    // The receiver is gone. A host with power answers with a reset, and one without stays silent.
    if (from.state !== "open" || !to.proc.host.powered) return;
    this.network.whenHealed(to.pipe.link, () =>
      this.network.world.after(this.network.delay(to.pipe.link), () =>
        from.ended({ refused: false, reason: "reset: the process there is gone" }),
      ),
    );
  }

  /** The process of an end has died. Its kernel closes the connection, unless the host lost power. */
  #orphan(end: End, hasPower: boolean): void {
    if (end.state === "closed") return;
    const was = end.state;
    end.vanish();
    if (!hasPower || was !== "open") return;
    this.notifyClose(end, "the process died", this.network.random.chance(0.5));
  }

  #ends(): End[] {
    return this.#listener === undefined ? [this.dialer] : [this.dialer, this.#listener];
  }

  #other(end: End): End | undefined {
    return end === this.dialer ? this.#listener : this.dialer;
  }

  #forget(): void {
    this.network.track(this, false);
  }
}

function bytesOf(payload: Payload): number {
  return typeof payload === "function" ? 0 : payload.length;
}

function pipeOf(network: Carrier, from: Host, to: Host): Pipe {
  return {
    link: network.link(from, to),
    from,
    to,
    busyUntil: 0,
    parked: undefined,
    queuedBytes: 0,
    frames: 0,
    helloAt: 0,
  };
}
