/**
 * Retries or cancels all selected jobs. The machine does that for a state, a group and a key. The jobs with a tag, or
 * that await a message, are listed here and changed one by one.
 * @module
 */

import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { changeSelected, type Send } from "../../../services/jobs/client/bulk.ts";
import type { JobInfo } from "../../../services/jobs/machine/calls.ts";
import type { Acted, JobAction, JobSelection } from "./api.ts";
import type { Caller } from "./caller.ts";
import { pagesOf } from "./job-search.ts";

/** The most jobs that one request changes one by one, and how many of its calls are under way at once. */
const MAX_LISTED = 5000;
const WINDOW = 100;

type Listed = Pick<JobInfo, "id" | "addedAt"> & { readonly awaits: string | undefined };

export async function changeJobs(caller: Caller, send: Send, input: Extract<JobAction, JobSelection>): Promise<Acted> {
  const { action, ...selection } = input;
  let hasBegun = false;
  const sendPart: Send = async (name, part) => {
    const reply = await send(name, part);
    hasBegun ||= name !== "get";
    return reply;
  };
  try {
    if (action !== "retryAll" && action !== "cancelAll")
      return await changeEach(caller, sendPart, action === "retryEach" ? "retry" : "cancel", selection);
    const { changed, skipped } = await changeSelected(sendPart, action, selection);
    return { isChanged: changed > 0, changed, remaining: skipped };
  } catch (error) {
    // The refusal of one command must not pass for that of the whole change.
    if (!hasBegun) throw error;
    const code = error instanceof ViewstampError ? error.code : "Internal";
    throw new ViewstampError(code, "it has stopped part of the way", { outcomeUnknown: true, cause: error });
  }
}

async function changeEach(
  caller: Caller,
  send: Send,
  command: "retry" | "cancel",
  selection: JobSelection,
): Promise<Acted> {
  const { queue } = selection;
  const [listed, hasMore] = await listFirst(caller, selection);
  let [changed, remaining] = [0, 0];
  const current = async (old: Listed): Promise<JobInfo[]> => {
    const job = (await send("get", { queue, id: old.id })) as JobInfo | undefined;
    const isSame = job?.state === selection.state && job.addedAt === old.addedAt;
    return isSame && (selection.awaits === undefined || job.awaits === old.awaits) ? [job] : [];
  };
  for (let at = 0; at < listed.length; at += WINDOW) {
    const jobs = (await allOf(listed.slice(at, at + WINDOW).map(current))).flat();
    const chosen = command === "retry" ? jobs.filter(repeatsNoStep) : jobs;
    changed += (await allOf(chosen.map(({ id }) => send(command, { queue, id })))).filter(Boolean).length;
    remaining += jobs.length - chosen.length;
  }
  return { isChanged: changed > 0, changed, remaining, hasMore };
}

/**
 * The listing ends before the first change, so a job that a change moves into the state is left alone. Parents come
 * first, because a child's cancel would wake its parent.
 */
async function listFirst(caller: Caller, selection: JobSelection): Promise<[jobs: Listed[], hasMore: boolean]> {
  const listed: Listed[] = [];
  for await (const { jobs } of pagesOf(caller, selection)) {
    listed.push(...jobs.map(({ id, addedAt, awaits }) => ({ id, addedAt, awaits })));
    if (listed.length > MAX_LISTED) break;
  }
  return [listed.slice(0, MAX_LISTED).sort((a, b) => a.addedAt - b.addedAt), listed.length > MAX_LISTED];
}

/** A timeline does not show all that `retryAll` asks of a saga, so this passes over every job that may be part of one. */
function repeatsNoStep({ isDropped, parent, timeline = [], timelineOmitted }: JobInfo): boolean {
  if (isDropped || parent !== undefined || timelineOmitted) return false;
  return timeline.every(({ kind, state, undo }) => undo === undefined && (kind !== "child" || state === "done"));
}

/** Unlike `Promise.all`, this fails only once every call has ended, so that no success goes unnoticed. */
async function allOf<Result>(calls: Promise<Result>[]): Promise<Result[]> {
  await Promise.allSettled(calls);
  return Promise.all(calls);
}
