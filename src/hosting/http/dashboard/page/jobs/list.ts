/**
 * The jobs of one queue: their counts, their search, and the changes to all of a state that match its filters.
 * @module
 */
import { h } from "preact";
import type { JobState, QueueInfo } from "../../../../../services/jobs/machine/calls.ts";
import { BULK_STATES } from "../../../../../services/jobs/machine/controls.ts";
import {
  FILTER_NAMES,
  type Filter,
  type FilterName,
  type JobCursor,
  type JobRow,
  type JobSelection,
  type QueueDetail,
} from "../../api.ts";
import { count, plural } from "../format.ts";
import { badge, checkbox, el, elWith, NONE, userText, type View } from "../html.ts";
import { replaceHash, useRemembered } from "../place.ts";
import { usePoll } from "../poll.ts";
import { type Column, labelled, listing, table, usePaging, useSearchBox, useTextBox } from "../table.ts";
import type { Change, Changes } from "./changes.ts";
import {
  ANY_MESSAGE,
  filterLink,
  jobCell,
  named,
  optionalText,
  queueHash,
  reasonOf,
  STATES,
  stateBadge,
} from "./common.ts";
import { attemptOf, timeOf } from "./job.ts";

const FILTERS: Readonly<Record<FilterName, { readonly label: string; readonly words: string }>> = {
  group: { label: "Of group", words: "with the group" },
  key: { label: "Of key", words: "with the key" },
  tag: { label: "With tag", words: "with the tag" },
  awaits: { label: "Awaiting message", words: "awaiting a message that begins with" },
};

const ID_LABEL = "Part of an id";

export interface Selection {
  readonly queue: string;
  readonly state: JobState | undefined;
  /** As in the page's address. */
  readonly filter: Filter;
}

interface ListProps extends Selection {
  readonly detail: QueueDetail | undefined;
  readonly changes: Changes;
}

export function Jobs({ queue, state, filter, detail, changes }: ListProps): View {
  const [search, searchBox, typedId] = useSearchBox(ID_LABEL);
  // The address says which jobs are shown, so that a link never covers more than its sender saw.
  const setFilter = (): void => replaceHash(queueHash(queue, { ...typed, state }));
  const boxes = FILTER_NAMES.map((name) => useTextBox(FILTERS[name].label, filter[name] ?? "", setFilter));
  const awaitsAny = filter.awaits === ANY_MESSAGE;
  const texts: Filter = Object.fromEntries(FILTER_NAMES.map((name, at) => [name, boxes[at]![2] || undefined]));
  const typed: Filter = { ...texts, awaits: texts.awaits ?? (awaitsAny ? ANY_MESSAGE : undefined) };
  const setAwaitsAny = (isOn: boolean): void =>
    replaceHash(queueHash(queue, { ...typed, awaits: isOn ? ANY_MESSAGE : undefined, state }));
  const [newestFirst, setNewestFirst] = useRemembered("newest first", true);
  const question = { queue, state, search, newestFirst, ...filter };
  const paging = usePaging<JobCursor>("jobs", question);
  const wanted = { ...question, after: paging.cursor };
  const polled = usePoll("listing", [wanted, changes.count], (call) => call("jobs", wanted));
  // During a search by id, "all" would seem to mean the matches. The machine changes jobs only by a message's name.
  const mayChangeAll =
    detail?.mayWrite &&
    search === "" &&
    !awaitsAny &&
    state !== undefined &&
    state !== "done" &&
    !!polled.data?.rows.length;
  // "All" must mean the jobs that both the boxes and the list show.
  const disabled = typedId !== search || boxes.some(([text, , typedText]) => typedText !== text) || polled.isLoading;
  const verb = BULK_STATES.retryAll.some((one) => one === state) ? "Retry" : "Cancel";
  const { next, dueSlots = 0 } = polled.data ?? {};
  const nothing = dueSlots > 0 ? "There is no job yet." : ["No job", filterText(filter), " matches."];
  const empty = next === undefined ? nothing : "No match so far. Next continues the search.";
  // The counts are those of the whole queue.
  const counts = FILTER_NAMES.every((name) => filter[name] === undefined) ? detail?.info?.counts : undefined;
  return elWith(
    "section.panel",
    { "aria-label": "Jobs" },
    stateLinks({ queue, state, filter: typed }, counts),
    el(
      "div.toolbar.filters",
      labelled(ID_LABEL, searchBox),
      FILTER_NAMES.map((name, at) => labelled(FILTERS[name].label, boxes[at]![1])),
      checkbox("Awaiting any message", awaitsAny, setAwaitsAny),
      checkbox("Newest first", newestFirst, setNewestFirst),
      mayChangeAll &&
        changes.offer(`${verb} all…`, () => changeAll(verb, { queue, state, ...filter }, counts?.[state]), {
          disabled,
        }),
    ),
    dueSlots > 0 &&
      el(
        "p.toolbar.dim",
        `The waiting count includes ${plural(dueSlots, "due slot")} of schedules. A slot becomes a job once a worker can take it.`,
      ),
    listing(polled, paging, { noun: "job", empty }, (rows) => table(columnsOf(rows), rows, (job) => job.id)),
  );
}

