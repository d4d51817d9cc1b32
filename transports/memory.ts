/**
 * A network inside one process. It runs a whole cluster in a test or a demonstration without sockets.
 *
 * @example
 * ```ts
 * import { memory } from "viewstamp/transports/memory";
 *
 * const transport = memory();
 * const listener = await transport.listen("memory://a", () => handler);
 * const connection = transport.dial("memory://a", handler);
 * ```
 * @module
 */
import { ViewstampError } from "../src/kernel/protocol/errors.ts";
import {
  type Closed,
  type Connection,
  type ConnectionHandler,
  type Listener,
  MAX_FRAME_BYTES,
  type Transport,
} from "../src/kernel/protocol/transport.ts";

export type { Closed, Connection, ConnectionHandler, Listener, Transport } from "../src/kernel/protocol/transport.ts";

/** An in-process network. Transports on the same network reach each other, and separate networks are isolated. */
export interface MemoryNetwork {
  /** Creates a transport on this network. */
  transport(): Transport;
}

/**
 * Creates an isolated network.
 *
 * @example
 * ```ts
 * const network = memoryNetwork();
 * const [server, client] = [memory(network), memory(network)];
 * ```
 */
export function memoryNetwork(): MemoryNetwork {
  const queue = new TaskQueue();
  const listeners = new Map<string, MemoryListener>();
  return { transport: () => new MemoryTransport(queue, listeners) };
}

/**
 * Creates a transport on `network`, or on a new network by default. An address is `memory://name`.
 *
 * Frames are copied when they are sent. They arrive in a later iteration of the event loop, in the order in which they
 * were sent, even across connections.
 */
export function memory(network: MemoryNetwork = memoryNetwork()): Transport {
  return network.transport();
}

const addressShape = /^memory:\/\/[\w.:-]+$/;
const lost = "connection lost";

/**
 * Taken from the module where possible, because a test's fake timers replace the global one and would stop all
 * delivery.
 */
const immediate: ((task: () => void) => unknown) | undefined =
  globalThis.process?.getBuiltinModule?.("node:timers")?.setImmediate ?? globalThis.setImmediate;

/** Microtasks would starve timers and I/O under a steady load. */
const nextIteration = (task: () => void): unknown => (immediate === undefined ? setTimeout(task, 0) : immediate(task));

/** Orders all events of a network. A task that is queued in one iteration of the event loop runs in the next. */
class TaskQueue {
  #tasks: (() => void)[] = [];
  #scheduled = false;

  next(task: () => void): void {
    this.#tasks.push(task);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    nextIteration(() => this.#run());
  }

  #run(): void {
    const tasks = this.#tasks;
    let done = 0;
    this.#tasks = [];
    this.#scheduled = false;
    try {
      while (done < tasks.length) tasks[done++]!();
    } finally {
      // If a handler throws, the remaining tasks run in the next iteration, ahead of newer ones.
      if (done < tasks.length) {
        this.#tasks = [...tasks.slice(done), ...this.#tasks];
        this.#schedule();
      }
    }
  }
}

class MemoryEnd implements Connection {
  readonly #queue: TaskQueue;
  readonly #handler: ConnectionHandler;
  readonly #ended: () => void;
  #peer: MemoryEnd | undefined;
  /** While `closing`, queued frames are still delivered, but nothing more is received. */
  #phase: "opening" | "open" | "closing" | "ended" = "opening";
  #queuedBytes = 0;

  constructor(
    queue: TaskQueue,
    handlerOf: (connection: Connection) => ConnectionHandler,
    ended: () => void = () => {},
  ) {
    this.#queue = queue;
    this.#ended = ended;
    this.#handler = handlerOf(this);
  }

  get queuedBytes(): number {
    return this.#phase === "ended" ? 0 : this.#queuedBytes;
  }

  join(peer: MemoryEnd): void {
    this.#peer = peer;
    peer.#peer = this;
  }

