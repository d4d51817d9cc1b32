/**
 * Connects a node to itself without a socket. Its advertised address may be one that only others can reach.
 * @module
 */
import { canonicalUrl } from "../../../kernel/client/connection/cluster-list.ts";
import type { Connection, ConnectionHandler, Transport } from "../../../kernel/protocol/transport.ts";
import type { HttpNode } from "../../../kernel/replica/monitor.ts";

/** The node's transport, except that a dial of the address `own` uses no socket. */
export function withLoopback({ transport, accept }: HttpNode, own: () => string): Transport {
  return {
    dial: (url, handler) =>
      canonicalUrl(url) === canonicalUrl(own()) ? dialLoopback(accept, handler) : transport.dial(url, handler),
    listen: (...all) => transport.listen(...all),
  };
}

function dialLoopback(accept: HttpNode["accept"], dialer: ConnectionHandler): Connection {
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
