/**
 * Adding jobs. A machine has no rollback, so every job of an entry is checked before the first is inserted.
 * @module
 */

import type { Added, AddInput, RunOptions } from "./calls.ts";
import type { AddManyInput } from "./control-calls.ts";
import { debounceEnd, mergeData, supersededJob } from "./debouncing.ts";
import type { Execution } from "./execution.ts";
import { hasGroupRate } from "./groups.ts";
import { isIdTaken } from "./kept-ids.ts";
import { isKeyTaken, stateAt } from "./lifecycle.ts";
import { DEFAULT_ATTEMPTS, DEFAULT_BACKOFF_MS } from "./limits.ts";
import { prepaid } from "./quota/prepaid.ts";
import { checkData, checkDate, checkQueueLimit, refusal } from "./refusals.ts";
import { checkParts } from "./staging.ts";
import type { Encoded } from "./state/encoded.ts";
import type { JobQueue } from "./state/queue.ts";
import { type Job, jobKey, keyOf, NO_EXTRAS, NO_FOLLOWERS, tagsOf, withExtras } from "./state/rows.ts";
import type { Tables } from "./state/tables.ts";
import { wakeForJobs } from "./workers/waking.ts";

/** Without `hasRetryPolicy`, a job stores the defaults as its own. */
const FIXED_POLICY = { attempts: DEFAULT_ATTEMPTS, backoffMs: DEFAULT_BACKOFF_MS };

/** The jobs that one entry adds. */
export class Additions {
  readonly #tables: Tables;
  readonly #jobs: { readonly input: AddInput; readonly data: Encoded }[] = [];
  /** The number of new jobs by queue. */
  readonly #counts: Map<string, number> = new Map();
  /** What each limited group will have, by the `jobKey` of queue and group. */
  #groupCounts: Map<string, number> | undefined;
  #newQueues = 0;
  #usedParts: Set<number> | undefined;
  readonly #passesLimits: boolean;

  constructor(tables: Tables, passesLimits: boolean = false) {
    this.#tables = tables;
    this.#passesLimits = passesLimits;
  }

