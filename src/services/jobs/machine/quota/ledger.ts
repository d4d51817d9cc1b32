/**
 * The running account of the tables, by one cost model. Every figure is a sum over the rows, so a restored replica has
 * the same.
 * @module
 */

import type { GroupRef } from "../control-calls.ts";
import type { JobsRules } from "../rules.ts";
import type { LargeValue } from "../state/large-values.ts";
import {
  type GroupState,
  hasBegun,
  isChild,
  isDropped,
  isEndJob,
  isFinished,
  isRetained,
  type Job,
  type Position,
} from "../state/rows.ts";
import { JobIndex, type JobStore } from "../store/job-store.ts";
import type { Handle } from "../store/records.ts";
import {
  type Charge,
  type CostModel,
  endJobMemory,
  endTextsMemory,
  groupStateMemory,
  hasGeneratedId,
  runningMemory,
} from "./costs.ts";
import { wholeBacklogOf } from "./figures.ts";
import { partsMemory } from "./lists.ts";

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
  /** The rows of the groups whose starts count towards a `groupRate`. */
  rateBytes = 0;
  /** About what the jobs with an attempt have added by being unpacked. */
  runningBytes = 0;
}

/** What a group is charged for. */
class GroupUse {
  unfinished = 0;
  /** The prepaid jobs that wait for a retry. */
  failed = 0;
  /** The jobs of those two kinds that have `paysForRate`. */
  payers = 0;
  rowBytes = 0;
}

/** Jobs whose end is still to come. They are counted in every queue, so that setting `onEnd` need not read them. */
class ComingEnds {
  jobs = 0;
  textsMemory = 0;

  count(textsMemory: number, change: 1 | -1): void {
    this.jobs += change;
    this.textsMemory += signed(change, textsMemory);
  }

  roomFor(queue: string, target: string | undefined): number {
    return target === undefined ? 0 : this.jobs * endJobMemory(queue, target) + this.textsMemory;
  }
}

class QueueBalance extends Balance {
  readonly ends: ComingEnds = new ComingEnds();
  /** The children among those. */
  readonly childEnds: ComingEnds = new ComingEnds();
  /** The begun jobs' part of `runningBytes`. */
  begunRunningBytes = 0;
  groups: Map<string, GroupUse> | undefined;
}

const EMPTY: Readonly<QueueBalance> = /* @__PURE__ */ new QueueBalance();

/** A product could be -0. V8 would then store the sums as floats, and compile every function that reads them again. */
const signed = (change: 1 | -1, bytes: number): number => (change === 1 ? bytes : 0 - bytes);

/** The fields are those of `Account`. */
export class Ledger extends Balance {
  outsideBytes = 0;
  droppableBytes = 0;
  droppableOutsideBytes = 0;
  /** What the children of each queue's jobs count as begun in other queues. */
  readonly childBytes: Map<string, number> = new Map();
  /** Only during an entry that may hold jobs back: the queues whose balance it has changed. */
  changedQueues: Set<string> | undefined;
  readonly #costs: CostModel;
  readonly #store: JobStore;
  readonly #queues: Map<string, QueueBalance> = new Map();
  /** The `onEnd` of each queue that has one. */
  readonly #endQueues: Map<string, string> = new Map();
  /**
   * Done and cancelled jobs give way first, then the diagnostics of unfinished jobs, then failed jobs, and last the
   * errors that are all that a prepaid job has left to give.
   */
  readonly #droppable: readonly JobIndex<Position>[];
  /** The done and cancelled jobs that have only their row left to give. */
  readonly #bareRows: JobIndex<Position>;
  /** What those can free, less what the other done and cancelled jobs can. */
  #bareSurplus = 0;
  /** What all done and cancelled jobs can free. */
  #payloadBytes = 0;

