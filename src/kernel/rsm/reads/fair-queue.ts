/**
 * A queue that serves clients in round-robin order, so that a client with many requests cannot delay other clients.
 * @module
 */
import { Queue } from "../../util/queue.ts";

export class FairQueue<Item extends { readonly client: number }> {
  /** No queue is empty. */
  readonly #byClient: Map<number, Queue<Item>> = new Map();
  /** In the order in which the clients are served. Only the queue of a removed client is empty. */
  readonly #turns: Queue<Queue<Item>> = new Queue();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  push(item: Item): void {
    let items = this.#byClient.get(item.client);
    if (items === undefined) this.#byClient.set(item.client, (items = new Queue()));
    if (items.size === 0) this.#turns.push(items);
    items.push(item);
    this.#size++;
  }

  /** Takes the oldest item of the next client, and moves that client to the back. */
  shift(): Item | undefined {
    for (let items = this.#turns.shift(); items !== undefined; items = this.#turns.shift()) {
      const item = items.shift();
      if (item === undefined) continue;
      if (items.size > 0) this.#turns.push(items);
      else this.#byClient.delete(item.client);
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
    if (this.#turns.size > 2 * this.#byClient.size)
      for (const queue of this.#turns.takeAll()) if (queue.size > 0) this.#turns.push(queue);
    return items;
  }

  clear(): readonly Item[] {
    return [...this.#byClient.keys()].flatMap((client) => this.remove(client));
  }
}
