/**
 * The calls that take several commands or pages, for `JobClient` and the edge client.
 * @module
 */
import { invalidOption } from "../../protocol/option-checks.ts";
import { printable } from "../../util/printable.ts";
import type { JobCounts, JobFilter, JobPage, JobState, ListInput, NamePage, NamePageInput } from "../machine/calls.ts";
import type { MatchingReply } from "../machine/control-calls.ts";
import { DEFAULT_PAGE_JOBS, MAX_BATCH } from "../machine/limits.ts";

/** Sends one command or query of the jobs machine, with the caller's options. */
export type Send = (name: string, input: unknown) => Promise<unknown>;

type Selection = JobFilter & { readonly queue: string; readonly state: JobState };

const MATCHING = { retryAll: "retryMatching", cancelAll: "cancelMatching" } as const;

export const FILTER_FIELDS: readonly string[] = ["group", "key"];
export const LIST_FIELDS: readonly string[] = ["state", "after", "limit", "newestFirst", "search", ...FILTER_FIELDS];

/** A tenant that was not found must not stand for the whole queue. */
export function checkFilter(filter: JobFilter): void {
  for (const name of FILTER_FIELDS)
    if (name in filter && filter[name as "key"] === undefined)
      throw invalidOption(name, `${name} is undefined; leave it out to select the whole queue`);
}

export function setPaused(send: Send, command: "pause" | "resume", queue: string, group?: string): Promise<boolean> {
  return (group === undefined ? send(command, queue) : send(`${command}Group`, { queue, group })) as Promise<boolean>;
}

/** One query looks at only some jobs, so this goes on until the page is full. */
export async function listJobs(send: Send, input: ListInput): Promise<JobPage> {
  let page = (await send("list", input)) as JobPage;
  if (!isFiltered(input)) return page;
  const { limit = DEFAULT_PAGE_JOBS } = input;
  const jobs = [...page.jobs];
  while (page.next !== undefined && jobs.length < limit) {
    page = (await send("list", { ...input, after: page.next, limit: limit - jobs.length })) as JobPage;
    jobs.push(...page.jobs);
  }
  return { jobs, next: page.next };
}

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

function isFiltered({ group, key }: JobFilter): boolean {
  return group !== undefined || key !== undefined;
}

export async function allPages<Item>(read: (input: NamePageInput) => Promise<NamePage<Item>>): Promise<Item[]> {
  const items: Item[] = [];
  let after: string | undefined;
  do {
    const page = await read({ after });
    items.push(...page.items);
    after = page.next;
  } while (after !== undefined);
  return items;
}
