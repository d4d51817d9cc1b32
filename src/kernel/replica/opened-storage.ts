/**
 * Opens the storage before its node exists, and caches the stored data until the node takes it. The public `open` needs
 * this order, because it reads the node's id from the data. If the start fails in between, this class closes the
 * storage safely.
 * @module
 */
import { assert } from "../protocol/errors.ts";
import type { NodeStorage } from "../protocol/node-storage.ts";
import type { Done, DurableState, Storage } from "../protocol/storage.ts";
import type { View } from "../protocol/view.ts";
import type { Steps } from "../storage/steps.ts";
import { storageFailure } from "./failures.ts";

/** The node's options `id` and `cluster`, which show whether it has peers. A caller of `open` may omit both. */
interface Named {
  readonly id?: string | undefined;
  readonly cluster?: readonly { readonly id?: string | undefined }[] | undefined;
}

function namesNoOtherNode({ id, cluster = [] }: Named): boolean {
  return cluster.length <= 1 && cluster.every((listed) => id === undefined || listed.id === id);
}

export class OpenedStorage {
  readonly storage: Storage;
  #phase: "opening" | "open" | "refused" = "opening";
  /** The error from opening the storage, or from losing it to another process. */
  #error: Error | undefined;
  /**
   * The stored data, with the whole log. The storage's callbacks refer to this object for as long as the node runs, so
   * this field and `#waiting` are cleared after use to let the log be garbage-collected.
   */
  #durable: DurableState | undefined;
  readonly #waiting: (() => void)[] = [];
  #onLoss: ((error: Error) => void) | undefined;

  static async open(storage: Storage, node?: Named): Promise<OpenedStorage> {
    const opened = new OpenedStorage(storage, node);
    await new Promise<void>((resolve) => opened.#waiting.push(resolve));
    if (opened.#phase === "refused") throw opened.#error;
    return opened;
  }

  constructor(storage: NodeStorage, node?: Named) {
    this.storage = storage;
    const lost = (error: Error): void => {
      this.#error = error;
      this.#onLoss?.(error);
    };
    const opened = (error: Error | undefined, durable: DurableState | undefined): void => {
      this.#durable = durable;
      this.#phase = durable === undefined ? "refused" : "open";
      if (durable === undefined) this.#error = error;
      for (const proceed of this.#waiting.splice(0)) proceed();
    };
    storage.open(opened, lost, node !== undefined && namesNoOtherNode(node));
  }

  get durable(): DurableState {
    assert(this.#durable !== undefined, "the storage is open, and no node has taken its data");
    return this.#durable;
  }

  /** Returns the stored data, once. `onLoss` is called if another process takes over the storage later. */
  *take(onLoss: (error: Error) => void): Steps<DurableState> {
    if (this.#error !== undefined) throw storageFailure(this.#error);
    this.#onLoss = onLoss;
    if (this.#phase === "opening") yield (done) => this.#waiting.push(() => done(undefined));
    if (this.#phase === "refused") throw storageFailure(this.#error);
    const { durable } = this;
    this.#durable = undefined;
    return durable;
  }

  /** Stores a newer view. It is a single record, so a crash leaves the old view or the new one. */
  async adopt(view: View): Promise<void> {
    await new Promise<void>((resolve, reject) =>
      this.storage.write([{ kind: "view", view }], (error) => (error === undefined ? resolve() : reject(error))),
    );
    this.#durable = { ...this.durable, promised: undefined, accepted: undefined, level: undefined, view };
  }

  /** Waits for a pending open, which would keep its lock. After a failed open, another replica may own the storage. */
  close(done: Done): void {
    if (this.#phase === "opening") this.#waiting.unshift(() => this.close(done));
    else if (this.#phase === "open") this.storage.close(done);
    else done(undefined);
  }

  closeAsync(): Promise<unknown> {
    return new Promise((resolve) => this.close(resolve));
  }
}
