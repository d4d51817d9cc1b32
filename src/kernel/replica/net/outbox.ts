/**
 * Batches outgoing messages. Each connection has an outbox, which collects its messages during an event-loop iteration
 * and sends them together at the end.
 * @module
 */
import type { Storage } from "../../protocol/storage.ts";
import type { Connection } from "../../protocol/transport.ts";
import type { UnreadBudget } from "./unread-budget.ts";

/** Answers up to this size are never refused for lack of space, and count against `UnreadBudget` only once sent. */
export const SHORT_BYTES: number = 4 * 1024;

/** A destination for messages. */
export interface Sink<M> {
  push(message: M): void;
  /** True once the connection has ended. Further messages are dropped. */
  readonly isClosed?: boolean;
  /** Ends the connection. Used instead of dropping single messages, so that the receiver reconnects and starts over. */
  cutOff?(reason: string): void;
}

/** The most messages that may wait in one outbox while `Storage.mayAnswer` is false. */
const MAX_WAITING = 20_000;

type Waiting = Pick<Outbox<unknown>, "flush" | "postpone" | "isClosed">;

/** The outboxes that must be flushed at the end of this event-loop iteration. */
export class Outgoing {
  readonly #maxQueuedBytes: number;
  readonly #scheduleFlush: () => void;
  readonly #storage: Pick<Storage, "mayAnswer">;
  #waiting: Waiting[] = [];

  constructor(maxQueuedBytes: number, scheduleFlush: () => void, storage: Pick<Storage, "mayAnswer"> = {}) {
    this.#storage = storage;
    this.#maxQueuedBytes = maxQueuedBytes;
    this.#scheduleFlush = scheduleFlush;
  }

  add(outbox: Waiting): void {
    if (this.#waiting.push(outbox) === 1) this.#scheduleFlush();
  }

  flush(): void {
    if (this.#waiting.length === 0) return;
    // Checking the storage's lock now proves that this process still held it when it computed the messages.
    if (this.#storage.mayAnswer?.(this.#scheduleFlush) === false) {
      for (const outbox of this.#waiting) outbox.postpone(this.#maxQueuedBytes);
      this.#waiting = this.#waiting.filter(({ isClosed }) => !isClosed);
      return;
    }
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const outbox of waiting) outbox.flush(this.#maxQueuedBytes);
  }
}

export interface OutboxOptions<M> {
  readonly connection: Connection;
  readonly outgoing: Outgoing;
  /** Packs the messages into as few frames as the size limit allows. */
  readonly encode: (messages: readonly M[]) => readonly Uint8Array[];
  /** Ends the connection and logs the reason. */
  readonly cutOff: (reason: string) => void;
  /** Absent for peers, whose traffic has its own flow control. */
  readonly budget?: UnreadBudget;
}

/** One connection's outbox. Once it is closed it drops all messages, so none carries over to a later connection. */
export class Outbox<M> implements Sink<M> {
  readonly #options: OutboxOptions<M>;
  #messages: M[] = [];
  /** The total size of the messages that were pushed with a size. */
  #bytes = 0;
  #closed = false;

  constructor(options: OutboxOptions<M>) {
    this.#options = options;
  }

  /** The unsent bytes in this outbox and in the transport. Messages pushed without a size count only once flushed. */
  get queuedBytes(): number {
    return this.#bytes + this.#options.connection.queuedBytes;
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  cutOff(reason: string): void {
    if (!this.#closed) this.#options.cutOff(reason);
  }

  push(message: M, bytes = 0): void {
    if (this.#closed) return;
    if (this.#messages.length === 0) this.#options.outgoing.add(this);
    this.#messages.push(message);
    this.#bytes += bytes;
    if (bytes > SHORT_BYTES) this.#options.budget?.grew(this);
  }

  postpone(maxQueuedBytes: number): void {
    if (this.#messages.length > MAX_WAITING || this.#bytes > maxQueuedBytes)
      this.cutOff("this node cannot renew the lock of its directory: check the disk");
  }

  flush(maxQueuedBytes: number): void {
    if (this.#closed) return;
    const { connection, encode, cutOff } = this.#options;
    const messages = this.#messages;
    this.#messages = [];
    this.#bytes = 0;
    for (const frame of encode(messages)) connection.send(frame);
    if (connection.queuedBytes > maxQueuedBytes)
      cutOff(`it reads too slowly: ${connection.queuedBytes} bytes are waiting to be sent to it`);
    else if (!this.#closed) this.#options.budget?.grew(this);
  }

  close(): void {
    this.#closed = true;
    this.#options.budget?.closed(this);
    this.#messages = [];
  }
}
