/**
 * Puts the services' parts of the quota together. As the state fills, new jobs are refused first, then other writes,
 * then work that is under way, and locks last (docs/internals/resources.md).
 * @module
 */

import type { QuotaSource } from "../../kernel/machine/contracts/services.ts";
import type { MemoryUse } from "../../kernel/protocol/machine-memory.ts";
import type { QuotaPolicy } from "../../kernel/protocol/quota.ts";
import { plainAdvice } from "../../kernel/quota/plain-policy.ts";
import { reserveGauges, stateGauge } from "../../kernel/quota/usage.ts";
import { JobAdmitter } from "../jobs/admission/admitter.ts";
import { jobAdvice } from "../jobs/admission/advice.ts";
import { jobGauges } from "../jobs/admission/free-quota.ts";
import { JobMemory } from "../jobs/admission/job-memory.ts";
import { JOB_LEVELS } from "../jobs/machine/levels.ts";
import { LOCK_RESERVES } from "../locks/machine/reserves.ts";
import { largestUseText } from "./use-texts.ts";

export function quotaOfServices(source: QuotaSource): QuotaPolicy {
  const memory = new JobMemory(source);
  const keptBy = ({ queue }: MemoryUse): number =>
    queue === undefined ? Number.MAX_SAFE_INTEGER : memory.backlogOf(queue) + memory.idBytesOf(queue);
  return {
    admitter: (log) => new JobAdmitter(memory, log, () => source.featureLevel >= JOB_LEVELS.shortages),

    adviceFor(excess) {
      // The largest queue may have only results, which give way by themselves. So queues are ranked by what they keep.
      const uses = excess.uses.toSorted((a, b) => keptBy(b) - keptBy(a));
      const largest = largestUseText(uses) + source.adviceOf(uses[0]);
      return jobAdvice(excess, largest, memory) ?? plainAdvice(excess, largest);
    },

    gauges(usage, uses) {
      const most = (figure: "backlogOf" | "idBytesOf"): number =>
        Math.max(0, ...uses.map(({ queue }) => (queue === undefined ? 0 : memory[figure](queue))));
      const { backlog, work, finished } = jobGauges(memory.withJobs(usage), most("backlogOf"), most("idBytesOf"));
      // The gateway's leases use this reserve even on a node without the lock machine.
      const reserved = reserveGauges(usage, [LOCK_RESERVES.requests]);
      return [...backlog, stateGauge(usage), ...work, ...reserved, ...finished];
    },

    parts: () => memory.notableQueues(),
  };
}
