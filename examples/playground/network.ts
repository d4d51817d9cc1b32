/**
 * The in-memory transport with a delay and with faults. Like TCP, a blocked connection loses nothing: its frames wait.
 * @module
 */
import {
  type Connection,
  type ConnectionHandler,
  type Listener,
  memoryNetwork,
  type Transport,
} from "viewstamp/transports/memory";

/** Long enough to see an entry before it is committed. */
const LATENCY_MS = 40;

export class Network {
  readonly paused: Set<string> = new Set();
  readonly cutOff: Set<string> = new Set();
  readonly #memory = memoryNetwork();

  /** The transport of one node or client. Every connection has a dialer, so only that end applies the faults. */
  transportOf(owner: string): Transport {
    const inner = this.#memory.transport();
    return {
      listen: (url, accept, options) => inner.listen(url, accept, options),
      dial: (url, handler) => {
        const peer = url.replace("memory://", "");
        return new DelayedConnection(inner, url, handler, () => this.#isBlocked(owner, peer));
      },
    };
  }

  /** A node's transport. `crash` breaks its connections, as the end of its process would, and it makes no new ones. */
  crashable(owner: string): { readonly transport: Transport; readonly crash: () => void } {
    const inner = this.transportOf(owner);
    const open = new Set<Connection>();
    let listener: Promise<Listener> | undefined;
    let hasCrashed = false;
    const tracked = (handler: ConnectionHandler, connection: () => Connection): ConnectionHandler => ({
      opened: () => handler.opened(),
      received: (frame) => handler.received(frame),
      closed: (closed) => {
        open.delete(connection());
        handler.closed(closed);
      },
    });
    const transport: Transport = {
      dial: (url, handler) => {
        const connection: Connection = inner.dial(
          url,
          tracked(handler, () => connection),
        );
        open.add(connection);
        if (hasCrashed) connection.close("killed", true);
        return connection;
      },
      listen: (url, accept, options) => {
        const accepted = (connection: Connection): ConnectionHandler => {
          open.add(connection);
          return tracked(accept(connection), () => connection);
        };
        listener = inner.listen(url, accepted, options);
        return listener;
      },
    };
    const crash = (): void => {
      hasCrashed = true;
      for (const connection of open) connection.close("killed", true);
      void listener?.then((one) => one.close());
    };
    return { transport, crash };
  }

  #isBlocked(one: string, other: string): boolean {
    return this.paused.has(one) || this.paused.has(other) || this.cutOff.has(one) !== this.cutOff.has(other);
  }
}

class DelayedConnection implements Connection {
  readonly queuedBytes = 0;
  readonly #handler: ConnectionHandler;
  readonly #isBlocked: () => boolean;
  /** What is on its way in either direction, oldest first. */
  readonly #inFlight: { readonly dueAt: number; readonly deliver: () => void }[] = [];
  #inner: Connection | undefined;
  #isClosed = false;

  constructor(transport: Transport, url: string, handler: ConnectionHandler, isBlocked: () => boolean) {
    this.#handler = handler;
    this.#isBlocked = isBlocked;
    const receive = (deliver: () => void): void => this.#later(() => this.#isClosed || deliver());
    this.#later(() => {
      this.#inner = transport.dial(url, {
        opened: () => receive(() => handler.opened()),
        received: (frame) => receive(() => handler.received(frame)),
        closed: ({ refused, reason }) => receive(() => this.#end(refused, reason)),
      });
    });
  }

  send(frame: Uint8Array): void {
    const copy = frame.slice();
    if (!this.#isClosed) this.#later(() => this.#inner?.send(copy));
  }

  close(reason: string, abrupt?: boolean): void {
    if (this.#inner === undefined) this.#inFlight.length = 0;
    else this.#later(() => this.#inner?.close(reason, abrupt));
    this.#end(false, reason);
  }

  #end(refused: boolean, reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    setTimeout(() => this.#handler.closed({ refused, reason }));
  }

  #later(deliver: () => void): void {
    if (this.#inFlight.push({ dueAt: performance.now() + LATENCY_MS, deliver }) === 1) this.#schedule(LATENCY_MS);
  }

  #schedule(ms: number): void {
    setTimeout(() => {
      if (this.#isBlocked() && this.#inFlight.length > 0) return this.#schedule(LATENCY_MS);
      const firstLater = this.#inFlight.findIndex(({ dueAt }) => dueAt > performance.now());
      const due = this.#inFlight.splice(0, firstLater === -1 ? this.#inFlight.length : firstLater);
      const [next] = this.#inFlight;
      if (next !== undefined) this.#schedule(next.dueAt - performance.now());
      for (const { deliver } of due) deliver();
    }, ms);
  }
}
