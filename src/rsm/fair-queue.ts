/**
 * A queue that serves clients in round-robin order, so that a client with many requests cannot delay one with few.
 * @module
 */

export class FairQueue<Item extends { readonly client: number }> {
  /** In the order in which the clients are served. No list is empty. */
  readonly #byClient: Map<number, Item[]> = new Map();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  push(item: Item): void {
    const items = this.#byClient.get(item.client);
    if (items === undefined) this.#byClient.set(item.client, [item]);
    else items.push(item);
    this.#size++;
  }

  /** Takes the oldest item of the next client, and moves that client to the back. */
  shift(): Item | undefined {
    for (const [client, items] of this.#byClient) {
      if (this.#byClient.size > 1 || items.length === 1) {
        this.#byClient.delete(client);
        if (items.length > 1) this.#byClient.set(client, items);
      }
      this.#size--;
      return items.shift();
    }
    return undefined;
  }

  /** Takes all items of one client. */
  remove(client: number): readonly Item[] {
    const items = this.#byClient.get(client) ?? [];
    this.#byClient.delete(client);
    this.#size -= items.length;
    return items;
  }

  /** Takes all items. */
  clear(): readonly Item[] {
    return [...this.#byClient.keys()].flatMap((client) => this.remove(client));
  }
}
