// Fakes around the replica driver: a network that can be cut, a disk that is slow on purpose, a scripted core.

import type { ClusterInfo } from "../../../src/kernel/protocol/client-messages.ts";
import { ViewstampError } from "../../../src/kernel/protocol/errors.ts";
import type { ReplicatedMachine, SupportedVersions } from "../../../src/kernel/protocol/machine.ts";
import { CORE_DEFAULTS, type CoreOptions } from "../../../src/kernel/protocol/options.ts";
import type {
  Done,
  DurableState,
  SnapshotWriter,
  Storage,
  StorageRecord,
} from "../../../src/kernel/protocol/storage.ts";
import type { Connection, ConnectionHandler, Listener, Transport } from "../../../src/kernel/protocol/transport.ts";
import { ORIGIN, type Viewstamp } from "../../../src/kernel/protocol/view.ts";
import type {
  CoreLike,
  CoreStart,
  DriverLimits,
  MakeCoreFactory,
  ReplicaEvent,
  ReplicaSetup,
} from "../../../src/kernel/replica/contract.ts";
import { DRIVER_LIMITS } from "../../../src/kernel/replica/contract.ts";
import type { ReplicaDriver } from "../../../src/kernel/replica/replica.ts";
import { createDriver } from "../../../src/kernel/replica/start.ts";
import type { CoreEvent, Effect } from "../../../src/kernel/rsm/events.ts";
import { plainMachine } from "../../harness/plain-machine.ts";
import { VirtualClock } from "../../harness/virtual-clock.ts";

/** One end of a fake connection. */
export class End implements Connection {
  queuedBytes = 0;
  readonly sent: Uint8Array[] = [];
  handler: ConnectionHandler | undefined;
  other: End | undefined;
  /** Frames vanish, and neither end is told. */
  silent = false;
  closedWith: string | undefined;
  readonly #clock: VirtualClock;
  #gone = false;

  constructor(clock: VirtualClock) {
    this.#clock = clock;
  }

  send(frame: Uint8Array): void {
    if (this.#gone) return;
    this.sent.push(frame);
    if (this.silent) return;
    const other = this.other;
    this.#clock.setTimer(1, () => {
      if (other !== undefined && !other.#gone) other.handler?.received(frame);
    });
  }

