/**
 * Executes one query and sends its answer, and bounds the number of queries that may wait. Both linearizable reads and
 * local (possibly stale) reads use this code.
 * @module
 */
import type { Asker, Exception } from "../../protocol/machine.ts";
import type { CoreOptions } from "../../protocol/options.ts";
import type { Uses } from "../components.ts";

type Dependencies = Uses<"slowQueries">;

/** Large enough for a query with a key or lock name of the greatest length. */
const SMALL_QUERY_BYTES = 16 * 1024;

export interface PendingQuery extends Asker {
  readonly client: number;
  readonly xid: number;
  readonly body: Uint8Array;
}

/** Runs the query at replicated time `time` and sends the answer. Returns the size of the query plus the answer. */
export function answerQuery({ slowQueries, output }: Dependencies, query: PendingQuery, time: number): number {
  const { client, xid } = query;
  const onThrown = (thrown: Exception): void => output.answer(client, { type: "thrown", ...thrown });
  const body = slowQueries.run(query.body, time, query, onThrown);
  output.answer(client, { type: "answer", xid, body });
  return query.body.length + body.length;
}

/** Counts the reads that wait. */
export class ReadBacklog {
  readonly #options: CoreOptions;
  readonly #byClient: Map<number, number> = new Map();
  #size = 0;
  #bytes = 0;

  constructor(options: CoreOptions) {
    this.#options = options;
  }

  /** A client with nothing waiting always has capacity for one small read, so busy clients cannot shut it out. */
  hasCapacity(client: number, bytes: number): boolean {
    const { maxPendingEntries, maxPendingBytes } = this.#options;
    if (this.#size < maxPendingEntries && this.#bytes + bytes <= maxPendingBytes) return true;
    return bytes <= SMALL_QUERY_BYTES && !this.#byClient.has(client);
  }

  /** The text of the refusal when there is no capacity. */
  get refusal(): string {
    const { maxPendingEntries, maxPendingBytes } = this.#options;
    return `too many reads are waiting (maxPendingEntries is ${maxPendingEntries}, maxPendingBytes is ${maxPendingBytes})`;
  }

  add(client: number, bytes: number): void {
    this.#byClient.set(client, (this.#byClient.get(client) ?? 0) + 1);
    this.#size++;
    this.#bytes += bytes;
  }

  remove(client: number, bytes: number): void {
    const left = (this.#byClient.get(client) ?? 0) - 1;
    if (left > 0) this.#byClient.set(client, left);
    else this.#byClient.delete(client);
    this.#size--;
    this.#bytes -= bytes;
  }
}
