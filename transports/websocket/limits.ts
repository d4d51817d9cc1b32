/**
 * Bounds the time, the descriptors and the memory that a listener spends on sockets while it waits for their other
 * ends.
 * @module
 */
import type { Duplex } from "node:stream";
import type { HandshakeLimits, ListenOptions } from "../../src/kernel/protocol/transport.ts";

/** An estimate of the memory of a socket with its HTTP parser, and also of a parsed request. */
export const SOCKET_BYTES: number = 16 * 1024;
const WARN_EVERY_MS = 60_000;

export class SocketLimits {
  readonly idleTimeoutMs: number;
  readonly buffers: BufferBudget;
  readonly #handshake: HandshakeLimits | undefined;
  readonly #spareClients: () => number;
  /** Applies to each of the two groups below. */
  readonly #maxSockets: number;
  /** Sockets that have neither sent an HTTP request nor finished a WebSocket handshake. */
  readonly #pending = new SocketDeadlines();
  /** HTTP connections that wait for a further request, for more of a body, or for buffer space to write. */
  readonly #idle = new SocketDeadlines();

  constructor(options: ListenOptions, idleTimeoutMs: number) {
    const { handshake, spareClients = () => 0, maxBufferedBytes = Number.POSITIVE_INFINITY, warn } = options;
    this.idleTimeoutMs = idleTimeoutMs;
    this.buffers = new BufferBudget(maxBufferedBytes, warn);
    this.#handshake = handshake;
    this.#spareClients = spareClients;
    this.#maxSockets = maxBufferedBytes / SOCKET_BYTES / 2;
  }

  /** Starts the handshake deadline, unless it is running. The caller must call `closed` when the socket closes. */
  awaitHandshake(socket: Duplex, expiring?: () => void): void {
    this.#idle.clear(socket);
    if (this.#handshake === undefined || this.#pending.has(socket)) return;
    this.#pending.start(socket, this.#handshake.timeoutMs, () => {
      expiring?.();
      socket.destroy();
    });
    this.#evict();
  }

  /** Restarts the idle deadline. By default the socket is destroyed when it passes. */
  awaitProgress(socket: Duplex, expired?: () => void): void {
    this.#pending.clear(socket);
    this.#idle.start(socket, this.idleTimeoutMs, expired);
    this.#evict();
  }

  stopWaiting(socket: Duplex): void {
    this.#pending.clear(socket);
    this.#idle.clear(socket);
  }

  closed(socket: Duplex): void {
    this.stopWaiting(socket);
    this.buffers.release(socket, Number.POSITIVE_INFINITY);
  }

  /** Closes the oldest sockets. Refusing the newest instead would let idle sockets lock out every peer. */
  #evict(): void {
    const maxPending = Math.min(this.#handshake?.maxPending ?? Number.POSITIVE_INFINITY, this.#maxSockets);
    this.#pending.shrinkTo(maxPending);
    // Idle connections borrow descriptors that are reserved for others and unused. Half of the handshakes' share stays
    // free, because a relayed client takes a second descriptor after this check.
    const unused = this.#spareClients() + (maxPending - this.#pending.size) / 2;
    this.#idle.shrinkTo(Math.min(Math.max(1, unused), this.#maxSockets));
  }
}

class SocketDeadlines {
  /** Oldest first. */
  readonly #timers = new Map<Duplex, ReturnType<typeof setTimeout>>();

  get size(): number {
    return this.#timers.size;
  }

  has(socket: Duplex): boolean {
    return this.#timers.has(socket);
  }

  start(socket: Duplex, ms: number, expired: () => void = () => socket.destroy()): void {
    this.clear(socket);
    if (socket.destroyed) return;
    const expire = (): void => {
      this.clear(socket);
      expired();
    };
    this.#timers.set(socket, setTimeout(expire, ms));
  }

  clear(socket: Duplex): void {
    clearTimeout(this.#timers.get(socket));
    this.#timers.delete(socket);
  }

  shrinkTo(size: number): void {
    for (const oldest of this.#timers.keys()) {
      if (this.#timers.size <= size) return;
      this.clear(oldest);
      oldest.destroy();
    }
  }
}

/**
 * Counts incomplete frames, pipelined requests and unread responses. Over the limit, the longest-stalled socket is
 * closed.
 */
export class BufferBudget {
  readonly #maxBytes: number;
  readonly #warn: ListenOptions["warn"];
  /** Ordered by when each socket last made progress. */
  readonly #held = new Map<Duplex, number>();
  #bytes = 0;
  #warnedAt = Number.NEGATIVE_INFINITY;

  constructor(maxBytes: number, warn: ListenOptions["warn"]) {
    this.#maxBytes = maxBytes;
    this.#warn = warn;
  }

  hold(socket: Duplex, bytes: number): void {
    if (bytes === 0 || socket.destroyed) return;
    this.#held.set(socket, (this.#held.get(socket) ?? 0) + bytes);
    this.#bytes += bytes;
    for (const [oldest, held] of this.#held) {
      if (this.#bytes <= this.#maxBytes) return;
      this.release(oldest, held);
      oldest.destroy();
      if (performance.now() - this.#warnedAt < WARN_EVERY_MS) continue;
      this.#warnedAt = performance.now();
      this.#warn?.(
        `closing stalled connections, because their buffers exceed ${this.#maxBytes} bytes: raise the heap limit`,
      );
    }
  }

  /** Also records progress, even for 0 bytes. */
  release(socket: Duplex, bytes: number): void {
    const held = this.#held.get(socket);
    if (held === undefined) return;
    this.#held.delete(socket);
    this.#bytes -= Math.min(held, bytes);
    if (held > bytes) this.#held.set(socket, held - bytes);
  }
}
