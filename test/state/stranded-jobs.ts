// Replicas can agree on a state in which a job waits for something that will never happen. These checks find such
// states.
import { decodeValue } from "../../src/kernel/protocol/codec/values.ts";
import type { Loose } from "../services/jobs/support.ts";
import { type Entry, JOBS, type Replica, shown } from "./replica.ts";

/** Where a stored batch has its large value. */
const STREAM_PARTS = 8;

/** While an idle worker could take a job, a worker of its queue is woken or a tick is due. */
export function checkWaking(replica: Replica, entry: Entry): void {
  const name = unwokenQueue(replica, entry);
  if (name !== undefined) throw new Error(`no worker is woken for the jobs of queue ${shown(name)}`);
}

export function unwokenQueue({ router, build, machine }: Replica, { now, calendarOffset = 0 }: Entry) {
  if (machine.nextDeadline(calendarOffset) <= now) return;
  const { state } = router.find(JOBS);
  for (const [name, queue] of state.queues) {
    const { idle, woken } = queue.workers;
    if (idle.size === 0 || woken.size > 0 || build.freeSlotsOf(queue, now + calendarOffset) <= 0) continue;
    if ([...idle].some(([, worker]) => build.nextJob(state, queue, worker))) return name;
  }
}

/** No attempt begins below a cancelled job that the cancel has yet to reach. */
export function checkStarts(replica: Replica, entry: Entry): void {
  const job = startedAfterCancel(replica, entry);
  if (job !== undefined) throw new Error(`a job starts after the cancel of an ancestor\n${shown(job)}`);
}

export function startedAfterCancel({ router, build }: Replica, { seqno }: Entry) {
  const { state } = router.find(JOBS);
  const isBelowCancel = ({ queue, id, extras }): boolean => {
    const parent = extras.parent && state.job(extras.parent.queue, extras.parent.id);
    const open = parent && new build.Journal(state, parent).latest(extras.parent.name);
    if (extras.undoing || open?.state !== "open" || open.child?.id !== id || open.child.queue !== queue) return false;
    if (parent.state === "cancelled" && !parent.extras.undoing) return true;
    if (parent.extras.undoing?.outcome === "cancelled" && !parent.extras.undoing.wasReopened) return true;
    return !["done", "failed"].includes(parent.state) && isBelowCancel(parent);
  };
  for (const [key] of state.workers)
    for (const job of state.heldBy(key))
      if (job.holder.token >> 24n === BigInt(seqno) && isBelowCancel(job)) return job;
}

/** Reads every job, so it runs only on a replica that was just restored. */
export function checkJobs({ router, build }: Replica): void {
  const { state } = router.find(JOBS);
  for (const [, queue] of state.queues)
    for (const job of queue.ids) {
      const reason = strandingOf(job, queue, state, build);
      if (reason !== undefined) throw new Error(`a job ${reason}\n${shown(job)}`);
    }
  checkLargeValues(state, build);
}

/** The values that are kept are exactly those that are staged or referred to, and the latter are whole. */
function checkLargeValues(state, { Journal }): void {
  if (state.largeValues === undefined) return;
  const used = [...state.recentOutcomes.rows, ...state.heldResults.rows].map(([, row]: Loose) => row.parts);
  for (const [, queue] of state.queues)
    for (const job of queue.ids) {
      const { dataParts, resultParts, messages = [], stream } = job.extras;
      for (let index = 0; index < (stream?.length ?? 0); index++)
        used.push(decodeValue(state.journals.view(stream, index))[STREAM_PARTS]);
      used.push(dataParts, resultParts, ...[...messages, ...new Journal(state, job).heads()].map(({ parts }) => parts));
    }
  const { heldResults, recentOutcomes, ledger } = state;
  if (heldResults.sharedBytes > ledger.droppableOutsideBytes + recentOutcomes.largeBytes)
    throw new Error("more is taken off the droppable bytes than they count");
  const kept = [...state.largeValues.rows].filter(([, row]) => row.staged === undefined);
  const wanted = new Map(used.filter(Boolean).map(({ id, bytes }) => [id, bytes]));
  if (kept.length !== wanted.size || kept.some(([id, { list }]) => list.bytes !== wanted.get(id)))
    throw new Error(`the large values ${shown(kept)} are kept, and ${shown([...wanted])} are used`);
}

const isOver = ({ state, holder }) => ["done", "failed", "cancelled"].includes(state) && holder === undefined;

function strandingOf(job, queue, state, { Journal, keyOf }): string | undefined {
  if (isOver(job)) return undefined;
  if (job.state === "running" && job.holder === undefined) return "runs without an attempt";
  if (job.holder && !state.workers.has(job.holder.worker)) return "is held by a worker that is gone";
  const isFirst = (queue.firstOfKey(keyOf(job)) ?? job).id === job.id;
  if (!isFirst && job.state !== "blocked") return "has overtaken one of its key";
  if (isFirst && job.state === "blocked" && queue.keeperOf?.(keyOf(job)) === undefined) return "is blocked by no job";
  if (job.data === undefined) return "is unfinished and has no data";
  const { undos, undoing } = job.extras;
  const journal = new Journal(state, job);
  const children = journal.openChildren();
  if (children.length !== (job.extras.waits?.children ?? 0)) return "miscounts its open children";
  if (undos !== undefined) {
    const notes = [...journal.heads()].filter(({ kind, name }, at) => kind === "undo" && journal.indexOf(name) === at);
    for (const counted of ["started", "due", "failed"])
      if (notes.filter((note) => note.state === counted).length !== undos[counted]) return "miscounts its undos";
    if (notes.filter(({ child }) => child).length !== undos.children || undos.children > children.length)
      return "miscounts the children that it must undo";
    if (undoing && job.state === "waiting" && undos.children > 0) return "is undone before its children have ended";
  }
  if (state.hasDeferredWork) return undefined;
  for (const { queue, id } of children) {
    const child = state.job(queue, id);
    if (child?.extras.parent?.id !== job.id || isOver(child)) return "waits for a child that has ended";
  }
  return undefined;
}
