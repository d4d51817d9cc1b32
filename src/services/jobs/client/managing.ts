/**
 * The methods that need no session, for `JobClient` and the edge client. The table of calls gives their parameters.
 * @module
 */
import { invalidOption } from "../../../kernel/protocol/option-checks.ts";
import { type CallName, JOB_CALLS, LIST_FILTERS } from "../machine/call-table.ts";
import type { FoundSchedule, JobPage, ListInput, NamePage } from "../machine/calls.ts";
import { DEFAULT_PAGE_JOBS } from "../machine/limits.ts";
import { changeAll, type Send } from "./bulk.ts";
import { stepResultOf } from "./step-results.ts";

// biome-ignore lint/suspicious/noExplicitAny: each method knows its own fields, and the machine's schema checks them
type Fields = any;
type Method = (send: Send, name: Fields, fields: Fields) => Promise<unknown>;

const pausing: Method = (send, name, { queue, group }) => setPaused(send, name, queue, group);

/** The command names the schedule's queue, since the rights are checked against that. */
const bySchedule =
  (ifMissing?: false): Method =>
  async (send, call, { name }) => {
    const { schedule } = (await send("getSchedule", name)) as FoundSchedule;
    return schedule === undefined ? ifMissing : send(call, { name, queue: schedule.queue });
  };

/** The methods that do more than send their fields as one call. */
const METHODS: Readonly<Partial<Record<CallName, Method>>> = {
  configure: (send, name, { queue, limits }) => send(name, { ...limits, queue }),
  counts: (send, name, { queue }) => send(name, queue),
  pause: pausing,
  resume: pausing,
  retryAll: changeAll,
  cancelAll: changeAll,
  prune: changeAll,
  runSchedule: bySchedule(),
  unschedule: bySchedule(false),
  list: (send, _, input) => listJobs(send, input),
  stepResult: (send, _, step) => stepResultOf(send, step),
  queues: allPages,
  schedules: allPages,
  workers: allPages,
  pausedGroups: async (...call) => (await allPages(...call)).map(({ name }) => name),
};

/**
 * Runs a method with the arguments of its caller. `senderOf` gets the options that are no fields of the input. The
 * caller has checked the names of the options.
 */
export function runMethod(
  name: CallName,
  given: readonly unknown[],
  senderOf: (options: object) => Send,
): Promise<never> {
  const { args = [], options = [] } = JOB_CALLS[name];
  // A copy would lack a group that is a getter of a class.
  const all: Fields = given[args.length] ?? {};
  const rest: Fields = { ...all };
  const fields: Fields = Object.fromEntries(args.map((field, index) => [field, given[index]]));
  for (const field of options) {
    if (!(field in all)) continue;
    // A tenant that was not found must not stand for the whole queue.
    if (all[field] === undefined && name !== "add" && LIST_FILTERS.includes(field))
      throw invalidOption(field, `${field} is undefined; leave it out to select the whole queue`);
    fields[field] = all[field];
    delete rest[field];
  }
  const send = senderOf(rest);
  return (METHODS[name]?.(send, name, fields) ?? send(name, withDateInMs(fields))) as Promise<never>;
}

export function withDateInMs(fields: Fields): unknown {
  return fields?.at instanceof Date ? { ...fields, at: fields.at.getTime() } : fields;
}

export function setPaused(send: Send, command: "pause" | "resume", queue: string, group?: string): Promise<boolean> {
  return (group === undefined ? send(command, queue) : send(`${command}Group`, { queue, group })) as Promise<boolean>;
}

/** One query looks at only some jobs, so this goes on until the page is full. */
export async function listJobs(send: Send, input: ListInput): Promise<JobPage> {
  let page = (await send("list", input)) as JobPage;
  if (LIST_FILTERS.every((field) => input[field as keyof ListInput] === undefined)) return page;
  const { limit = DEFAULT_PAGE_JOBS } = input;
  const jobs = [...page.jobs];
  while (page.next !== undefined && jobs.length < limit) {
    page = (await send("list", { ...input, after: page.next, limit: limit - jobs.length })) as JobPage;
    jobs.push(...page.jobs);
  }
  return { jobs, next: page.next };
}

async function allPages(send: Send, name: string, fields: Fields): Promise<{ readonly name: string }[]> {
  const items = [];
  let after: string | undefined;
  do {
    const page = (await send(name, { ...fields, after })) as NamePage<{ readonly name: string }>;
    items.push(...page.items);
    after = page.next;
  } while (after !== undefined);
  return items;
}
