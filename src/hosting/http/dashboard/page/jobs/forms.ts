/**
 * The dialogs that set a queue's limits, add jobs and messages, and add and edit schedules.
 * @module
 */

import type { JobRef, QueueLimits, RunOptions } from "../../../../../services/jobs/machine/calls.ts";
import { BULK_STATES, type LimitKind, QUEUE_LIMITS } from "../../../../../services/jobs/machine/controls.ts";
import type { JobOption } from "../../../../../services/jobs/machine/options.ts";
import type { ScheduleDetail } from "../../api.ts";
import { call } from "../api-client.ts";
import { type Field, formOf } from "../form.ts";
import { formattedJson, plural } from "../format.ts";
import { el, userText } from "../html.ts";
import type { Change } from "./changes.ts";
import { addedText, named, scheduleHash } from "./common.ts";

const LIMIT_FIELDS: Readonly<Record<LimitKind, (name: string, label: string) => Field[]>> = {
  count: (name, label) => [[name, label]],
  number: (name, label) => [[name, label]],
  fraction: (name, label) => [[name, `${label}: 0 to 1`]],
  switch: (name, label) => [[name, label, [true, false]]],
  queue: (name, label) => [[name, label, "text"]],
  rate: (name, label) => [
    [`${name}.limit`, `${label}: attempts`],
    [`${name}.perMs`, `${label}: per ms`],
  ],
  retention: (name) =>
    BULK_STATES.prune.flatMap((state): Field[] => [
      [`${name}.${state}.count`, `Keep ${state}: jobs`],
      [`${name}.${state}.ms`, `Keep ${state}: ms`],
    ]),
};
const LIMITS = QUEUE_LIMITS.flatMap(([name, [kind, label]]) => LIMIT_FIELDS[kind](name, label));

const RUN_OPTIONS: Readonly<Record<keyof RunOptions, readonly Field[]>> = {
  key: [["key", "Key", "text"]],
  group: [["group", "Group", "text"]],
  priority: [["priority", "Priority"]],
  timeLimitMs: [["timeLimitMs", "Time limit: ms"]],
  attempts: [["attempts", "Attempts"]],
  backoffMs: [["backoffMs", "Backoff: ms"]],
  maxBackoffMs: [["maxBackoffMs", "Max backoff: ms"]],
  jitter: [["jitter", "Jitter: 0 to 1"]],
  tags: [["tags", "Tags: a, b", "list"]],
};

const JOB_OPTIONS: Readonly<Record<JobOption, readonly Field[]>> = {
  id: [["id", "Id", "text"]],
  delayMs: [["delayMs", "Delay: ms"]],
  // The delay says the same, and needs no time zone.
  at: [],
  ...RUN_OPTIONS,
  debounce: [
    ["debounce.id", "Debounce: id", "text"],
    ["debounce.ms", "Debounce: ms"],
  ],
};

const DATA: Field = ["json", "Data as JSON", "json"];

const SCHEDULE_OPTIONS: readonly Field[] = [
  ["everyMs", "Every: ms"],
  ["cron", "Or cron", "text"],
  ["timeZone", "Time zone of cron", "text"],
  ["overlap", "Overlap", ["allow", "skip"]],
  ["missed", "Missed", ["once", "skip"]],
  ...Object.values(RUN_OPTIONS).flat(),
  DATA,
];

/** The text fields that are read by name. */
type Texts = Partial<Record<"queue" | "name" | "json" | "group", string>>;

function queueField(queue: string | undefined): Field[] {
  return queue === undefined ? [["queue", "Queue", "text"]] : [];
}

export function editLimits(queue: string, limits: QueueLimits): Change {
  const form = formOf(["limits", queue], LIMITS, limits);
  return {
    action: "Set limits",
    content: el("p", "They apply across all workers. An empty field means no limit, or the default."),
    form,
    input() {
      // Only edited limits are sent, so that a concurrent change of another one stays.
      const edits = form.edits();
      // A state that is left out would keep its retention, so one whose fields were emptied is sent as empty.
      const emptied = Object.keys(limits.retention ?? {}).map((state) => [state, {}]);
      if (edits["retention"]) edits["retention"] = { ...Object.fromEntries(emptied), ...edits["retention"] };
      return { action: "configure", queue, limits: edits };
    },
    done: () => "The limits are set.",
    outdatedText: "",
  };
}

