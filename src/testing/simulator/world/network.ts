/**
 * The simulated network. Each direction between two hosts has a delay and a rate, and can be cut. Like TCP, a
 * connection keeps its frames in order and holds them while the link is cut.
 * @module
 */

import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { Listener, Transport } from "../../../kernel/protocol/transport.ts";
import { type Accept, type Carrier, dial, type Listening, type SimConnection } from "./connection.ts";
import type { FrameFaults, Link } from "./link.ts";
import type { Host, SimProcess } from "./process.ts";
import type { Random } from "./random.ts";
import type { World } from "./world.ts";

const NO_FRAME_FAULTS: FrameFaults = { drop: 0, repeat: 0, reorder: 0 };

const FAST: Link = { delay: { min: 0.1, max: 1, rare: 10 }, rate: 100_000, cut: false, refuses: false };
const RARE = 0.01;

export class Network implements Carrier {
  readonly world: World;
  readonly random: Random;
  /** Applies to frames after the hello, between hosts for which `hasFrameFaults` holds. */
  frameFaults: FrameFaults = NO_FRAME_FAULTS;
  hasFrameFaults: (from: Host, to: Host) => boolean = () => true;
  /** Called before each frame is sent. The frame is dropped if this returns false or kills the sender. */
  mayLeave: ((from: Host, to: Host, frame: Uint8Array) => boolean) | undefined;
  /** Removes lost messages from a frame. Returns `undefined` if none is left. */
  filterFrame: ((from: Host, to: Host, frame: Uint8Array) => Uint8Array | undefined) | undefined;
  /** Called with every frame that is sent. */
  watch: ((from: Host, to: Host, frame: Uint8Array) => void) | undefined;
  readonly #links: Map<string, Link> = new Map();
  readonly #hosts: Map<string, Host> = new Map();
  readonly #listening: Map<string, Listening> = new Map();
  readonly #open: Set<SimConnection> = new Set();
  readonly #healed: Map<Link, (() => void)[]> = new Map();
  /** Every host that has used a transport, including clients, which have no address. */
  readonly #dialers: Map<string, Host> = new Map();
  #usual: Link = FAST;
  #connections = 0;

  constructor(world: World) {
    this.world = world;
    this.random = world.random.fork("network");
  }

  /** Sets the delay and rate of all links, now and after faults. */
  setUsual(link: Pick<Link, "delay" | "rate">): void {
    this.#usual = { ...FAST, ...link };
    for (const one of this.#links.values()) Object.assign(one, { delay: { ...link.delay }, rate: link.rate });
  }

  get usual(): Link {
    return this.#usual;
  }

  /** Gives the host an address at which it can be dialed. */
  register(host: Host): string {
    const url = `memory://${host.name}`;
    this.#hosts.set(url, host);
    return url;
  }

  hostAt(url: string): Host | undefined {
    return this.#hosts.get(url);
  }

  /** Whether the host has an address, as only nodes do. */
  isNode(host: Host): boolean {
    return [...this.#hosts.values()].includes(host);
  }

  link(from: Host, to: Host): Link {
    const key = `${from.name}>${to.name}`;
    let link = this.#links.get(key);
    if (link === undefined) {
      link = { ...this.#usual, delay: { ...this.#usual.delay } };
      this.#links.set(key, link);
    }
    return link;
  }

  /** Cuts one direction. Frames are held until it heals. */
  cut(from: Host, to: Host): void {
    const link = this.link(from, to);
    if (!link.cut) this.world.trace.log(from.name, `-/> ${to.name} is cut`);
    link.cut = true;
  }

  heal(from: Host, to: Host): void {
    const link = this.link(from, to);
    if (!link.cut) return;
    link.cut = false;
    this.world.trace.log(from.name, `-> ${to.name} is whole again`);
    const waiting = this.#healed.get(link) ?? [];
    this.#healed.delete(link);
    for (const go of waiting) go();
  }

  /** Ends the frame faults. A connection that lost a frame is reset, because TCP never skips data. */
  calm(): void {
    this.frameFaults = NO_FRAME_FAULTS;
    for (const connection of this.connections()) if (connection.lostFrame) connection.reset();
  }

  /** Restores every link and ends the frame faults. */
  healAll(): void {
    this.calm();
    for (const link of this.#links.values())
      Object.assign(link, { delay: { ...this.#usual.delay }, rate: this.#usual.rate, refuses: false });
    const hosts = [...this.#hosts.values(), ...this.#dialers.values()];
    for (const from of hosts) for (const to of hosts) this.heal(from, to);
  }

  /** Calls back when the link is not cut, which may be at once. */
  whenHealed(link: Link, go: () => void): void {
    if (!link.cut) return go();
    this.#healed.getOrInsert(link, []).push(go);
  }

  delay(link: Link): number {
    const { min, max, rare } = link.delay;
    return this.random.between(min, this.random.chance(RARE) ? rare : max);
  }

  /** The open connections, in the order they were made. */
  connections(): SimConnection[] {
    return [...this.#open];
  }

  nextConnection(): number {
    return ++this.#connections;
  }

  track(connection: SimConnection, open: boolean): void {
    if (open) this.#open.add(connection);
    else this.#open.delete(connection);
  }

  listeningAt(url: string): Listening | undefined {
    const listening = this.#listening.get(url);
    return listening?.proc.alive ? listening : undefined;
  }

  /** The transport of one process. */
  transport(proc: SimProcess): Transport {
    this.#dialers.set(proc.host.name, proc.host);
    return {
      dial: (url, handler) => dial(this, proc, url, handler),
      listen: (url, accept) => this.#listen(proc, url, accept),
    };
  }

  #listen(proc: SimProcess, url: string, accept: Accept): Promise<Listener> {
    if (this.listeningAt(url) !== undefined)
      return Promise.reject(new ViewstampError("AddressInUse", `${url} is taken by another process`));
    this.#listening.set(url, { proc, accept });
    this.world.touch();
    return Promise.resolve({ url, close: () => this.#unlisten(proc, url) });
  }

  #unlisten(proc: SimProcess, url: string): Promise<void> {
    this.world.touch();
    if (this.#listening.get(url)?.proc === proc) this.#listening.delete(url);
    for (const connection of this.connections())
      if (connection.acceptedBy(proc)) connection.closeBy(proc, "the listener is closed");
    return Promise.resolve();
  }
}
