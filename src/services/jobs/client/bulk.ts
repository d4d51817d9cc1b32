/**
 * Retries, cancels or deletes the jobs of a state, one batch after the other.
 *
 * A delayed or blocked job can be brought forward to a position that the cursor has passed. So those states are scanned
 * again until a pass changes nothing.
 * @module
 */
import { printable } from "../../../kernel/util/printable.ts";
import type { JobCounts, JobFilter } from "../machine/calls.ts";
import type { MatchingInput, MatchingReply } from "../machine/control-calls.ts";
import { MAX_BATCH } from "../machine/limits.ts";

/** Sends one command or query of the jobs machine, with the caller's options. */
export type Send = (name: string, input: unknown) => Promise<unknown>;

/** With `after`, it goes on where an earlier change has paused. */
type Selection = Omit<MatchingInput, "limit">;

const BATCHES = { retryAll: "retryMatching", cancelAll: "cancelMatching", prune: "pruneBatch" } as const;

/** Changes the jobs that are selected when it begins, unless they leave the state first. Returns how many. */
export async function changeAll(send: Send, command: keyof typeof BATCHES, selection: Selection): Promise<number> {
  const { changed, skipped } = await changeSelected(send, command, selection);
  if (skipped > 0) warnOfSkipped(selection, skipped);
  return changed;
}

/** `shouldPause` is asked between batches. After a pause, the reply has a `next`. */
type Change = (...call: [...Parameters<typeof changeAll>, shouldPause?: () => boolean]) => Promise<MatchingReply>;

/** Like `changeAll`, for a caller that itself reports the jobs that a retry has skipped. */
export const changeSelected: Change = async (send, command, selection, shouldPause) => {
  const total = await changeInBatches(send, command, selection, shouldPause);
  if (command !== "retryAll" || total.skipped === 0) return { ...total, skipped: 0 };
  // A job may have been retried with its parent, or by another client. A failed count must not fail the call.
  return { ...total, skipped: Math.min(total.skipped, await countOf(send, selection).catch(() => Infinity)) };
};

const changeInBatches: Change = async (send, command, selection, shouldPause) => {
  const input = isFiltered(selection) || command === "prune" ? selection : { ...selection, limit: MAX_BATCH };
  // These states are sorted by a date that can be brought forward, which moves a job behind the cursor.
  const mayMiss = selection.state === "delayed" || selection.state === "blocked";
  const total = { changed: 0, skipped: 0 };
  let { after } = selection;
  let changedBeforePass = -1;
  do {
    const reply = (await send(BATCHES[command], { ...input, after })) as MatchingReply;
    total.changed += reply.changed;
    total.skipped += reply.skipped;
    if (reply.next === undefined && mayMiss && total.changed > changedBeforePass) {
      changedBeforePass = total.changed;
      after = after?.replace(/^\d+:\d+/, "0:0");
    } else after = reply.next;
  } while (after !== undefined && !shouldPause?.());
  return { ...total, next: after };
};

async function countOf(send: Send, { queue, state }: Selection): Promise<number> {
  return ((await send("counts", queue)) as JobCounts)[state];
}

function warnOfSkipped({ queue, state }: Selection, left: number): void {
  console.warn(
    `viewstamp: ${left} ${state} ${left === 1 ? "job remains" : "jobs remain"} in queue ${printable(JSON.stringify(queue))}. ` +
      'retryAll skips sagas that could repeat a step, their children, and jobs without data. Use "retry" on each or its parent',
  );
}

export function isFiltered({ group, key }: JobFilter): boolean {
  return group !== undefined || key !== undefined;
}
