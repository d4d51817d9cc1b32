// The quota's law for single jobs (docs/internals/jobs.md#prepaid-jobs). test/memory/prepaid.test.ts checks the sums.
import { partsMemory } from "../../src/services/jobs/machine/quota/lists.ts";
import { type Entry, JOBS, type Replica, shown } from "./replica.ts";

/** A job that has stored nothing since it was added keeps no more than it has paid for. */
export function checkPrepaid({ router }: Replica, { seqno }: Entry): void {
  const { state } = router.find(JOBS);
  if (!state.rules?.prepaysJobs) return;
  const changed = state.changes.since(seqno - 1)?.slice(1);
  const jobs = changed?.map((key) => state.jobByKey(key)) ?? [...state.queues].flatMap(([, { ids }]) => [...ids]);
  for (const job of jobs) {
    if (job?.prepaid === undefined) continue;
    if (job.state === "failed" && job.data === undefined) throw new Error(`a failed job has no data\n${shown(job)}`);
    const { journal, steps, messages, awaits, undos } = job.extras;
    if ((job.holder ?? job.followers[0] ?? journal ?? steps ?? messages ?? awaits ?? undos) !== undefined) continue;
    // A saga's journal has paid for the start of its error, and is gone.
    if (job.extras.droppedAt !== undefined && (job.error ?? job.extras.unreported) !== undefined) continue;
    const length = state.store.packedLengthOf(state.queueOf(job).handleOf(job.id));
    const { bytes, droppable } = state.ledger.$costs.job(job, length);
    // `stage` has paid for large data.
    if (bytes - droppable > job.prepaid + partsMemory(job.extras.dataParts))
      throw new Error(`a job keeps more than it has paid for\n${shown(job)}`);
  }
}
