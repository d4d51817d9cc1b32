/**
 * Batches a node's disk writes, and delays each outgoing message until the writes that it depends on are durable. A
 * Paxos promise, for example, must not leave before it is stored. The writes of one event-loop iteration go to the
 * storage as one batch.
 * @module
 */
import type { Environment } from "../protocol/environment.ts";
import type { Storage, StorageRecord } from "../protocol/storage.ts";
import type { Sink } from "./net/outbox.ts";

interface Waiting {
  readonly after: number;
  readonly sink: Sink<unknown>;
  readonly message: unknown;
}

export interface WriteBatcherOptions {
  readonly storage: Storage;
  readonly environment: Environment;
  /** Called with the milliseconds that a batch took to become durable. */
  readonly synced: (ms: number) => void;
  /**
   * Called when all writes through this number are durable, after the messages that waited for them are in their
   * outboxes.
   */
  readonly durable: (write: number) => void;
  /** Called with the total size of the entries in each batch. */
  readonly wrote?: ((bytes: number) => void) | undefined;
  readonly failed: (error: Error) => void;
}

/**
 * The most messages that may wait for the disk. A working disk never delays nearly this many, so the limit only bounds
 * memory while a disk hangs.
 */
const MAX_WAITING = 100_000;

export class WriteBatcher {
  readonly #options: WriteBatcherOptions;
  #records: StorageRecord[] = [];
  #written = 0;
  #durable = 0;
  /**
   * Messages that wait for a write, in order. A message also waits behind earlier ones, so that each receiver gets its
   * messages in order.
   */
  #waiting: Waiting[] = [];

  constructor(options: WriteBatcherOptions) {
    this.#options = options;
  }

  write(number: number, records: readonly StorageRecord[]): void {
    for (const record of records) this.#records.push(record);
    this.#written = number;
  }

  /** Hands the records of this event-loop iteration to the storage. */
  flush(): void {
    if (this.#waiting.length > MAX_WAITING) this.#dropWaiting();
    if (this.#records.length === 0) return;
    const records = this.#records;
    const through = this.#written;
    this.#records = [];
    const { storage, environment, synced } = this.#options;
    this.#options.wrote?.(entryBytesOf(records));
    const began = environment.now();
    storage.write(records, (error) => {
      if (error === undefined) synced(environment.now() - began);
      if (error === undefined) this.#completed(through);
      else this.#options.failed(error);
    });
  }

  /** Gives the message to the sink once all writes through `after` are durable; at once if they are. */
  send<M>(sink: Sink<M>, message: M, after: number): void {
    if (after <= this.#durable) sink.push(message);
    else this.#waiting.push({ after, sink, message });
  }

  #dropWaiting(): void {
    const reason = `the disk does not finish a write, and ${this.#waiting.length} messages wait for it: check the disk`;
    for (const sink of new Set(this.#waiting.map((one) => one.sink))) sink.cutOff?.(reason);
    this.#waiting = this.#waiting.filter(({ sink }) => sink.isClosed !== true);
  }

  #completed(through: number): void {
    this.#durable = through;
    const waiting = this.#waiting;
    let released = 0;
    for (let next = waiting[0]; next !== undefined && next.after <= through; next = waiting[released]) {
      next.sink.push(next.message);
      released++;
    }
    if (released > 0) this.#waiting = waiting.slice(released);
    this.#options.durable(through);
  }
}

function entryBytesOf(records: readonly StorageRecord[]): number {
  let bytes = 0;
  for (const record of records)
    if ("entries" in record) for (const entry of record.entries) bytes += entry.bytes.length;
  return bytes;
}
