/**
 * The jobs of one queue: their counts, their search, and the changes to all of a state, a group or a key.
 * @module
 */
import type { JobFilter, JobState, QueueInfo } from "../../../../jobs/machine/calls.ts";
import { BULK_STATES } from "../../../../jobs/machine/controls.ts";
import type { JobCursor, JobRow, QueueDetail } from "../../api.ts";
import { call, usePoll } from "../api-client.ts";
import { count, plural } from "../format.ts";
import { badge, checkbox, el, elWith, NONE, userText, type View } from "../html.ts";
import { useRemembered } from "../place.ts";
import { type Column, listing, table, usePaging, useSearchBox } from "../table.ts";
import type { Change, Changes } from "./changes.ts";
import { filterLink, jobCell, optionalText, queueHash, reasonOf, STATES, stateBadge } from "./common.ts";
import { attemptOf, timeOf } from "./job.ts";

export interface Selection {
  readonly queue: string;
  readonly state: JobState | undefined;
  /** The group and the key in the page's address. */
  readonly filter: JobFilter;
}

interface ListProps extends Selection {
  readonly detail: QueueDetail | undefined;
  readonly changes: Changes;
}

export function Jobs({ queue, state, filter: linked, detail, changes }: ListProps): View {
  const [search, searchBox, typesId] = useSearchBox("Part of an id");
  const [group, groupBox, typesGroup] = useSearchBox("Of group", "group", linked.group);
  const [key, keyBox, typesKey] = useSearchBox("Of key", "key", linked.key);
  const [newestFirst, setNewestFirst] = useRemembered("newest first", true);
  const filter = { group: group || undefined, key: key || undefined };
  const question = { queue, state, search, newestFirst, ...filter };
  const paging = usePaging<JobCursor>("jobs", question);
  const wanted = { ...question, after: paging.cursor };
  const polled = usePoll("listing", [wanted, changes.count], () => call("jobs", wanted));
  // During a search by id, "all" would seem to mean the matches.
  const mayChangeAll =
    detail?.mayWrite && search === "" && state !== undefined && state !== "done" && !!polled.data?.rows.length;
  // "All" must mean the jobs that both the boxes and the list show.
  const disabled = typesId || typesGroup || typesKey || polled.isLoading;
  const verb = BULK_STATES.retryAll.some((one) => one === state) ? "Retry" : "Cancel";
  const empty = polled.data?.next === undefined ? "No job matches." : "No match so far. Next continues the search.";
  // The counts are those of the whole queue.
  const counts = group === "" && key === "" ? detail?.info?.counts : undefined;
  return elWith(
    "section.panel",
    { "aria-label": "Jobs" },
    stateLinks({ queue, state, filter: linked }, counts),
    el(
      "div.toolbar",
      searchBox,
      groupBox,
      keyBox,
      checkbox("Newest first", newestFirst, setNewestFirst),
      mayChangeAll &&
        changes.offer(`${verb} all…`, () => changeAll(verb, { queue, state, filter }, counts?.[state]), { disabled }),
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
    { label: "State", width: "8.5rem", cell: stateBadge },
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
  return reason ? [el("div.wrap", reason), detail && userText(detail)] : optionalText(detail);
}

function changeAll(
  verb: "Retry" | "Cancel",
  { queue, state, filter }: Selection & { state: JobState },
  total: number | undefined,
): Change {
  const limits = Object.entries(filter).flatMap(([field, name]) =>
    name ? [[` with the ${field} `, el("b.mono", userText(name, 512))]] : [],
  );
  return {
    action: `${verb} all ${state} jobs`,
    content:
      total === undefined
        ? el("p", "This applies to the jobs of ", el("b.mono", userText(queue)), limits, ".")
        : el("p", el("b.mono", userText(queue)), ` has ${plural(total, `${state} job`)} now.`),
    input: () => ({ action: verb === "Retry" ? "retryAll" : "cancelAll", queue, state, ...filter }),
    outdatedText: "Nothing was done: the jobs have changed, or their data was dropped.",
  };
}