function stateLinks({ queue, state: chosen, filter }: Selection, counts: QueueInfo["counts"] | undefined): View {
  const link = (state: JobState | undefined, jobs: number | undefined): View =>
    elWith(
      "a",
      { href: queueHash(queue, { ...filter, state }), "aria-current": state === chosen ? "true" : undefined },
      `${state ?? "all"} `,
      jobs ? badge(state === "failed" ? "bad" : "plain", count(jobs)) : jobs,
    );
  return elWith(
    "nav.states",
    { "aria-label": "States" },
    link(undefined, counts && STATES.reduce((sum, state) => sum + counts[state], 0)),
    STATES.map((state) => link(state, counts?.[state])),
  );
}

/** An option that no job of the page has gives its width to the data. */
function columnsOf(rows: readonly JobRow[]): Column<JobRow>[] {
  const option = (name: "key" | "group" | "priority", label: string, width: string): Column<JobRow>[] => {
    const cell = (job: JobRow): View =>
      name === "priority" ? optionalText(job[name]?.toString()) : filterLink(job.queue, name, job[name]) || NONE;
    return rows.some((job) => job[name] !== undefined) ? [{ label, style: ".mono", width, cell }] : [];
  };
  return [
    { label: "Id", style: ".mono", width: "15%", cell: jobCell },
    { label: "State", width: "9.5rem", cell: stateBadge },
    { label: "Data", style: ".mono", cell: ({ data }) => optionalText(data) },
    ...option("key", "Key", "10%"),
    ...option("group", "Group", "10%"),
    ...option("priority", "Priority", "4.5rem"),
    { label: "Attempt", style: ".number", width: "6.5rem", cell: attemptOf },
    { label: "Time", style: ".number.wrap", width: "9rem", cell: timeOf },
    { label: "Note", cell: noteOf },
  ];
}

function noteOf(job: JobRow): View {
  const detail = job.state === "running" && job.progress !== undefined ? `progress ${job.progress}` : job.error;
  const reason = reasonOf(job);
  return [reason && el("div.wrap", reason), detail ? userText(detail) : !reason && NONE];
}

function filterText(filter: Filter): View {
  const given = FILTER_NAMES.filter((name) => filter[name] !== undefined);
  const wordsOf = (name: FilterName): View =>
    filter[name] === ANY_MESSAGE ? " awaiting a message" : [` ${FILTERS[name].words} `, named(filter[name]!)];
  return given.map((name, at) => [at > 0 && " and", wordsOf(name)]);
}

const ACTIONS = { Retry: ["retryAll", "retryMatching"], Cancel: ["cancelAll", "cancelMatching"] } as const;

/** `total` is known only without a filter. */
function changeAll(verb: "Retry" | "Cancel", selection: JobSelection, total: number | undefined): Change {
  const { queue, state } = selection;
  const jobs = total === undefined ? h(Count, { selection }) : plural(total, `${state} job`);
  const [all, matching] = ACTIONS[verb];
  return {
    action: `${verb} all ${state} jobs`,
    content: el("p", named(queue), " has ", jobs, filterText(selection), " now."),
    input: () => ({ action: (selection.tag ?? selection.awaits) === undefined ? all : matching, ...selection }),
    mayDouble: () => true,
    done: ({ changed = 0 }) => `${verb === "Retry" ? "Retried" : "Cancelled"} ${plural(changed, "job")}.`,
    outdatedText: "Nothing was done: the jobs have changed, or their data was dropped.",
  };
}

function Count({ selection }: { readonly selection: JobSelection }): View {
  const { data } = usePoll("listing", selection, (call) => call("count", selection));
  const noun = `${selection.state} job`;
  return data === undefined ? `… ${noun}s` : `${data.isComplete ? "" : "at least "}${plural(data.jobs, noun)}`;
}
