/**
 * Connections between the application's thread and its node's, over one message port.
 * @module
 */
import type { Connection, ConnectionHandler } from "../../kernel/protocol/transport.ts";

/** A bare buffer is a frame after its connection's number, which is cheaper to clone than an object. */
export type ChannelMessage =
  | ArrayBuffer
  | { readonly type: "dial" | "opened"; readonly id: number }
  | { readonly type: "read"; readonly id: number; readonly bytes: number }
  | { readonly type: "close"; readonly id: number; readonly reason: string };

export type Accept = (connection: Connection) => ConnectionHandler;
type Post = (message: ChannelMessage) => void;

const ID_BYTES = 4;
/** A port's queue has no bound, so the receiver reports its progress in steps of this size. */
const WINDOW_BYTES = 64 * 1024;

export class Channel {
  readonly post: Post;
  readonly #accept: Accept | undefined;
  readonly #ends: Map<number, ChannelEnd> = new Map();
  #lastId = 0;
  #closedBecause: string | undefined;

  /** One side accepts, and the other dials. */
  constructor(post: Post, accept?: Accept) {
    this.post = post;
    this.#accept = accept;
  }

  dial(handler: ConnectionHandler): Connection {
    const id = ++this.#lastId;
    const end = this.#add(id);
    end.handler = handler;
    if (this.#closedBecause === undefined) this.post({ type: "dial", id });
    else this.end(id, this.#closedBecause);
    return end;
  }

  receive(message: ChannelMessage): void {
    if (!("type" in message))
      return this.#ends.get(new DataView(message).getUint32(0))?.received(new Uint8Array(message, ID_BYTES));
    const { id } = message;
    switch (message.type) {
      case "dial": {
        const end = this.#add(id);
        this.post({ type: "opened", id });
        end.handler = this.#accept?.(end);
        return end.opened();
      }
      case "opened":
        return this.#ends.get(id)?.opened();
      case "read":
        return this.#ends.get(id)?.acknowledge(message.bytes);
      case "close":
        return this.end(id, message.reason);
    }
  }

  end(id: number, reason: string): void {
    this.#ends.get(id)?.closed(reason);
    this.#ends.delete(id);
  }

  /** Call when the node has stopped. Later dials fail with the same reason. */
  close(error: Error | undefined): void {
    const reason = `this process's node has stopped${error === undefined ? "" : `: ${error.message}`}`;
    this.#closedBecause = reason;
    for (const id of this.#ends.keys()) this.end(id, reason);
  }

  #add(id: number): ChannelEnd {
    const end = new ChannelEnd(this, id);
    this.#ends.set(id, end);
    return end;
  }
}

class ChannelEnd implements Connection {
  readonly hasDirectoryAccess = true;
  handler: ConnectionHandler | undefined;
  readonly #channel: Channel;
  readonly #id: number;
  #state: "dialing" | "open" | "closed" = "dialing";
  #unacknowledgedBytes = 0;
  #unreportedBytes = 0;

  constructor(channel: Channel, id: number) {
    this.#channel = channel;
    this.#id = id;
  }

  /** Up to one window may have been read without a report. */
  get queuedBytes(): number {
    return Math.max(0, this.#unacknowledgedBytes - WINDOW_BYTES);
  }

  send(frame: Uint8Array): void {
    if (this.#state !== "open") return;
    const buffer = new ArrayBuffer(ID_BYTES + frame.length);
    new DataView(buffer).setUint32(0, this.#id);
    new Uint8Array(buffer).set(frame, ID_BYTES);
    this.#unacknowledgedBytes += frame.length;
    this.#channel.post(buffer);
  }

  close(reason: string): void {
    if (this.#state === "closed") return;
    this.#channel.post({ type: "close", id: this.#id, reason });
    this.#channel.end(this.#id, reason);
  }

  opened(): void {
    if (this.#state !== "dialing") return;
    this.#state = "open";
    this.handler?.opened();
  }

  received(frame: Uint8Array): void {
    this.#unreportedBytes += frame.length;
    if (this.#unreportedBytes >= WINDOW_BYTES) {
      this.#channel.post({ type: "read", id: this.#id, bytes: this.#unreportedBytes });
      this.#unreportedBytes = 0;
    }
    this.handler?.received(frame);
  }

  acknowledge(bytes: number): void {
    this.#unacknowledgedBytes -= bytes;
  }

  closed(reason: string): void {
    const refused = this.#state === "dialing";
    this.#state = "closed";
    void Promise.resolve().then(() => this.handler?.closed({ refused, reason }));
  }
}
