/**
 * Connects a node to itself without a socket. Its advertised address may be one that only others can reach.
 * @module
 */
import type { Connection, ConnectionHandler } from "../../../kernel/protocol/transport.ts";

export function dialLoopback(
  accept: (connection: Connection) => ConnectionHandler,
  dialer: ConnectionHandler,
): Connection {
  const near = new LoopbackEnd();
  const far = new LoopbackEnd();
  near.other = far;
  far.other = near;
  near.handler = dialer;
  queueMicrotask(() => {
    if (near.hasClosed) return;
    far.handler = accept(far);
    far.handler.opened();
    dialer.opened();
  });
  return near;
}

class LoopbackEnd implements Connection {
  /** Frames are delivered before any further I/O. */
  readonly queuedBytes: number = 0;
  other: LoopbackEnd = this;
  handler: ConnectionHandler | undefined;
  hasClosed = false;

  send(frame: Uint8Array): void {
    const { other } = this;
    if (this.hasClosed || other.hasClosed) return;
    // The receiver owns its frame, but the sender may use this one again.
    const copy = frame.slice();
    queueMicrotask(() => {
      if (!other.hasClosed) other.handler?.received(copy);
    });
  }

  close(reason: string): void {
    if (this.hasClosed) return;
    this.hasClosed = true;
    queueMicrotask(() => {
      this.handler?.closed({ refused: false, reason });
      this.other.close(reason);
    });
  }
}