  constructor(store: JobStore, costs: CostModel) {
    super();
    this.#costs = costs;
    this.#store = store;
    this.#bareRows = new JobIndex(store, store.byDrop);
    this.#droppable = [store.byDrop, store.byOrder, store.byDrop, store.byOrder].map(
      (order) => new JobIndex(store, order),
    );
  }

  of(queue: string): Readonly<QueueBalance> {
    return this.#queues.get(queue) ?? EMPTY;
  }

  get hasEndQueues(): boolean {
    return this.#endQueues.size > 0;
  }

  endQueueOf(queue: string): string | undefined {
    return this.hasEndQueues ? this.#endQueues.get(queue) : undefined;
  }

  /** What the queue holds for the jobs of its `onEnd`, or would hold with this one. */
  endRoomOf(queue: string, target: string | undefined = this.endQueueOf(queue)): number {
    return this.of(queue).ends.roomFor(queue, target);
  }

  /** What counts against new jobs of a queue. Each of them will add a job to the queue of its `onEnd`. */
  wholeBacklogOf(queue: string): number {
    return wholeBacklogOf(this.of(queue)) + this.endBacklogOf(queue);
  }

  endBacklogOf(queue: string): number {
    const target = this.endQueueOf(queue);
    return target === undefined ? 0 : wholeBacklogOf(this.of(target));
  }

  setEndQueue(name: string, target: string | undefined): void {
    const old = this.#endQueues.get(name);
    if (old === target) return;
    if (target === undefined) this.#endQueues.delete(name);
    else this.#endQueues.set(name, target);
    const queue = this.#queue(name);
    const growthOf = (ends: ComingEnds): number => ends.roomFor(name, target) - ends.roomFor(name, old);
    this.#holdForEnds(name, queue, growthOf(queue.ends), growthOf(queue.childEnds));
  }

  #countEnd(queue: QueueBalance, job: Job, change: 1 | -1): void {
    const texts = endTextsMemory(job);
    queue.ends.count(texts, change);
    if (isChild(job)) queue.childEnds.count(texts, change);
    const target = this.endQueueOf(job.queue);
    if (target === undefined) return;
    const bytes = signed(change, endJobMemory(job.queue, target) + texts);
    this.#holdForEnds(job.queue, queue, bytes, isChild(job) ? bytes : 0);
  }

  /** All that a child takes counts as begun. */
  #holdForEnds(name: string, queue: QueueBalance, bytes: number, childBytes: number): void {
    this.#keep(queue, "backlog", bytes);
    this.outsideBytes += bytes;
    queue.begunBytes += childBytes;
    this.begunBytes += childBytes;
    this.#add(name, queue, bytes);
  }

  nextToDrop({ keepsFailedJobs, prepaysJobs }: JobsRules): Job | undefined {
    // Errors stay for weeks, and would otherwise leave no space for the results that callers are about to ask for.
    if (prepaysJobs && 4 * this.#payloadBytes < this.droppableBytes)
      return this.#droppable.find(({ size }, rank) => rank > 0 && size > 0)!.firstJob();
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

  /** A staged value counts as what it is about to become. */
  countStaged(row: LargeValue, change: 1 | -1): void {
    const name = row.queues[0]!;
    const queue = this.#queue(name);
    const bytes = signed(change, partsMemory(row));
    this.#add(name, queue, bytes);
    this.#keep(queue, "backlog", bytes);
    this.outsideBytes += bytes;
    if (row.staged!.use === "data") return;
    queue.begunBytes += bytes;
    this.begunBytes += bytes;
  }

  countGroupRow(row: GroupState, change: 1 | -1): void {
    const queue = this.#queue(row.queue);
    const bytes = signed(change, groupStateMemory(row, row.starts.length));
    this.#add(row.queue, queue, bytes + this.#changeGroup(queue, row, (use) => (use.rowBytes += bytes)));
    if (row.starts.length === 0) return;
    queue.rateBytes += bytes;
    this.rateBytes += bytes;
  }

  countJob(job: Job, handle: Handle, change: 1 | -1): void {
    const charge = this.#costs.job(job, this.#store.packedLengthOf(handle));
    const { bytes, outside, droppable, begun, isWhole } = charge;
    const queue = this.#queue(job.queue);
    if (!isFinished(job.state) && !isEndJob(job)) this.#countEnd(queue, job, change);
    const mayRun = !isRetained(job) || (isWhole === true && job.prepaid !== undefined && !isDropped(job));
    this.#add(job.queue, queue, change * bytes + (mayRun ? this.#countGroup(queue, job, change) : 0));
    this.outsideBytes += signed(change, outside);
    if (job.holder !== undefined) this.#countRunning(queue, job, signed(change, runningMemory(job)));
    if (droppable > 0) this.#countDroppable(job, handle, charge, change);
    queue.begunBytes += signed(change, begun);
    this.begunBytes += signed(change, begun);
    if (!isRetained(job) || job.prepaid !== undefined) this.#countChild(job, signed(change, begun));
    const part = !isRetained(job) ? "backlog" : isWhole || hasGeneratedId(job) ? "failed" : "ids";
    this.#keep(queue, part, signed(change, bytes - droppable));
  }

  #countRunning(queue: QueueBalance, job: Job, bytes: number): void {
    this.runningBytes += bytes;
    queue.runningBytes += bytes;
    if (hasBegun(job)) queue.begunRunningBytes += bytes;
  }

  #countDroppable(job: Job, handle: Handle, { droppable, outside, isLastResort }: Charge, change: 1 | -1): void {
    this.droppableBytes += change * droppable;
    this.droppableOutsideBytes += signed(change, Math.min(droppable, outside));
    const isPayload = job.state !== "failed" && isRetained(job) && !isLastResort;
    const isBare = isPayload && isDropped(job);
    if (isPayload) this.#payloadBytes += change * droppable;
    if (isPayload) this.#bareSurplus += (isBare ? change : -change) * droppable;
    const rank = isLastResort ? 3 : job.state === "failed" ? 2 : isRetained(job) ? 0 : 1;
    const index = isBare ? this.#bareRows : this.#droppable[rank]!;
    index.count({ at: 0, order: job.extras.droppedAt ?? job.order }, handle, change);
  }

  #countChild({ queue, extras: { parent } }: Job, bytes: number): void {
    if (parent === undefined || parent.queue === queue) return;
    const total = (this.childBytes.get(parent.queue) ?? 0) + bytes;
    if (total === 0) this.childBytes.delete(parent.queue);
    else this.childBytes.set(parent.queue, total);
  }

  /** A delayed job counts for its group, since nothing can refuse it when it is due. Nor can a failed job's retry. */
  #countGroup(queue: QueueBalance, job: Job, change: 1 | -1): number {
    const { group, paysForRate } = job.extras;
    if (group === undefined || this.#costs.group === undefined) return 0;
    return this.#changeGroup(queue, { queue: job.queue, group }, (use) => {
      use[isRetained(job) ? "failed" : "unfinished"] += change;
      if (paysForRate) use.payers += change;
    });
  }

  /** Returns by how much the group's charge has changed. The caller adds that to `bytes`. */
  #changeGroup(queue: QueueBalance, ref: GroupRef, change: (use: GroupUse) => void): number {
    const use = (queue.groups ??= new Map()).get(ref.group) ?? new GroupUse();
    const count = (sign: 1 | -1): number => {
      if (use.unfinished + use.failed === 0) return 0;
      const row = use.payers === 0 ? 0 : Math.max(0, groupStateMemory(ref, 1) - use.rowBytes);
      const bytes = signed(sign, this.#costs.group!(ref) + row);
      this.#keep(queue, use.unfinished > 0 ? "backlog" : "failed", bytes);
      return bytes;
    };
    const removed = count(-1);
    change(use);
    if (use.unfinished + use.failed + use.rowBytes === 0) queue.groups.delete(ref.group);
    else queue.groups.set(ref.group, use);
    return removed + count(1);
  }

  #keep(queue: QueueBalance, part: "backlog" | "failed" | "ids", bytes: number): void {
    if (part === "backlog") {
      queue.backlogBytes += bytes;
      this.backlogBytes += bytes;
      return;
    }
    queue.idBytes += bytes;
    this.idBytes += bytes;
    if (part === "ids") return;
    queue.failedBytes += bytes;
    this.failedBytes += bytes;
  }

  #queue(name: string): QueueBalance {
    let queue = this.#queues.get(name);
    if (queue === undefined) this.#queues.set(name, (queue = new QueueBalance()));
    return queue;
  }

  #add(name: string, queue: QueueBalance, bytes: number): void {
    this.bytes += bytes;
    queue.bytes += bytes;
    this.changedQueues?.add(name);
    if (queue.bytes === 0) this.#queues.delete(name);
  }
}
