/**
 * The running account of the tables, by one cost model. Every figure is a sum over the rows, so a restored replica has
 * the same.
 * @module
 */

import type { JobsRules } from "../rules.ts";
import { isRetained, type Job, type Position } from "../state/rows.ts";
import { JobIndex, type JobStore } from "../store/job-store.ts";
import type { Handle } from "../store/records.ts";
import { type CostModel, hasGeneratedId } from "./costs.ts";

/** The account of one queue, or of all. */
export class Balance {
  bytes = 0;
  /** What the unfinished jobs need. */
  backlogBytes = 0;
  /** What jobs that may still run have added since they began: steps and children. */
  begunBytes = 0;
  /** What stays of jobs only because they have failed. */
  failedBytes = 0;
  /** What stays of finished jobs, with `failedBytes`. */
  idBytes = 0;
}

class QueueBalance extends Balance {
  /** The number of unfinished jobs in each group that the cost model charges for. */
  groups: Map<string, number> | undefined;
}

const EMPTY: Readonly<Balance> = /* @__PURE__ */ new Balance();

/** A product could be -0. V8 would then store the sums as floats, and compile every function that reads them again. */
const signed = (change: 1 | -1, bytes: number): number => (change === 1 ? bytes : 0 - bytes);

/** The fields are those of `Account`. */
export class Ledger extends Balance {
  outsideBytes = 0;
  droppableBytes = 0;
  droppableOutsideBytes = 0;
  /** What the unfinished children of each queue's jobs take in other queues. */
  readonly childBytes: Map<string, number> = new Map();
  readonly #costs: CostModel;
  readonly #store: JobStore;
  readonly #queues: Map<string, QueueBalance> = new Map();
  /** Done and cancelled jobs give way first, then the diagnostics of unfinished jobs, and failed jobs last. */
  readonly #droppable: readonly JobIndex<Position>[];
  /** The done and cancelled jobs that have only their row left to give. */
  readonly #bareRows: JobIndex<Position>;
  /** What those can free, less what the other done and cancelled jobs can. */
  #bareSurplus = 0;

  constructor(store: JobStore, costs: CostModel) {
    super();
    this.#costs = costs;
    this.#store = store;
    this.#bareRows = new JobIndex(store, store.byDrop);
    this.#droppable = [store.byDrop, store.byOrder, store.byDrop].map((order) => new JobIndex(store, order));
  }

  of(queue: string): Readonly<Balance> {
    return this.#queues.get(queue) ?? EMPTY;
  }

  nextToDrop({ keepsFailedJobs }: JobsRules): Job | undefined {
    const [bare, whole] = [this.#bareRows.firstJob(), this.#droppable[0]!.firstJob()];
    // Payloads go first, but bare rows must leave space for the newest results. Earlier versions go by age alone.
    const isSpared = keepsFailedJobs && this.#bareSurplus < 0;
    if (bare !== undefined && (whole === undefined || (!isSpared && bare.extras.droppedAt! < whole.order))) return bare;
    return this.#droppable.find(({ size }) => size > 0)?.firstJob();
  }

  /** For a row that is no job. */
  count(name: string, bytes: number): void {
    this.#add(name, this.#queue(name), bytes);
  }

  countIds(name: string, bytes: number, outside: number, change: 1 | -1): void {
    const queue = this.#queue(name);
    this.#add(name, queue, signed(change, bytes));
    queue.idBytes += signed(change, bytes);
    this.idBytes += signed(change, bytes);
    this.outsideBytes += signed(change, outside);
  }

  countJob(job: Job, handle: Handle, change: 1 | -1): void {
    const { bytes, outside, droppable, begun, isWhole } = this.#costs.job(job, this.#store.packedLengthOf(handle));
    const queue = this.#queue(job.queue);
    const groupBytes = isRetained(job) ? 0 : this.#countGroup(queue, job, change);
    this.#add(job.queue, queue, change * (bytes + groupBytes));
    this.outsideBytes += signed(change, outside);
    if (droppable > 0) {
      this.droppableBytes += change * droppable;
      this.droppableOutsideBytes += signed(change, Math.min(droppable, outside));
      const isBare = job.state !== "failed" && job.extras.droppedAt !== undefined;
      if (job.state !== "failed" && isRetained(job)) this.#bareSurplus += (isBare ? change : -change) * droppable;
      const index = isBare ? this.#bareRows : this.#droppable[job.state === "failed" ? 2 : isRetained(job) ? 0 : 1]!;
      index.count({ at: 0, order: job.extras.droppedAt ?? job.order }, handle, change);
    }
    const kept = signed(change, bytes + groupBytes - droppable);
    queue.begunBytes += signed(change, begun);
    this.begunBytes += signed(change, begun);
    if (isRetained(job)) {
      queue.idBytes += kept;
      this.idBytes += kept;
      if (!isWhole && !hasGeneratedId(job)) return;
      queue.failedBytes += kept;
      this.failedBytes += kept;
    } else {
      this.#countChild(job, signed(change, begun));
      queue.backlogBytes += kept;
      this.backlogBytes += kept;
    }
  }

  #countChild({ queue, extras: { parent } }: Job, bytes: number): void {
    if (parent === undefined || parent.queue === queue) return;
    const total = (this.childBytes.get(parent.queue) ?? 0) + bytes;
    if (total === 0) this.childBytes.delete(parent.queue);
    else this.childBytes.set(parent.queue, total);
  }

  /**
   * The group's bytes, if this is its first or last job. A delayed job counts, since nothing can refuse it when it is
   * due.
   */
  #countGroup(queue: QueueBalance, job: Job, change: 1 | -1): number {
    const { group } = job.extras;
    if (group === undefined || this.#costs.group === undefined) return 0;
    const before = (queue.groups ??= new Map()).get(group) ?? 0;
    if (before + change === 0) queue.groups.delete(group);
    else queue.groups.set(group, before + change);
    return before === 0 || before + change === 0 ? this.#costs.group(job) : 0;
  }

  #queue(name: string): QueueBalance {
    let queue = this.#queues.get(name);
    if (queue === undefined) this.#queues.set(name, (queue = new QueueBalance()));
    return queue;
  }

  #add(name: string, queue: QueueBalance, bytes: number): void {
    this.bytes += bytes;
    queue.bytes += bytes;
    if (queue.bytes === 0) this.#queues.delete(name);
  }
}