  open(): void {
    if (this.#phase !== "opening") return;
    this.#phase = "open";
    this.#handler.opened();
  }

  receive(frame: Uint8Array): void {
    if (this.#phase === "open") this.#handler.received(frame);
  }

  end(reason: string, refused = false): void {
    if (this.#phase === "ended") return;
    this.#phase = "ended";
    this.#notifyClosed({ refused, reason });
  }

  send(frame: Uint8Array): void {
    if (this.#phase !== "open") return;
    if (frame.byteLength > MAX_FRAME_BYTES) {
      this.#cut(`a frame of ${frame.byteLength} bytes exceeds the limit of ${MAX_FRAME_BYTES}`);
      return;
    }
    const copy = new Uint8Array(frame);
    this.#queuedBytes += copy.byteLength;
    this.#queue.next(() => {
      this.#queuedBytes -= copy.byteLength;
      if (this.#phase !== "ended") this.#peer?.receive(copy);
    });
  }

  close(reason: string, abrupt = false): void {
    if (this.#phase === "ended") return;
    if (abrupt || this.#phase === "opening") {
      this.#cut(reason);
      return;
    }
    this.#phase = "closing";
    this.#queue.next(() => {
      this.#peer?.end(reason);
      this.end(reason);
    });
  }

  #cut(reason: string): void {
    this.#phase = "ended";
    this.#queue.next(() => {
      this.#notifyClosed({ refused: false, reason });
      this.#peer?.end(lost);
    });
  }

  #notifyClosed(closed: Closed): void {
    this.#ended();
    this.#handler.closed(closed);
  }
}

class MemoryListener implements Listener {
  readonly url: string;
  readonly #queue: TaskQueue;
  readonly #listeners: Map<string, MemoryListener>;
  readonly #accept: (connection: Connection) => ConnectionHandler;
  readonly #ends = new Set<MemoryEnd>();

  constructor(
    url: string,
    queue: TaskQueue,
    listeners: Map<string, MemoryListener>,
    accept: (connection: Connection) => ConnectionHandler,
  ) {
    this.url = url;
    this.#queue = queue;
    this.#listeners = listeners;
    this.#accept = accept;
    listeners.set(url, this);
  }

  take(client: MemoryEnd): void {
    const server = new MemoryEnd(this.#queue, this.#accept, () => this.#ends.delete(server));
    this.#ends.add(server);
    server.join(client);
    server.open();
    client.open();
  }

  close(): Promise<void> {
    if (this.#listeners.get(this.url) === this) this.#listeners.delete(this.url);
    for (const end of this.#ends) end.close("the listener was closed", true);
    return new Promise((resolve) => this.#queue.next(resolve));
  }
}

class MemoryTransport implements Transport {
  readonly #queue: TaskQueue;
  readonly #listeners: Map<string, MemoryListener>;

  constructor(queue: TaskQueue, listeners: Map<string, MemoryListener>) {
    this.#queue = queue;
    this.#listeners = listeners;
  }

  dial(url: string, handler: ConnectionHandler): Connection {
    const end = new MemoryEnd(this.#queue, () => handler);
    this.#queue.next(() => {
      const listener = this.#listeners.get(url);
      if (listener !== undefined) listener.take(end);
      else end.end(this.refusal(url) ?? `nothing listens at ${url}`, addressShape.test(url));
    });
    return end;
  }

  refusal(url: string): string | undefined {
    return addressShape.test(url) ? undefined : `not an address of the form memory://name: ${url}`;
  }

  async listen(url: string, accept: (connection: Connection) => ConnectionHandler): Promise<Listener> {
    if (!addressShape.test(url)) {
      throw new ViewstampError("InvalidOptions", `cannot listen at ${url}: use an address of the form memory://name`);
    }
    if (this.#listeners.has(url)) {
      throw new ViewstampError("AddressInUse", `${url} is in use: close its listener first, or choose another name`, {
        data: { url },
      });
    }
    return new MemoryListener(url, this.#queue, this.#listeners, accept);
  }
}
