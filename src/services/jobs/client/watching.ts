/**
 * Follows one job to its end, as a live query.
 * @module
 */

import type { ClientCore, LiveOptions } from "../../../kernel/client/contract.ts";
import { subscription } from "../../../kernel/client/live.ts";
import { fingerprintOf } from "../../../kernel/protocol/fingerprint.ts";
import type { JobInfo, JobOutcome, JobRef } from "../machine/calls.ts";
import type { Watched } from "../machine/control-calls.ts";
import { errorOf, refusal } from "../machine/refusals.ts";
import { JOBS_SIGNATURE } from "../machine/signature.ts";

export function watchJob(
  core: ClientCore,
  ref: JobRef,
  options: LiveOptions,
  revived: (job: JobInfo) => JobInfo,
): AsyncGenerator<JobInfo, void, undefined> {
  return subscription(core, JOBS_SIGNATURE.name, options, async function* (pull) {
    let last: JobInfo | undefined;
    for (let known = ""; last === undefined || !["done", "failed", "cancelled"].includes(last.state);) {
      const { value, body } = await pull("watch", ref, { known });
      const { job, outcome, remains } = value as Watched;
      known = fingerprintOf(body);
      const rest = last ? { ...last, at: remains?.at ?? last.at } : remains;
      last = job ?? (rest && outcome && ended(rest, outcome));
      if (last === undefined) throw errorOf(refusal({ code: "JobNotFound", ...ref }));
      yield revived(last);
    }
  });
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
