/**
 * Retries, cancels or deletes the jobs of a state, one batch after the other.
 * @module
 */
import { printable } from "../../util/printable.ts";
import type { JobCounts, JobFilter, JobState } from "../machine/calls.ts";
import type { MatchingReply } from "../machine/control-calls.ts";
import { MAX_BATCH } from "../machine/limits.ts";

/** Sends one command or query of the jobs machine, with the caller's options. */
export type Send = (name: string, input: unknown) => Promise<unknown>;

type Selection = JobFilter & { readonly queue: string; readonly state: JobState };

const MATCHING = { retryAll: "retryMatching", cancelAll: "cancelMatching" } as const;

/** Returns how many jobs it has changed. */
export async function changeAll(send: Send, command: keyof typeof MATCHING, selection: Selection): Promise<number> {
  const { changed, skipped } = await changeSelected(send, command, selection);
  if (command === "retryAll" && skipped > 0) warnOfSkipped(selection, skipped);
  return changed;
}

type Change = (...call: Parameters<typeof changeAll>) => Promise<Omit<MatchingReply, "next">>;

/** Like `changeAll`, for a caller that reports the skipped jobs itself. */
export const changeSelected: Change = (send, command, selection) =>
  (isFiltered(selection) ? changeMatching : changeState)(send, command, selection);

const changeMatching: Change = async (send, command, selection) => {
  const total = { changed: 0, skipped: 0 };
  let after: string | undefined;
  do {
    const reply = (await send(MATCHING[command], { ...selection, after })) as MatchingReply;
    total.changed += reply.changed;
    total.skipped += reply.skipped;
    after = reply.next;
  } while (after !== undefined);
  return total;
};

/** Jobs may enter the state as fast as they leave it, so this stops at the number that it found. */
const changeState: Change = async (send, command, { queue, state }) => {
  const count = async (): Promise<number> => ((await send("counts", queue)) as JobCounts)[state];
  const found = await count();
  let changed = 0;
  // The command is sent even for no job, so that a state which it does not take is refused.
  do {
    const limit = Math.min(MAX_BATCH, found - changed || 1);
    const more = (await send(command, { queue, state, limit })) as number;
    if (more === 0) break;
    changed += more;
  } while (changed < found);
  if (command === "cancelAll" || changed >= found) return { changed, skipped: 0 };
  // A job may have been retried with its parent, or by another client. A failed count must not fail the call.
  return { changed, skipped: Math.min(found - changed, await count().catch(() => Infinity)) };
};

function warnOfSkipped({ queue, state }: Selection, left: number): void {
  console.warn(
    `viewstamp: ${left} ${state} ${left === 1 ? "job remains" : "jobs remain"} in queue ${printable(JSON.stringify(queue))}. ` +
      'retryAll skips sagas that could repeat a step, their children, and jobs without data. Use "retry" on each or its parent',
  );
}

export function isFiltered({ group, key }: JobFilter): boolean {
  return group !== undefined || key !== undefined;
}

export async function prune(send: Send, selection: Selection): Promise<number> {
  for (let total = 0; ; ) {
    const deleted = (await send("prune", selection)) as number;
    total += deleted;
    if (deleted < MAX_BATCH) return total;
  }
}
