/**
 * Finds a queue's jobs. The machine lists one state after the other, so the states are merged here by time.
 * @module
 */
import { previewOf, previewOfField, standingOf } from "../../../services/jobs/client/describing.ts";
import type { JobInfo, JobPage, JobState, ListInput } from "../../../services/jobs/machine/calls.ts";
import { JOB_STATES, MAX_BATCH } from "../../../services/jobs/machine/limits.ts";
import { viewstampJobs } from "../../../services/jobs/machine/machine.ts";
import {
  type Filter,
  type JobCursor,
  type JobRow,
  type JobSearch,
  type JobSelection,
  PAGE_ROWS,
  type Page,
} from "./api.ts";
import type { Caller } from "./caller.ts";

const PREVIEW_LENGTH = 200;
/** A search or large jobs give short pages. One request reads at most this many of them in a state. */
const MAX_PAGES = 10;

/** A job whose id is the whole search text comes first. The caller must be allowed to read the queue. */
export async function findJobs(
  caller: Caller,
  given: JobSearch,
  limit: number = PAGE_ROWS,
): Promise<Page<JobRow, JobCursor>> {
  const wanted = { ...given, search: given.search.trim() };
  const { rows, next } = await mergedPage(caller, wanted, limit);
  // Only the machine knows every message that a job awaits.
  if (wanted.awaits !== undefined) return { rows, next };
  const exact = wanted.after === undefined ? await exactMatch(caller, wanted) : [];
  return { rows: [...exact, ...rows.filter(({ id }) => id !== wanted.search)], next };
}

async function exactMatch(caller: Caller, wanted: JobSearch): Promise<JobRow[]> {
  const { queue, search: id } = wanted;
  const job = id === "" ? undefined : await caller.query<JobInfo | undefined>(viewstampJobs.name, "get", { queue, id });
  const isWanted = (field: "state" | "group" | "key"): boolean => (wanted[field] ?? job?.[field]) === job?.[field];
  const hasTag = wanted.tag === undefined || job?.tags?.includes(wanted.tag);
  return job && hasTag && isWanted("state") && isWanted("group") && isWanted("key") ? [rowOf(job)] : [];
}

/** Every selected job, page by page. A page may be empty. The caller must be allowed to read the queue. */
export async function* pagesOf(caller: Caller, selection: JobSelection): AsyncGenerator<JobPage> {
  let after: string | undefined;
  do {
    const page = await listPage(caller, { ...selection, after, limit: MAX_BATCH });
    yield page;
    after = page.next;
  } while (after !== undefined);
}

function listPage(caller: Caller, { tag, ...input }: ListInput & Filter): Promise<JobPage> {
  return caller.query(viewstampJobs.name, "list", { ...input, ...(tag !== undefined && { tags: [tag] }) });
}

async function mergedPage(caller: Caller, wanted: JobSearch, limit: number): Promise<Page<JobRow, JobCursor>> {
  const states = JOB_STATES.filter(
    (state) => (wanted.state ?? state) === state && (wanted.after ?? { [state]: "" })[state] !== undefined,
  );
  const sorted = (pages: readonly Page<JobRow, string>[]): JobRow[] =>
    pages.flatMap(({ rows }) => rows).sort((a, b) => (wanted.newestFirst ? b.at - a.at : a.at - b.at));
  const heads = await Promise.all(states.map((state) => pageOfState(caller, wanted, state, limit)));
  const merged = sorted(heads);
  // The unread jobs of a state could belong anywhere after the last one that was read.
  const ends = heads.flatMap(({ rows, next }) =>
    next === undefined || rows.length === 0 ? [] : merged.indexOf(rows.at(-1)!) + 1,
  );
  const chosen = merged.slice(0, Math.min(limit, ...ends));
  // Only the machine can make a cursor, so a state that has given too many jobs is read again.
  const pages = await Promise.all(
    states.map((state, at) => {
      const share = chosen.filter((job) => job.state === state).length;
      return share === heads[at]!.rows.length ? heads[at]! : pageOfState(caller, wanted, state, share);
    }),
  );
  const cursors = pages.flatMap(({ next }, at) => (next === undefined ? [] : [[states[at], next]]));
  return { rows: sorted(pages), next: cursors.length === 0 ? undefined : Object.fromEntries(cursors) };
}

async function pageOfState(
  caller: Caller,
  wanted: JobSearch,
  state: JobState,
  limit: number,
): Promise<Page<JobRow, string>> {
  const rows: JobRow[] = [];
  let next: string | undefined = wanted.after?.[state] ?? "";
  for (let pages = 0; next !== undefined && rows.length < limit && pages < MAX_PAGES; pages++) {
    const input = {
      ...wanted,
      state,
      search: wanted.search || undefined,
      after: next || undefined,
      limit: limit - rows.length,
    };
    const page: JobPage = await listPage(caller, input);
    rows.push(...page.jobs.map(rowOf));
    next = page.next;
  }
  return { rows, next };
}

function rowOf(job: JobInfo): JobRow {
  const { result, failures, steps, timeline, ...row } = job;
  const [data, progress] = [previewOfField(job, "data", PREVIEW_LENGTH), previewOf(job.progress, PREVIEW_LENGTH)];
  return { ...row, ...standingOf(job), data, progress };
}
