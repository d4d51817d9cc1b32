/**
 * The jobs of all queues, each under a handle, and the orders by which indexes sort those handles.
 *
 * A packed job is decoded on demand, so code must not rely on the identity of a `Job`. While there is free quota,
 * packing changes no answer and no order.
 * @module
 */
import type { Job, Position } from "../state/rows.ts";
import { DEBOUNCE, GROUP, ID, isPackable, KEY, pack, packHead, RANK, unpack } from "./packing.ts";
import type { Frozen, Handle, Records } from "./records.ts";
import { SortFields } from "./sort-fields.ts";
import { type Order, SortedHandles } from "./sorted-handles.ts";

/** A job that has just been written or read is usually needed again. */
const CACHED_JOBS = 128;
const MAX_CACHED_BYTES = 2560;

export interface KeyPosition {
  readonly key: string;
  readonly order: number;
}

export interface GroupPosition extends Position {
  readonly group: string;
  readonly priority: number;
}

export class JobStore {
  readonly #records: Records;
  /** The jobs that are not packed. Their records have only the sort fields. */
  readonly #objects: Map<Handle, Job> = new Map();
  readonly #cachedHandles: Handle[] = new Array(CACHED_JOBS).fill(-1);
  readonly #cachedJobs: (Job | undefined)[] = new Array(CACHED_JOBS).fill(undefined);
  readonly #fields: SortFields = new SortFields();
  #lastRead: Handle = 0;

  constructor(records: Records) {
    this.#records = records;
  }

  readonly byId: Order<string> = (id, handle) => this.fieldsOf(handle).compare(id, ID);
  readonly byDebounce: Order<string> = (id, handle) => this.fieldsOf(handle).compare(id, DEBOUNCE);

  /** The date of a retained job is its expiry. */
  readonly byDate: Order<Position> = ({ at, order }, handle) => {
    const fields = this.fieldsOf(handle);
    return at - fields.date || order - fields.order;
  };

  /** As if every date were 0. */
  readonly byOrder: Order<Position> = ({ at, order }, handle) => at || order - this.fieldsOf(handle).order;

  /** For retained jobs: a job that has been dropped goes to the end. */
  readonly byDrop: Order<Position> = ({ order }, handle) => {
    const fields = this.fieldsOf(handle);
    return order - (fields.number(RANK) ?? fields.order);
  };

  readonly byKey: Order<KeyPosition> = ({ key, order }, handle) => {
    const fields = this.fieldsOf(handle);
    return fields.compare(key, KEY) || order - fields.order;
  };

  readonly byGroup: Order<GroupPosition> = ({ group, priority, at, order }, handle) => {
    const fields = this.fieldsOf(handle);
    return (
      fields.compare(group, GROUP) || (fields.number(RANK) ?? 0) - priority || at - fields.date || order - fields.order
    );
  };

  /** The result is valid until the next call of this store. */
  fieldsOf(handle: Handle): SortFields {
    return this.#fields.of(this.#records, handle);
  }

  idOf(handle: Handle): string {
    return this.fieldsOf(handle).text(ID);
  }

  read(handle: Handle): Job {
    this.#lastRead = handle;
    if (this.#cachedHandles[handle % CACHED_JOBS] === handle) return this.#cachedJobs[handle % CACHED_JOBS]!;
    const job = this.#objects.get(handle) ?? unpack(this.#records.read(handle));
    this.#cache(handle, job);
    return job;
  }

  /** Saves the search for a job that is written right after it was read. */
  recentHandleOf({ queue, id }: Pick<Job, "queue" | "id">): Handle | undefined {
    const place = this.#lastRead % CACHED_JOBS;
    const job = this.#cachedJobs[place];
    return job?.id === id && job.queue === queue ? this.#cachedHandles[place] : undefined;
  }

  /** Adds a job, or replaces the one that has the handle. */
  write(job: Job, replaced: Handle | undefined): Handle {
    const isPacked = isPackable(job);
    const handle = this.#records.put(isPacked ? pack(job) : packHead(job), replaced);
    if (isPacked) this.#objects.delete(handle);
    else this.#objects.set(handle, job);
    this.#cache(handle, job);
    return handle;
  }

  /** For a job that is not packed, and keeps its sort fields. */
  replaceObject(handle: Handle, job: Job): void {
    this.#objects.set(handle, job);
    this.#cache(handle, job);
  }

  delete(handle: Handle): void {
    this.#records.free(handle);
    this.#objects.delete(handle);
    this.#cache(handle, undefined);
  }

  /** `undefined` if the job is not packed. */
  packedLengthOf(handle: Handle): number | undefined {
    return this.#objects.has(handle) ? undefined : this.#records.lengthOf(handle);
  }

  /** Reads the jobs as they are now, each in the form in which it is held. */
  freeze(records: Frozen): (handle: Handle) => Job | Uint8Array {
    const objects = new Map(this.#objects);
    return (handle) => objects.get(handle) ?? records.read(handle);
  }

  #cache(handle: Handle, job: Job | undefined): void {
    const fits = job !== undefined && this.#records.lengthOf(handle) <= MAX_CACHED_BYTES;
    this.#cachedHandles[handle % CACHED_JOBS] = fits ? handle : -1;
    this.#cachedJobs[handle % CACHED_JOBS] = fits ? job : undefined;
  }
}

/** An index that decodes the jobs that are asked for. */
export class JobIndex<Key> extends SortedHandles<Key> {
  readonly #store: JobStore;

  constructor(store: JobStore, order: Order<Key>) {
    super(order);
    this.#store = store;
  }

  get(key: Key): Job | undefined {
    return this.#jobOf(this.find(key));
  }

  firstJob(from?: Key): Job | undefined {
    return this.#jobOf(this.first(from));
  }

  lastJob(): Job | undefined {
    return this.#jobOf(this.descending().next().value);
  }

  /** The first jobs that pass a test. They are copied out, because an index must not change while it is read. */
  firstJobs(limit: number, test: (job: Job) => boolean, from?: Key): Job[] {
    const first = this.firstJob(from);
    if (first === undefined || limit <= 0) return [];
    if (limit === 1 && test(first)) return [first];
    const jobs: Job[] = [];
    for (const handle of this.ascending(from)) {
      const job = this.#store.read(handle);
      if (test(job) && jobs.push(job) >= limit) break;
    }
    return jobs;
  }

  *[Symbol.iterator](): Generator<Job> {
    for (const handle of this.ascending()) yield this.#store.read(handle);
  }

  #jobOf(handle: Handle | undefined): Job | undefined {
    return handle === undefined ? undefined : this.#store.read(handle);
  }
}