  close(reason: string): void {
    if (this.#gone) return;
    this.closedWith = reason;
    this.lose(reason);
    if (!this.silent) this.#clock.setTimer(1, () => this.other?.lose(reason));
  }

  lose(reason: string): void {
    if (this.#gone) return;
    this.#gone = true;
    this.#clock.setTimer(0, () => this.handler?.closed({ refused: false, reason }));
  }
}

export interface Dial {
  readonly url: string;
  readonly at: number;
  readonly near: End;
  readonly far: End;
}

export class Net implements Transport {
  readonly dials: Dial[] = [];
  readonly #clock: VirtualClock;
  readonly #accepts: Map<string, (connection: Connection) => ConnectionHandler> = new Map();
  /** Dials to these addresses are never answered. */
  readonly mute: Set<string> = new Set();

  constructor(clock: VirtualClock) {
    this.#clock = clock;
  }

  dial(url: string, handler: ConnectionHandler): End {
    const near = new End(this.#clock);
    const far = new End(this.#clock);
    near.other = far;
    far.other = near;
    near.handler = handler;
    this.dials.push({ url, at: this.#clock.now(), near, far });
    this.#clock.setTimer(1, () => this.#arrive(url, near, far));
    return near;
  }

  #arrive(url: string, near: End, far: End): void {
    if (this.mute.has(url)) return;
    const accept = this.#accepts.get(url);
    if (accept === undefined) {
      near.handler?.closed({ refused: true, reason: "refused" });
      return;
    }
    far.handler = accept(far);
    far.handler.opened();
    near.handler?.opened();
  }

  listen(url: string, accept: (connection: Connection) => ConnectionHandler): Promise<Listener> {
    if (this.#accepts.has(url)) return Promise.reject(new ViewstampError("AddressInUse", `${url} is taken`));
    this.#accepts.set(url, accept);
    return Promise.resolve({
      url,
      close: () => {
        this.#accepts.delete(url);
        return Promise.resolve();
      },
    });
  }

  /** The newest dial to `url`. */
  last(url: string): Dial {
    const dial = this.dials.filter((one) => one.url === url).at(-1);
    if (dial === undefined) throw new Error(`nobody has dialed ${url}`);
    return dial;
  }

  dialsTo(url: string): Dial[] {
    return this.dials.filter((one) => one.url === url);
  }
}

/** The far end of a connection, scripted by the test. */
export class FakeEndpoint implements ConnectionHandler {
  readonly frames: Uint8Array[] = [];
  open = false;
  lost = false;
  onFrame: (frame: Uint8Array) => void = () => {};

  opened(): void {
    this.open = true;
  }

  received(frame: Uint8Array): void {
    this.frames.push(frame);
    this.onFrame(frame);
  }

  closed(): void {
    this.lost = true;
  }
}

export const NOTHING_DURABLE: DurableState = {
  identity: { incarnation: "a1", clusterId: "c1" },
  machines: undefined,
  setAside: undefined,
  view: undefined,
  promised: undefined,
  accepted: undefined,
  level: undefined,
  snapshot: undefined,
  base: ORIGIN,
  entries: [],
};

/** Takes `writeMs` for everything; `hold` lets writes wait until `release`. */
export class Disk implements Storage {
  readonly writes: (readonly StorageRecord[])[] = [];
  readonly calls: string[] = [];
  state: DurableState = NOTHING_DURABLE;
  place = "the disk of the test";
  openError: Error | undefined;
  writeError: Error | undefined;
  hold = false;
  chunks: Uint8Array[] = [];
  writeMs = 1;
  /** Says that the data is another's. */
  lose: (error: Error) => void = () => {};
  readonly #clock: VirtualClock;
  #held: (() => void)[] = [];

  constructor(clock: VirtualClock) {
    this.#clock = clock;
  }

  open(
    done: (error: Error | undefined, state: DurableState | undefined) => void,
    failed: (error: Error) => void = () => {},
  ): void {
    this.lose = failed;
    this.calls.push("open");
    this.#clock.setTimer(1, () => done(this.openError, this.openError === undefined ? this.state : undefined));
  }

  write(records: readonly StorageRecord[], done: Done): void {
    this.calls.push("write");
    this.writes.push(records);
    const error = this.writeError;
    const finish = (): void => void this.#clock.setTimer(this.writeMs, () => done(error));
    if (this.hold) this.#held.push(finish);
    else finish();
  }

  release(count: number = this.#held.length): void {
    for (const finish of this.#held.splice(0, count)) finish();
  }

  writeSnapshot(): SnapshotWriter {
    this.calls.push("writeSnapshot");
    const chunks: Uint8Array[] = [];
    return {
      write: (chunk, done) => {
        chunks.push(chunk);
        this.#clock.soon(() => done(this.writeError));
      },
      commit: (done) => {
        this.calls.push("commit");
        this.chunks = chunks;
        this.#clock.setTimer(1, () => done(this.writeError));
      },
      abort: () => this.calls.push("abort"),
    };
  }

  readSnapshotChunk(
    _at: Viewstamp,
    index: number,
    done: (error: Error | undefined, chunk: Uint8Array | undefined) => void,
  ): void {
    const chunk = this.chunks[index];
    this.#clock.setTimer(1, () => done(chunk === undefined ? new Error("gone") : undefined, chunk));
  }

  setAside(reason: string, clusterId: string | undefined, done: Done): void {
    this.calls.push("setAside");
    this.state = { ...NOTHING_DURABLE, identity: undefined, setAside: { reason, clusterId } };
    this.#clock.setTimer(1, () => done(undefined));
  }

  close(done: Done): void {
    this.calls.push("close");
    this.#clock.setTimer(1, () => done(undefined));
  }
}

export const CLUSTER_INFO: ClusterInfo = {
  type: "news",
  vid: 0,
  clusterId: "",
  primary: "",
  primaryUrl: "",
  active: false,
  urls: [],
};

/** Does what the test says. */
export class Script implements CoreLike {
  readonly tickMs = 50;
  nextTickAt = 0;
  awaitsIterationEnd = true;
  readonly seen: CoreEvent[] = [];
  start: CoreStart | undefined;
  id: string | undefined = "c1";
  /** Known, and not durable yet. */
  newId: string | undefined;
  answer: (event: CoreEvent) => readonly Effect[] = () => [];

  step(event: CoreEvent, now: number): readonly Effect[] {
    if (event.type === "tick") this.nextTickAt = now + this.tickMs;
    this.seen.push(event);
    return this.answer(event);
  }

  clusterId(mustBeDurable: boolean): string | undefined {
    return mustBeDurable ? this.id : (this.newId ?? this.id);
  }

  clusterInfo(): ClusterInfo {
    return CLUSTER_INFO;
  }

  /** What it has seen of one type, in order. */
  of<T extends CoreEvent["type"]>(type: T): Extract<CoreEvent, { type: T }>[] {
    return this.seen.filter((event): event is Extract<CoreEvent, { type: T }> => event.type === type);
  }
}

export const ABLE: readonly SupportedVersions[] = [{ name: "kv", versions: [1] }];

const machine: ReplicatedMachine = {
  ...plainMachine(ABLE),
  versions: [{ name: "kv", version: 1 }],
  begin: () => {},
  upgrade: () => true,
  dryRunMigration: () => ({ next: () => ({ done: true, value: true }) }),
  apply: () => ({ reply: new Uint8Array(0), notices: [] }),
  query: () => new Uint8Array(0),
  endSession: () => [],
  tick: () => [],
  access: (kind) => ({ needs: [], grows: kind === "command" }),
  nextDeadline: () => undefined,
  outstanding: () => [],
  snapshot: () => [][Symbol.iterator](),
  restore: () => ({ chunk: () => {}, check: () => {}, finish: () => {} }),
};

/** A replica "a" at fake://a with a scripted core, on a clock of its own or a shared one. */
export class Stage {
  readonly clock: VirtualClock;
  readonly net: Net;
  readonly disk: Disk;
  readonly core: Script = new Script();
  readonly events: ReplicaEvent[] = [];
  readonly restored: Uint8Array[] = [];
  /** What restoring a chunk takes. */
  /** So long the core takes to wake. */
  wakeMs = 0;
  restoreMs = 0;
  readonly lives: CoreStart[] = [];
  setup: ReplicaSetup;

  constructor(clock: VirtualClock = new VirtualClock(), net: Net = new Net(clock), id = "a") {
    this.clock = clock;
    this.net = net;
    this.disk = new Disk(clock);
    const makeCoreFactory: MakeCoreFactory = () => ({
      restore: () => ({ chunk: (bytes) => this.#restore(bytes), finish: () => {} }),
      createCore: (start) => {
        this.core.start = start;
        this.lives.push(start);
        this.clock.jump(this.wakeMs);
        return this.core;
      },
    });
    this.setup = {
      id,
      cluster: ["a", "b"].map((one) => ({ id: one, url: `fake://${one}` })),
      listen: `fake://${id}`,
      advertise: `fake://${id}`,
      storage: this.disk,
      transport: net,
      machine: () => machine,
      options: CORE_DEFAULTS,
      limits: DRIVER_LIMITS,
      environment: clock,
      runtime: "test",
      makeCoreFactory,
      observer: (event) => void this.events.push(event),
      tap: undefined,
    };
  }

  #restore(bytes: Uint8Array): void {
    this.clock.jump(this.restoreMs);
    this.restored.push(bytes);
  }

  /** Starts it, and gives it 20 ms. */
  async start(options: Partial<CoreOptions> = {}, limits: Partial<DriverLimits> = {}): Promise<ReplicaDriver> {
    this.setup = {
      ...this.setup,
      options: { ...this.setup.options, ...options },
      limits: { ...this.setup.limits, ...limits },
    };
    let failure: ViewstampError | undefined;
    const replica = createDriver(this.setup, (error) => {
      failure = error;
    });
    await this.clock.advance(20);
    if (failure !== undefined) throw failure;
    return replica;
  }

  of<E extends ReplicaEvent["event"]>(event: E): Extract<ReplicaEvent, { event: E }>[] {
    return this.events.filter((one): one is Extract<ReplicaEvent, { event: E }> => one.event === event);
  }
}
