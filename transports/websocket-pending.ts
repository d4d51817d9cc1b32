/**
 * The sockets whose other end has proved nothing yet. Each has a deadline, and their number is bounded.
 * @module
 */
import type { Duplex } from "node:stream";
import type { HandshakeLimits } from "../src/protocol/transport.ts";

export class PendingSockets {
  readonly #limits: HandshakeLimits | undefined;
  /** Oldest first. */
  readonly #deadlines = new Map<Duplex, ReturnType<typeof setTimeout>>();

  constructor(limits: HandshakeLimits | undefined) {
    this.#limits = limits;
  }

  /** Starts the socket's deadline, or starts it again. The caller must call `delete` when the socket closes. */
  add(socket: Duplex): void {
    if (this.#limits === undefined || socket.destroyed) return;
    this.delete(socket);
    // If the newest were refused instead, idle sockets could lock out every peer. A real handshake ends long before it is the oldest.
    for (const oldest of this.#deadlines.keys()) {
      if (this.#deadlines.size < this.#limits.maxPending) break;
      this.#drop(oldest);
    }
    this.#deadlines.set(
      socket,
      setTimeout(() => this.#drop(socket), this.#limits.timeoutMs),
    );
  }

  has(socket: Duplex): boolean {
    return this.#deadlines.has(socket);
  }

  delete(socket: Duplex): void {
    clearTimeout(this.#deadlines.get(socket));
    this.#deadlines.delete(socket);
  }

  #drop(socket: Duplex): void {
    this.delete(socket);
    socket.destroy();
  }
}
