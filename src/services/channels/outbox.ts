/**
 * Sends published messages in order, one transaction at a time, so that a burst takes only one of the handle's calls.
 * @module
 */
import { accepted, type Cohort, type WriteCounter } from "../../kernel/client/accepting.ts";
import type { CallOptions } from "../../kernel/client/contract.ts";
import { FOLLOWS } from "../../kernel/client/order.ts";
import { hasCode, ViewstampError } from "../../kernel/protocol/errors.ts";
import type { KvDelete, KvPut, KvTransaction } from "../kv/calls.ts";
import { PAGE_BYTES } from "../kv/pages.ts";
import { entryBytes } from "../kv/values.ts";
import { joined, pathOf } from "./messages.ts";

export const MAX_WAITING_BYTES: number = 32 * 1024 * 1024;
/** Counts a message's promise, and keeps a batch below the 1000 writes of a transaction. */
const OVERHEAD_BYTES = 128;
/** A subscriber must find what was written before the message. */
const AFTER_WRITES: CallOptions = /* @__PURE__ */ accepted<object>({ [FOLLOWS]: true });

type Write = KvPut | KvDelete;

interface Store {
  transact(input: KvTransaction, options?: CallOptions): Promise<unknown>;
}

interface Waiting {
  readonly write: Write;
  readonly bytes: number;
  /** Set if the client's `close` sends this message. */
  readonly cohort: Cohort | undefined;
  resolve(): void;
  reject(error: unknown): void;
}

export class Outbox {
  readonly #store: Store;
  readonly #writes: WriteCounter | undefined;
  /** Oldest first, including the batch that is being sent. */
  readonly #waiting: Waiting[] = [];
  #bytes = 0;
  /** Resolves when nothing waits any more. */
  draining: Promise<void> | undefined;

  constructor(store: Store, writes: WriteCounter | undefined) {
    this.#store = store;
    this.#writes = writes;
  }

  get isFull(): boolean {
    return this.#bytes >= MAX_WAITING_BYTES;
  }

  /** Call it before `add`. Without `write`, the next message may exceed the limit, whatever its number of writes. */
  checkCapacity(remedy: string, write?: Write): void {
    if (write === undefined ? !this.isFull : this.#bytes + bytesOf(write) <= MAX_WAITING_BYTES) return;
    throw new ViewstampError(
      "Overloaded",
      `${MAX_WAITING_BYTES >> 20} MiB of messages wait for the cluster; ${remedy}`,
    );
  }

  add(write: Write): Promise<void> {
    const bytes = bytesOf(write);
    this.#bytes += bytes;
    this.draining ??= Promise.resolve().then(() => this.#drain());
    const cohort = this.#writes?.accept();
    return new Promise((resolve, reject) => this.#waiting.push({ write, bytes, cohort, resolve, reject }));
  }

  async #drain(): Promise<void> {
    for (let maxCount = Number.POSITIVE_INFINITY; this.#waiting.length > 0;) {
      const writes = this.#nextBatch(maxCount);
      const behind = this.#waiting.length - writes.length;
      maxCount *= 2;
      try {
        await this.#store.transact({ writes: joined(writes) }, this.#waiting[0]?.cohort && AFTER_WRITES);
        for (const { resolve } of this.#take(writes.length)) resolve();
      } catch (error) {
        // The batch had no effect. The next call waits for a new session, or times out.
        if (hasCode(error, "SessionExpired") && !error.outcomeUnknown) continue;
        if (mayPassInParts(writes, error)) maxCount = Math.ceil(writes.length / 2);
        else for (const { reject } of this.#take(writes.length)) reject(error);
        if (!hasCode(error, "Timeout")) continue;
        // These have waited just as long. Otherwise an outage would cost one time limit for each batch.
        const unsent = new ViewstampError("Timeout", "the message timed out and was not sent", { cause: error.cause });
        for (const { reject } of this.#take(behind)) reject(unsent);
      }
    }
    this.draining = undefined;
  }

  /** At most one page of a watch, so that a subscriber reads as much in a round trip as a publisher writes. */
  #nextBatch(maxCount: number): Write[] {
    const writes: Write[] = [];
    const keys = new Set<string>();
    let total = 0;
    const isAccepted = this.#waiting[0]?.cohort !== undefined;
    for (const { write, bytes, cohort } of this.#waiting) {
      if (isAccepted && cohort === undefined) break;
      total += bytes;
      // A transaction takes each key once.
      if (keys.has(write.key)) break;
      keys.add(write.key);
      if (writes.length >= maxCount || (writes.length > 0 && total > PAGE_BYTES)) break;
      writes.push(write);
    }
    return writes;
  }

  #take(count: number): Waiting[] {
    const taken = this.#waiting.splice(0, count);
    for (const { bytes, cohort } of taken) {
      this.#bytes -= bytes;
      this.#writes?.settle(cohort);
    }
    return taken;
  }
}

function bytesOf(write: Write): number {
  return entryBytes(write.key, "value" in write ? write.value : "") + OVERHEAD_BYTES;
}

/** Whether nothing was written, and the cause may be a single channel, or a size above the nodes' `maxBodyBytes`. */
function mayPassInParts(writes: readonly Write[], error: unknown): boolean {
  if (!hasCode(error, "Forbidden", "InvalidInput") || error.outcomeUnknown) return false;
  return (error.code === "Forbidden" ? new Set(writes.map(pathOf)).size : writes.length) > 1;
}
