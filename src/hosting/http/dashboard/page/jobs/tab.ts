/**
 * The tab for queues and schedules.
 * @module
 */
import { h } from "preact";
import { jobsWithoutWorker } from "../../../../../services/jobs/client/describing.ts";
import type { JobState, QueueInfo } from "../../../../../services/jobs/machine/calls.ts";
import { FILTER_NAMES } from "../../api.ts";
import { count, duration, plural } from "../format.ts";
import { badge, el, elWith, panel, type View } from "../html.ts";
import { nameIn } from "../key-links.ts";
import { usePoll } from "../poll.ts";
import { type Column, listing, table, usePaging } from "../table.ts";
import { useChanges } from "./changes.ts";
import { ANY_MESSAGE, age, queueHash, queueLink, STATES } from "./common.ts";
import { addJob, addSchedule } from "./forms.ts";
import { JobPage } from "./job.ts";
import { QueuePage } from "./queue.ts";
import { SchedulePage, Schedules } from "./schedules.ts";

/** A queue whose oldest due job has waited longer is highlighted. */
const OVERDUE_MS = 60_000;

export function JobsTab({ isAdmin, query }: { readonly isAdmin: boolean; readonly query: URLSearchParams }): View {
  const [queue, id, name] = [nameIn(query, "queue"), nameIn(query, "id"), nameIn(query, "schedule")];
  if (name !== undefined) return h(SchedulePage, { key: name, name });
  const readable = isAdmin ? "" : " that you may read";
  if (queue === undefined) return [h(Queues, { readable }), h(Schedules, { readable })];
  if (id !== undefined) return h(JobPage, { key: JSON.stringify([queue, id]), queue, id });
  const filter = Object.fromEntries(FILTER_NAMES.map((name) => [name, nameIn(query, name)]));
  if (query.has("awaiting")) filter["awaits"] ??= ANY_MESSAGE;
  const state = STATES.find((one) => one === query.get("state"));
  return h(QueuePage, { key: queue, queue, state, filter });
}

function Queues({ readable }: { readonly readable: string }): View {
  const paging = usePaging<string>("queues");
  const changes = useChanges();
  const wanted = { after: paging.cursor };
  const polled = usePoll("listing", [wanted, changes.count], (call) => call("queues", wanted));
  const columns: Column<QueueInfo>[] = [
    { label: "Queue", style: ".mono.wrap", cell: (queue) => [queueLink(queue.name), " ", conditionOf(queue)] },
    { label: "Workers", style: ".number", width: "5rem", cell: ({ workers }) => count(workers) },
    { label: "Oldest due", style: ".number", width: "7.5rem", cell: oldestDue },
    { label: "Longest run", style: ".number", width: "7rem", cell: ({ oldestRunningMs }) => age(oldestRunningMs) },
    ...STATES.map(countColumn),
  ];
  const words = { noun: "queue", empty: `There are no queues${readable}.` };
  return panel(
    "Queues",
    "choose a name or a count",
    polled.data?.mayAdd &&
      el(
        "div.toolbar",
        changes.offer("Add job…", () => addJob()),
        changes.offer("Add schedule…", () => addSchedule()),
      ),
    listing(polled, paging, words, (rows) => table(columns, rows, ({ name }) => name)),
    changes.dialog,
  );
}

function conditionOf(queue: QueueInfo): View {
  const { isPaused, pausedGroups, limits } = queue;
  if (jobsWithoutWorker(queue) > 0) return badge("warn", "no worker");
  if (isPaused) return badge("warn", "paused");
  if (pausedGroups) return badge("warn", `${plural(pausedGroups, "group")} paused`);
  return (
    (limits?.concurrency ?? limits?.rate ?? limits?.groupConcurrency ?? limits?.groupRate) && badge("plain", "limited")
  );
}

function countColumn(state: JobState): Column<QueueInfo> {
  const cell = ({ name, counts }: QueueInfo): View => {
    const text = count(counts[state]);
    if (counts[state] === 0) return el("span.dim", text);
    return elWith("a", { href: queueHash(name, { state }) }, state === "failed" ? badge("bad", text) : text);
  };
  return { label: state[0]!.toUpperCase() + state.slice(1), style: ".number", width: "5.5rem", cell };
}

function oldestDue({ oldestDueMs }: QueueInfo): View {
  return oldestDueMs > OVERDUE_MS ? badge("warn", duration(oldestDueMs)) : age(oldestDueMs);
}
