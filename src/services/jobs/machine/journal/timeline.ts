/**
 * What `get` and `list` show of a job's journal.
 * @module
 */

import { encodeShortLived } from "../../../../kernel/protocol/codec/values.ts";
import type { JobInfo, TimelineEntry } from "../calls.ts";
import { KEPT_FAILURES, MAX_DATE, SHOWN_ERROR_LENGTH, SHOWN_RESULT_BYTES, SHOWN_STEPS } from "../limits.ts";
import type { JobsRules } from "../rules.ts";
import { decode, lengthOf } from "../state/encoded.ts";
import { defined, isFinished, isUndoing, type Job } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { FAULT_TEXTS, type Fault, type JournalRecord } from "../workers/reports.ts";
import { Journal } from "./journal.ts";
import { callOf, type History, isChangeNote } from "./notes.ts";
import { nextUndo } from "./undos.ts";

const MAX_TIMELINE_BYTES = 24 * 1024;
/** For the names of the timeline's fields, and the head of the reply. */
const SPARE_BYTES = 64;

/** The fields of `JobInfo` that come from the end of the journal, at a cost that does not depend on its length. */
export function journalInfoOf(tables: Tables, job: Job): Partial<JobInfo> | undefined {
  const { steps: earlier = [], parent, waits, suspension } = job.extras;
  if ((job.extras.journal ?? parent ?? job.extras.undoing) === undefined) return undefined;
  const journal = new Journal(tables, job);
  const steps = earlier.map(({ name, at }) => ({ name, at }));
  for (let index = Math.max(0, journal.length - 2 * SHOWN_STEPS); index < journal.length; index++) {
    const record = journal.head(index);
    const { name, kind, state, at } = record;
    if (kind === "undo" || kind === "history" || isChangeNote(record)) continue;
    if (kind === "sleep" ? state === "open" : state === "done" || state === "timedOut") steps.push({ name, at });
  }
  const isSuspended = job.state === "delayed" && suspension?.token !== undefined;
  return defined({
    steps: steps.length === 0 ? undefined : steps.slice(-SHOWN_STEPS),
    // The row's own date may be that of a replay which the handler will not notice.
    at: isSuspended ? waits?.dueAt : undefined,
    isSuspended: job.state === "delayed" ? isSuspended : undefined,
    awaits: isSuspended ? suspension.awaits : undefined,
    dueWait: isSuspended && tables.rules.explainsWaits ? journal.dueWait : undefined,
    openWaits: isFinished(job.state) ? undefined : waits?.open,
    isUndoing: isUndoing(job) || undefined,
    parent: parent && { queue: parent.queue, id: parent.id },
  });
}

/** Adds as much as leaves the reply within `maxBytes`. */
export function withTimeline(tables: Tables, job: Job, info: JobInfo, maxBytes: number): JobInfo {
  const entries = entriesOf(tables, job);
  const unread = job.extras.messages?.map(({ name, at }) => ({ name, at })) ?? [];
  if (entries.length + unread.length === 0) return info;
  const freeBytes = Math.min(MAX_TIMELINE_BYTES, maxBytes - SPARE_BYTES - encodeShortLived([info, unread]).length);
  if (freeBytes < 0) return info;
  const shown = new Set<TimelineEntry>();
  let bytes = 0;
  const notable = (wanted: string): TimelineEntry[] =>
    entries.filter(({ state, undo }) => state === wanted || undo?.state === wanted).slice(-SHOWN_STEPS);
  for (const entry of new Set([...notable("failed"), ...notable("open"), ...[...entries].reverse()])) {
    bytes += encodeShortLived(entry).length;
    if (bytes > freeBytes) break;
    shown.add(entry);
  }
  const added = defined({
    timeline: entries.length === 0 ? undefined : entries.filter((entry) => shown.has(entry)),
    timelineOmitted: entries.length - shown.size || undefined,
    unread: unread.length === 0 ? undefined : unread,
  });
  return { ...info, ...added };
}

