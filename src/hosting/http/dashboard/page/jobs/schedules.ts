/**
 * The list of schedules, and the page of one.
 * @module
 */
import type { ScheduleDetail, ScheduleRow } from "../../api.ts";
import { clock, duration, formattedJson } from "../format.ts";
import { badge, el, elWith, NONE, notice, panel, userBlock, userName, userText, type View } from "../html.ts";
import { failureOf, usePoll } from "../poll.ts";
import { type Column, listing, table, usePaging } from "../table.ts";
import { type Change, useChanges } from "./changes.ts";
import { addedText, breadcrumbs, facts, named, queueCell, queueLink, scheduleHash, tagList } from "./common.ts";
import { editSchedule } from "./forms.ts";

export function Schedules({ readable }: { readonly readable: string }): View {
  const paging = usePaging<string>("schedules");
  const changes = useChanges();
  const wanted = { after: paging.cursor };
  const polled = usePoll("listing", [wanted, changes.count], (call) => call("schedules", wanted));
  const columns: Column<ScheduleRow>[] = [
    {
      label: "Schedule",
      style: ".mono",
      cell: ({ name }) => elWith("a", { href: scheduleHash(name) }, userName(name)),
    },
    { label: "Queue", style: ".mono", width: "15%", cell: ({ queue }) => queueCell(queue) },
    { label: "Slots", style: ".wrap", width: "18%", cell: slotsOf },
    { label: "Last", style: ".number.wrap", width: "9rem", cell: lastOf },
    { label: "Next", style: ".number.wrap", width: "9rem", cell: nextOf },
    {
      label: "",
      style: ".action",
      width: "6.5rem",
      cell: (row) => row.mayWrite && changes.offer("Run now…", () => runNow(row), { class: "quiet" }),
    },
  ];
  const words = { noun: "schedule", empty: `There are no schedules${readable}.` };
  return panel(
    "Schedules",
    "in your local time",
    listing(polled, paging, words, (rows) => table(columns, rows, ({ name }) => name)),
    changes.dialog,
  );
}

export function SchedulePage({ name }: { readonly name: string }): View {
  const changes = useChanges();
  const { data: schedule, error } = usePoll("listing", changes.count, (call) => call("schedule", { name }));
  const absent = schedule === null ? "There is no such schedule, or you may not read its queue." : "Loading…";
  const data = schedule?.data;
  return [
    failureOf({ data: schedule, error }),
    schedule?.hasWorker === false &&
      notice(
        "warn",
        "The queue ",
        queueLink(schedule.queue),
        " has no worker, so this schedule adds no job until one starts.",
      ),
    elWith(
      "section.panel",
      { "aria-label": "Schedule" },
      el(
        "div.toolbar",
        breadcrumbs(elWith("a", { href: scheduleHash(name) }, userText(name, 512))),
        schedule?.mayWrite && [
          changes.offer("Edit…", () => editSchedule(schedule)),
          changes.offer("Run now…", () => runNow(schedule)),
          changes.offer("Delete…", () => unschedule(schedule)),
        ],
      ),
      schedule
        ? el(
            "div.pair",
            factsOf(schedule),
            el("div.body.blocks", data && [el("h3", "Data"), userBlock(formattedJson(data) ?? data)]),
          )
        : !error && el("p.empty", absent),
    ),
    changes.dialog,
  ];
}

function factsOf(schedule: ScheduleDetail): View {
  const text = (value: string | number | undefined): View => value !== undefined && userText(`${value}`, 512);
  const time = (ms: number | undefined): View => ms !== undefined && duration(ms);
  return facts({
    Queue: queueLink(schedule.queue),
    Slots: slotsOf(schedule),
    Last: lastOf(schedule),
    Next: [el("span", nextOf(schedule)), el("span.dim", "in your local time")],
    Overlap: schedule.overlap ?? "allow",
    Missed: schedule.missed,
    Key: text(schedule.key),
    Group: text(schedule.group),
    Tags: tagList(schedule),
    Priority: text(schedule.priority),
    "Time limit": time(schedule.timeLimitMs),
    Attempts: text(schedule.attempts),
    Backoff: time(schedule.backoffMs),
    "Max backoff": time(schedule.maxBackoffMs),
    Jitter: text(schedule.jitter),
    "Made by": schedule.madeBy,
  });
}

function lastOf({ lastSlot }: ScheduleRow): View {
  return lastSlot ? clock(lastSlot) : NONE;
}

function nextOf({ nextAt, hasWorker }: ScheduleRow): View {
  if (hasWorker) return clock(nextAt);
  return [`${nextAt < Date.now() ? "due since " : ""}${clock(nextAt)} `, badge("warn", "no worker")];
}

function slotsOf({ cron, timeZone = "UTC", everyMs = 0 }: ScheduleRow): View {
  return cron === undefined ? `every ${duration(everyMs)}` : userText(`${cron} (${timeZone})`);
}

function runNow({ name, queue }: ScheduleRow): Change {
  return {
    action: "Run schedule",
    content: el("p", "This adds one job of ", el("b.mono", userText(name)), ". Its next slot stays."),
    input: () => ({ action: "runSchedule", queue, name }),
    mayDouble: () => true,
    done: ({ id }) => addedText({ queue, id: id! }),
    outdatedText: "No job was added: the schedule is gone, or its previous job is unfinished.",
  };
}

function unschedule({ name, queue }: ScheduleRow): Change {
  return {
    action: "Delete schedule",
    content: el("p", "The jobs of ", el("b.mono", userText(name)), " stay. A program that declares it brings it back."),
    input: () => ({ action: "unschedule", queue, name }),
    done: () => ["Deleted the schedule ", named(name), "."],
    destination: () => "#jobs",
    outdatedText: "The schedule is gone, or has another queue.",
  };
}
