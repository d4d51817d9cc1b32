/**
 * What a refusal says if jobs are its cause.
 * @module
 */
import type { Excess } from "../../../kernel/protocol/quota.ts";
import { freeForWrites } from "../../../kernel/quota/usage.ts";
import { addedJobsOf, type SetAside } from "../machine/quota/figures.ts";
import { HELD_BY_BEGUN_JOBS, ID_ADVICE, NEVER_FITS, WAITS_FOR_TURN } from "../quota-texts.ts";
import { doBegunJobsExceedReserve, neverFits } from "./demands.ts";
import { areIdsLarger, type Usage } from "./free-quota.ts";
import type { JobMemory } from "./job-memory.ts";

/** `undefined` if the state is simply full. `largest` names what takes most of the quota. */
export function jobAdvice(excess: Excess, largest: string, memory: JobMemory): string | undefined {
  const { body, access, quota } = excess;
  const usage = excess.usage && memory.withJobs(excess.usage);
  const setAside = memory.setAsideBy(body);
  if (setAside?.value !== undefined) return largeValueAdvice(setAside, usage, quota, largest);
  if (setAside !== undefined)
    return `the jobs of onEnd need ${setAside.bytes} more bytes, which the ${quota} lacks: ${largest}; let the jobs of both queues run first`;
  const { addsTo, keepsIds = false } = addedJobsOf(access);
  if (addsTo === undefined || usage === undefined || freeForWrites(usage) <= 0) return undefined;
  const [subject, advice] = fullBacklogTexts(usage, keepsIds);
  return `${subject} part of the ${quota}: ${largest}; ${advice}`;
}

function largeValueAdvice(setAside: SetAside, usage: Usage | undefined, quota: string, largest: string): string {
  if (usage !== undefined && neverFits(setAside, usage)) return `${NEVER_FITS} ${quota}; store it elsewhere`;
  const { ahead, mayGiveWay } = setAside.turn ?? {};
  const wait = ahead === undefined ? "" : `${WAITS_FOR_TURN}${ahead}; `;
  const isHeld = usage !== undefined && doBegunJobsExceedReserve(usage);
  const advice = isHeld ? (mayGiveWay ? HELD_BY_BEGUN_JOBS : "let other jobs end") : "delete data";
  return `the value needs ${setAside.bytes} bytes, which the ${quota} lacks: ${largest}; ${wait}${advice}`;
}

/** Names what keeps new jobs out, and what to do about it. */
function fullBacklogTexts(usage: Usage, keepsIds: boolean): [subject: string, advice: string] {
  const { backlogBytes, failedBytes, rateBytes } = usage.jobs;
  if (keepsIds && areIdsLarger(usage)) return ["the ids of finished jobs have reached their", ID_ADVICE];
  if (rateBytes > Math.max(backlogBytes, failedBytes))
    return [
      "the groups whose starts count towards a groupRate have reached their",
      "use fewer groups or a shorter perMs",
    ];
  if (failedBytes <= backlogBytes) return ["the backlog of jobs has reached its", "run or cancel jobs"];
  return [
    "failed jobs have reached their",
    `run them again with jobs.retryAll(queue, "failed"), or delete them with jobs.prune(queue, "failed") and, for later failures, ${ID_ADVICE}`,
  ];
}
