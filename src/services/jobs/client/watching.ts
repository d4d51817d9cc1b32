/**
 * Follows one job to its end, as a live query.
 * @module
 */

import type { ClientCore, LiveOptions } from "../../../kernel/client/contract.ts";
import { subscription } from "../../../kernel/client/live.ts";
import { hasCode } from "../../../kernel/protocol/errors.ts";
import { fingerprintOf } from "../../../kernel/protocol/fingerprint.ts";
import type { JobInfo, JobOutcome, JobRef } from "../machine/calls.ts";
import type { Watched } from "../machine/control-calls.ts";
import type { Parts } from "../machine/part-calls.ts";
import { errorOf, refusal } from "../machine/refusals.ts";
import { JOBS_SIGNATURE } from "../machine/signature.ts";
import type { Send } from "./bulk.ts";
import { fetchParts } from "./parts.ts";

/** `fetchResult` gets a large result for the last update. */
export function watchJob(
  core: ClientCore,
  ref: JobRef,
  options: LiveOptions,
  revived: (job: JobInfo) => JobInfo,
  fetchResult: typeof fetchParts = fetchParts,
): AsyncGenerator<JobInfo, void, undefined> {
  return subscription(core, JOBS_SIGNATURE.name, options, async function* (pull) {
    // Pulls go on through an outage, and end with the iteration.
    const ask: Send = async (query, input) => (await pull(query, input)).value;
    let last: JobInfo | undefined;
    for (let known = ""; last === undefined || !["done", "failed", "cancelled"].includes(last.state);) {
      const { value, body } = await pull("watch", ref, { known });
      const { job, outcome, remains } = value as Watched;
      known = fingerprintOf(body);
      const rest = last ? { ...last, at: remains?.at ?? last.at } : remains;
      last = job ?? (rest && outcome && ended(rest, outcome));
      if (last === undefined) throw errorOf(refusal({ code: "JobNotFound", ...ref }));
      if (last.resultBytes !== undefined) {
        const parts = outcome?.parts ?? (await resultPartsOf(ask, last));
        last = await withResult(last, parts && fetchResult(ask, ref.queue, parts));
      }
      yield revived(last);
    }
  });
}

/** The query `watch` names the parts only for a deleted job. Meanwhile, another job may have taken the id. */
async function resultPartsOf(ask: Send, { queue, id, addedAt, at }: JobInfo): Promise<Parts | undefined> {
  const job = (await ask("get", { queue, id })) as JobInfo | undefined;
  if (job !== undefined) return job.addedAt === addedAt && job.at === at ? job.resultParts : undefined;
  const { outcome, remains } = (await ask("watch", { queue, id })) as Watched;
  return remains?.addedAt === addedAt ? outcome?.parts : undefined;
}

/** A result that was freed before all of it had come counts as dropped. */
async function withResult(job: JobInfo, fetching: Promise<unknown> | undefined): Promise<JobInfo> {
  try {
    if (fetching !== undefined) return { ...job, result: await fetching };
  } catch (error) {
    if (!hasCode(error, "JobDataDropped")) throw error;
  }
  const { resultBytes, ...rest } = job;
  return { ...rest, isDropped: true };
}

/** For a job that retention has deleted as it finished. */
function ended(
  {
    host,
    buffers,
    awaits,
    isSuspended,
    isUndoing,
    openWaits,
    dueWait,
    ...last
  }: Omit<JobInfo, "state" | "attempt" | "result" | "error" | "isDropped">,
  { buffers: resultBuffers, parts, ...outcome }: JobOutcome,
): JobInfo {
  const large = parts && { error: undefined, resultBytes: parts.bytes };
  return { ...last, ...outcome, ...large, ...(resultBuffers && { resultBuffers }) };
}
