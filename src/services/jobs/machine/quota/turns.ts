/**
 * Which job goes first with its large steps. Only the primary's admission asks.
 *
 * A step's large value stays until its job ends, so jobs that each hold one could keep out each other's next. One job
 * therefore goes first, and may use all free quota. A job and its unfinished descendants are a family, and share a
 * turn. A job that sleeps or waits for a message never goes first, because that may take weeks.
 *
 * So a backlog drains at any concurrency if each job fits into the quota that a full backlog leaves, or into half of
 * what a shorter one leaves. A step does not declare its job's later values, so a stronger promise would make a cluster
 * with little free quota run all such jobs singly.
 *
 * A backlog of families drains if one family fits beside the steps of one further job for each concurrency slot that it
 * waits for. A stronger promise would keep a slot empty for as long as a child runs.
 * @module
 */

import { obstacleOf } from "../explaining.ts";
import { Journal } from "../journal/journal.ts";
import { awaitingLineOf } from "../journal/suspension.ts";
import { MAX_JOB_BYTES, MAX_VALUE_BYTES } from "../limits.ts";
import type { StageInput } from "../part-calls.ts";
import { isChild, type Job, jobKey } from "../state/rows.ts";
import { heldBytesOf } from "../state/step-holders.ts";
import type { Tables } from "../state/tables.ts";
import type { Turn } from "./figures.ts";
import { partsMemory } from "./lists.ts";
import { holdsBackFreshJobs } from "./thresholds.ts";

/** One search reads this many records and rows of resting families. Any further one counts as asleep. */
const MAX_READS = 2048;

/** A family `needsSlot` if it can go on only in a queue that has none free, and in which the asking job has one. */
type Activity = "advances" | "needsSlot" | "asleep";

export function turnOf(tables: Tables, { queue, use, attempt }: StageInput): Turn | undefined {
  const job = typeof attempt?.id === "string" ? tables.job(queue, attempt.id) : undefined;
  if (job?.holder === undefined || job.holder.token !== attempt!.token) return undefined;
  const { stepHolders, rules } = tables;
  const holdsSteps = heldBytesOf(job) > 0;
  // The job has started before its queue was held back, and must not take what the begun jobs need when they wake.
  const isEarly =
    attempt!.wasFresh && !holdsSteps && !isChild(job) && holdsBackFreshJobs(tables, tables.queueOf(job), 0);
  const resting = isEarly ? stepHolders.firstResting(queue) : undefined;
  const hasFamilies = rules.leadsFamilies && stepHolders.familyBytes > 0;
  const ahead = hasFamilies ? familyAheadOf(tables, job, resting) : (stepHolders.leader ?? resting);
  return {
    ahead: ahead === job.holder.token ? undefined : ahead?.toString(),
    isStep: use === "step",
    maxJobBytes: partsMemory({ bytes: MAX_JOB_BYTES + MAX_VALUE_BYTES }),
    // A saga without its steps could be neither undone nor retried.
    mayGiveWay: holdsSteps && job.extras.undos === undefined,
  };
}

/**
 * The oldest family that advances goes first, and within it the oldest again. Gives the id of its journal, or a token.
 * A job waits only for older ones, and never for one that needs its slot, so the waits form no cycle.
 */
function familyAheadOf(tables: Tables, job: Job, resting: number | undefined): number | bigint | undefined {
  const keyOf = ({ queue, id }: Job): string => jobKey(queue, id);
  const line = awaitingLineOf(tables, job).map(keyOf);
  const search = new ActivitySearch(tables, job.queue);
  /** The job's family has the turn, so only the descendants of this ancestor still compete. */
  let ancestor: string | undefined;
  /** The job must get on to free its slot, and only gives way to others that have such a slot. */
  let isInTheWay = false;
  for (const [journal, { queue, id }] of tables.stepHolders.awake) {
    const key = jobKey(queue, id);
    if (key === line[0]) return undefined;
    if (line.includes(key)) {
      ancestor = key;
      continue;
    }
    const isRunning = tables.queueOf({ queue }).isHeld(id);
    if (isInTheWay ? !isRunning || queue !== job.queue : !isRunning && search.isOver) continue;
    const other = tables.job(queue, id)!;
    if (ancestor !== undefined && !search.lineOf(other).map(keyOf).includes(ancestor)) continue;
    const activity = search.activityOf(other);
    if (activity === "advances") return journal;
    isInTheWay ||= activity === "needsSlot";
  }
  const { firstStaging } = tables.stepHolders;
  return firstStaging ?? (isInTheWay ? undefined : resting);
}

class ActivitySearch {
  readonly #tables: Tables;
  /** That of the job which asks. */
  readonly #queue: string;
  #reads = 0;

  constructor(tables: Tables, queue: string) {
    this.#tables = tables;
    this.#queue = queue;
  }

  get isOver(): boolean {
    return this.#reads >= MAX_READS;
  }

  lineOf(job: Job): Job[] {
    const line = awaitingLineOf(this.#tables, job);
    this.#reads += line.length;
    return line;
  }

  /** Of the job and its descendants. */
  activityOf(job: Job): Activity {
    let activity = this.#ownActivityOf(job);
    const journal = new Journal(this.#tables, job);
    let open = journal.waits.children;
    for (let index = journal.length - 1; index >= 0 && open > 0 && activity !== "advances" && !this.isOver; index--) {
      this.#reads++;
      const { name, state, child } = journal.head(index);
      if (state !== "open" || child === undefined || journal.indexOf(name) !== index) continue;
      open--;
      const row = this.#tables.job(child.queue, child.id);
      const below = row === undefined ? "asleep" : this.activityOf(row);
      if (below !== "asleep") activity = below;
    }
    return activity;
  }

  #ownActivityOf(job: Job): Activity {
    this.#reads++;
    if (job.state !== "waiting") return job.state === "running" ? "advances" : "asleep";
    const obstacle = obstacleOf(this.#tables, job);
    if (obstacle === "paused" || obstacle === "groupPaused" || obstacle === "noWorker") return "asleep";
    const isLimited = obstacle === "concurrency" || obstacle === "groupConcurrency" || obstacle === "memory";
    const lacksSlot = isLimited || !this.#tables.queueOf(job).hasFreeWorker;
    return lacksSlot && job.queue === this.#queue ? "needsSlot" : "advances";
  }
}
