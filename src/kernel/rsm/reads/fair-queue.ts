/**
 * A queue that serves clients in round-robin order, so that a client with many requests cannot delay one with few.
 * @module
 */
import { Queue } from "../../util/queue.ts";

export class FairQueue<Item extends { readonly client: number }> {
  /** In the order in which the clients are served. No queue is empty. */
  readonly #byClient: Map<number, Queue<Item>> = new Map();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  push(item: Item): void {
    let items = this.#byClient.get(item.client);
    if (items === undefined) this.#byClient.set(item.client, (items = new Queue()));
    items.push(item);
    this.#size++;
  }

  /** Takes the oldest item of the next client, and moves that client to the back. */
  shift(): Item | undefined {
    for (const items of this.#byClient.values()) {
      const item = items.shift() as Item;
      if (this.#byClient.size > 1 || items.size === 0) {
        this.#byClient.delete(item.client);
        if (items.size > 0) this.#byClient.set(item.client, items);
      }
      this.#size--;
      return item;
    }
    return undefined;
  }

  /** Takes all items of one client. */
  remove(client: number): readonly Item[] {
    const items = this.#byClient.get(client)?.takeAll() ?? [];
    this.#byClient.delete(client);
    this.#size -= items.length;
    return items;
  }

  /** Takes all items. */
  clear(): readonly Item[] {
    return [...this.#byClient.keys()].flatMap((client) => this.remove(client));
  }
}