function entriesOf(tables: Tables, job: Job): TimelineEntry[] {
  const entries = new Map(checkpointEntriesOf(job).map((entry) => [entry.name, entry]));
  const journal = new Journal(tables, job);
  const histories = new Map<string, History>();
  const endDates = journal.endDates();
  for (let index = 0; index < journal.length; index++) {
    const record = { ...journal.preview(index), ...defined({ until: endDates.get(index) }) };
    if (isChangeNote(record)) continue;
    const { kind, state, at } = record;
    const name = callOf(record);
    const entry = entries.get(name);
    if (kind === "history" && entry?.state !== "failed") histories.set(name, record.value as History);
    if (kind === "undo" || kind === "history") {
      const undo = kind === "undo" && (state === "done" || state === "failed") ? undoOf(record) : undefined;
      entries.set(name, { ...(entry ?? { name, kind: "step", state: "open", startedAt: at }), ...defined({ undo }) });
    } else if (state !== "due") entries.set(name, nextEntry(entry, record, tables.rules));
  }
  for (const [name, history] of histories) {
    const { errors = [], retries = 0, ...entry } = entries.get(name)!;
    entries.set(name, {
      ...entry,
      retries: retries + history.tries,
      errors: history.errors.concat(errors).slice(-KEPT_FAILURES),
    });
  }
  const { tries } = job.extras.undoing ?? {};
  const next = tries && nextUndo(journal, tries.isByStep);
  if (tries !== undefined && next !== undefined) {
    const until = job.state === "delayed" ? job.at : undefined;
    const undo = {
      state: "open",
      startedAt: tries.since,
      error: tries.error,
      retries: tries.count,
      ...defined({ until }),
    } as const;
    entries.set(callOf(next), { ...entries.get(callOf(next))!, undo });
  }
  return [...entries.values()];
}

function nextEntry(first: TimelineEntry | undefined, record: JournalRecord, rules: JobsRules): TimelineEntry {
  const { name, kind, at, ms = 0, until, value, valueBytes, fault, child } = record;
  const isForgotten = record.state === "forgotten";
  const state = isForgotten ? "open" : record.state;
  const error = isForgotten
    ? first?.error
    : (record.error?.slice(0, SHOWN_ERROR_LENGTH) ?? (fault && faultTextOf(fault, rules)));
  const isRetried = kind === "step" && (isForgotten ? first?.state === "failed" : state === "open");
  const details = defined({
    endedAt: state === "open" ? undefined : at,
    until,
    ...(state === "done" && { result: value, resultBytes: valueBytes, streamed: record.streamed }),
    error,
    retries: isRetried ? (first?.retries ?? 0) + 1 : first?.retries,
    errors:
      isRetried && rules.renewsAttempts
        ? (first?.errors ?? []).concat(error ?? []).slice(-KEPT_FAILURES)
        : first?.errors,
    child: child ?? first?.child,
  });
  return { name, kind, state, startedAt: first?.startedAt ?? at - ms, ...details } as TimelineEntry;
}

function faultTextOf(fault: Fault, { holdsLargeValues }: JobsRules): string {
  if (fault !== "full" || holdsLargeValues) return FAULT_TEXTS[fault];
  return "its result cannot be stored, because the job's steps have reached 16 MiB; store large results elsewhere";
}

function undoOf({ state, at, ms = 0, error, value }: JournalRecord): TimelineEntry["undo"] {
  return { state, startedAt: at - ms, endedAt: at, ...defined({ error, retries: value }) } as TimelineEntry["undo"];
}

/** What workers of version 2 have recorded. */
function checkpointEntriesOf({ at, addedAt, extras: { steps = [], awaits } }: Job): TimelineEntry[] {
  const entries = steps.map(({ name, at, value }): TimelineEntry => {
    const result =
      lengthOf(value) > SHOWN_RESULT_BYTES ? { resultBytes: lengthOf(value) } : defined({ result: decode(value) });
    return { name, kind: "step", state: "done", startedAt: at, endedAt: at, ...result };
  });
  if (awaits === undefined) return entries;
  const startedAt = steps.at(-1)?.at ?? addedAt;
  return [...entries, { name: awaits, kind: "wait", state: "open", startedAt, ...(at < MAX_DATE && { until: at }) }];
}