  /** Checks one more job, which has passed `addSchema`. It changes no table. @throws {MachineError} */
  add(input: AddInput, date?: number): void {
    const tables = this.#tables;
    checkDate(tables, input.at, date);
    // The schema of a commit follows the feature level, and not this machine's version.
    if (input.tags !== undefined && !tables.rules.hasTags) throw refusal({ code: "NoTags" });
    const data = checkData(input.data);
    if (input.parts !== undefined)
      checkParts(tables, input.queue, input.parts, input.data, (this.#usedParts ??= new Set()));
    this.#counts.set(input.queue, this.#passesLimits ? 0 : this.#countWithinLimits(input));
    this.#jobs.push({ input, data });
  }

  /** The queue's new entry in `#counts`. @throws {MachineError} */
  #countWithinLimits(input: AddInput): number {
    const tables = this.#tables;
    const queue = tables.queues.get(input.queue);
    const earlier = this.#counts.get(input.queue);
    if (queue === undefined && earlier === undefined) {
      checkQueueLimit(tables, input.queue, this.#newQueues);
      this.#newQueues++;
    }
    let count = earlier ?? 0;
    const max = queue?.settings?.limits.maxWaiting ?? undefined;
    if (max !== undefined && isNew(tables, input) && queue!.pending + ++count > max)
      throw refusal({ code: "QueueFull", queue: input.queue, max });
    if (queue !== undefined) this.#countInGroup(queue, input);
    return count;
  }

  #countInGroup(queue: JobQueue, input: AddInput): void {
    const { group } = input;
    const max = queue.settings?.limits.groupMaxWaiting ?? undefined;
    if (group === undefined || max === undefined || !isNew(this.#tables, input)) return;
    const key = jobKey(queue.name, group);
    const children = this.#tables.rules.groupsChildren ? (queue.pendingChildrenByGroup?.get(group) ?? 0) : 0;
    const count = (this.#groupCounts?.get(key) ?? (queue.pendingByGroup?.get(group) ?? 0) - children) + 1;
    if (count > max) throw refusal({ code: "QueueFull", queue: queue.name, group, max });
    (this.#groupCounts ??= new Map()).set(key, count);
  }

  /** Cannot fail. An entry may insert several times, so a generated id has the job's order besides the log index. */
  insert(
    execution: Execution,
    newId: () => string = () => `@${execution.seqno}.${execution.tables.lastOrder + 1}`,
  ): Added[] {
    const added = this.#jobs.map(({ input, data }) => addOne(execution, input, data, newId));
    for (const queue of this.#counts.keys()) wakeForJobs(execution, queue);
    return added;
  }
}

export function add(execution: Execution, input: AddInput): Added {
  const additions = new Additions(execution.tables);
  additions.add(input, execution.date);
  return additions.insert(execution, () => `@${execution.seqno}`)[0] as Added;
}

export function addMany(execution: Execution, { queue, jobs }: AddManyInput): Added[] {
  const additions = new Additions(execution.tables);
  for (const job of jobs) additions.add({ queue, ...job }, execution.date);
  return additions.insert(execution);
}

/** Whether the job may lengthen its queue. The date is not known yet, so a newly expired id counts as kept. */
function isNew(tables: Tables, input: AddInput): boolean {
  const { queue, id, debounce } = input;
  if (debounce !== undefined) return supersededJob(tables, input) === undefined;
  return id === undefined || !isIdTaken({ tables, date: 0 }, { queue, id });
}

function addOne(execution: Execution, input: AddInput, data: Encoded, newId: () => string): Added {
  const { date } = execution;
  const { debounce, delayMs = debounce?.ms ?? 0 } = input;
  const dueAt = Math.max(date, Math.ceil(input.at ?? date + delayMs));
  const merged = debounce && mergeData(execution, input, data, dueAt);
  if (merged !== undefined) return { id: merged, added: false };
  const { id = newId() } = input;
  return { id, added: insert(execution, input, { id, data, at: dueAt, slot: undefined }) };
}

/** Returns false if the id is taken. */
export function insert(
  { tables, date }: Execution,
  options: RunOptions &
    Pick<AddInput, "queue" | "debounce" | "parts" | "buffers" | "trace"> &
    Pick<Job["extras"], "parent" | "sagaRuns">,
  { id, data, at, slot }: Pick<Job, "id" | "data" | "at" | "slot">,
): boolean {
  const { queue, key, priority, group, timeLimitMs, buffers, trace, debounce, parent } = options;
  const { attempts, backoffMs, maxBackoffMs, jitter } = options;
  const defaults = tables.rules.hasRetryPolicy ? undefined : FIXED_POLICY;
  if (isIdTaken({ tables, date }, { queue, id })) return false;
  const debounceUntil = debounce && debounceEnd(debounce, date);
  const debounceId = debounce?.id;
  const extras = withExtras(NO_EXTRAS, {
    priority,
    group,
    timeLimitMs,
    buffers,
    dataParts: options.parts,
    trace,
    debounceId,
    debounceUntil,
    parent,
    sagaRuns: options.sagaRuns,
    maxBackoffMs,
    jitter,
    tags: tagsOf(options),
    paysForRate: (tables.rules.prepaysJobs && group !== undefined && hasGroupRate(tables, queue)) || undefined,
  });
  const job: Job = {
    at,
    order: tables.nextOrder(),
    queue,
    id,
    state: isKeyTaken(tables, queue, keyOf({ key, extras })) ? "blocked" : stateAt(at, date),
    data,
    key,
    attempt: 0,
    attempts: attempts ?? defaults?.attempts,
    backoffMs: backoffMs === undefined ? defaults?.backoffMs : Math.ceil(backoffMs),
    addedAt: date,
    slot,
    holder: undefined,
    result: undefined,
    error: undefined,
    followers: NO_FOLLOWERS,
    extras,
    prepaid: undefined,
  };
  tables.insertJob(tables.rules.prepaysJobs ? prepaid(job) : job);
  return true;
}