/** Without a queue, the form asks for one. */
export function addJob(given?: string): Change {
  const form = formOf(["job", given ?? ""], [...queueField(given), DATA, ...Object.values(JOB_OPTIONS).flat()]);
  return {
    action: "Add job",
    content: null,
    form,
    input() {
      const { queue = given ?? "", json = "", ...options }: Texts = form.read();
      return { action: "add", queue, json, options, request: form.request() };
    },
    mayDouble: () => "debounce" in form.read(),
    done: ({ id, repeated }) => addedText({ queue: given ?? (form.read()["queue"] as string), id: id! }, !!repeated),
    outdatedText: "The queue already has a job with this id.",
  };
}

export function addJobs(queue: string): Change {
  const form = formOf(["jobs", queue], [["json", "Jobs as JSON", "json"]]);
  return {
    action: "Add jobs",
    content: el("p", 'Up to 1,024 jobs, such as [{"data":1,"id":"a"}]. Ids that the queue has are skipped.'),
    form,
    input: () => ({ action: "addMany", queue, json: "", ...form.read(), request: form.request() }),
    mayDouble: () => String(form.read()["json"]).includes('"debounce"'),
    done: ({ changed = 0, repeated }) =>
      repeated
        ? "An earlier try had added these jobs, so they were not added again."
        : `Added ${plural(changed, "job")}.`,
    outdatedText: "The list has no job that the queue lacks.",
  };
}

/** Without a queue, the form asks for one. */
export function addSchedule(given?: string): Change {
  const form = formOf(
    ["new schedule", given ?? ""],
    [["name", "Name", "text"], ...queueField(given), ...SCHEDULE_OPTIONS],
  );
  return {
    action: "Add schedule",
    content: null,
    form,
    input() {
      const { queue = given ?? "", name = "", json = "", ...options }: Texts = form.read();
      return { action: "schedule", queue, name, json, options };
    },
    done: () => "Added the schedule.",
    outdatedText: "There is a schedule of this name. Edit that one, or choose another name.",
    destination: () => scheduleHash(form.read()["name"] as string),
  };
}

export function editSchedule(schedule: ScheduleDetail): Change {
  const { name, queue, data = "" } = schedule;
  const form = formOf(["schedule", name], SCHEDULE_OPTIONS, { ...schedule, json: formattedJson(data) ?? data });
  return {
    action: "Save schedule",
    content: el("p", "This holds until a program declares ", el("b.mono", userText(name)), " again."),
    form,
    async input() {
      // Only edited fields are sent, so that a concurrent change of another one stays.
      const edits = form.edits();
      const current = (await call("schedule", { name })) ?? schedule;
      for (const [path, label] of SCHEDULE_OPTIONS) {
        const field = (path === "json" ? "data" : path) as keyof ScheduleDetail;
        if (path in edits && JSON.stringify(current[field]) !== JSON.stringify(schedule[field]))
          throw new Error(
            `"${label}" has changed since this dialog opened, and is now ${current[field] ?? "empty"}. To replace that, close the dialog and edit again.`,
          );
      }
      const { json, ...options } = edits;
      const text = json === null ? "" : (json as string | undefined);
      return { action: "editSchedule", queue, name, options, json: text, ifFingerprint: current.fingerprint };
    },
    done: () => "Saved the schedule.",
    outdatedText: "The schedule is gone, or has another queue.",
  };
}

export function sendMessage({ queue, id }: JobRef, name: string): Change {
  const form = formOf(["message", queue, id, name], [["json", "Value as JSON", "json"]]);
  return {
    action: "Send message",
    content: el("p", "The job's wait for ", el("b.mono", userText(name)), " returns this value."),
    form,
    input: () => ({ action: "send", queue, id, name, json: "", ...form.read() }),
    done: () => "Sent the message.",
    outdatedText: "Nothing was sent: the wait or the job has ended.",
  };
}

/** `listed` is the group whose jobs the page shows. */
export function pauseGroup(queue: string, listed: string | undefined): Change {
  const form = formOf(["pause", queue], [["group", "Group", "text"]], { group: listed });
  return {
    action: "Pause group",
    content: el("p", "The group starts no more jobs. Running jobs finish, and new ones wait."),
    form,
    async input() {
      const { group = "" }: Texts = form.read();
      // A pasted space would pause another group, and leave the meant one running.
      if (group !== group.trim() && (await call("jobs", { queue, group, search: "" })).rows.length === 0)
        throw new Error('"Group" begins or ends with a space, and no job of such a group was found. Remove the space.');
      return { action: "pause", queue, group };
    },
    done: () => ["Paused the group ", named(form.read()["group"] as string), "."],
    outdatedText: "This group is paused already.",
  };
}
