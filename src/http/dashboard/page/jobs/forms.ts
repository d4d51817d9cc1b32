/**
 * The dialogs that set a queue's limits, and add jobs, schedules and messages. The machine checks what is typed.
 * @module
 */

import type { JobRef, QueueLimits, RunOptions } from "../../../../jobs/machine/calls.ts";
import { BULK_STATES, type LimitKind, QUEUE_LIMITS } from "../../../../jobs/machine/controls.ts";
import type { JobOption } from "../../../../jobs/machine/options.ts";
import { el, elWith, userText, type View } from "../html.ts";
import type { Change } from "./common.ts";

/** `path` is the option's name, with dots for nested ones. */
type Field = readonly [path: string, label: string, kind?: "text"];
type Options = Record<string, unknown>;

const LIMIT_FIELDS: Readonly<Record<LimitKind, (name: string, label: string) => Field[]>> = {
  count: (name, label) => [[name, label]],
  number: (name, label) => [[name, label]],
  fraction: (name, label) => [[name, `${label}: 0 to 1`]],
  switch: (name, label) => [[name, `${label}: true or false`]],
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
  jitter: [["jitter", "Jitter"]],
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

const SCHEDULE_OPTIONS: readonly Field[] = [
  ["name", "Name", "text"],
  ["everyMs", "Every: ms"],
  ["cron", "Or cron", "text"],
  ["timeZone", "Time zone of cron", "text"],
  ["overlap", "Overlap: allow or skip", "text"],
  ["missed", "Missed: once or skip", "text"],
  ...Object.values(RUN_OPTIONS).flat(),
];

export function editLimits(queue: string, limits: QueueLimits): Change {
  const { view, read } = form(LIMITS, limits);
  const before = read();
  // Only edited limits are sent, so that a concurrent change of another one stays.
  const edited = (after: Options): Options => {
    const names = Object.keys({ ...before, ...after });
    const changed = names.filter((name) => JSON.stringify(before[name]) !== JSON.stringify(after[name]));
    const changes: Options = Object.fromEntries(changed.map((name) => [name, after[name] ?? null]));
    // A state that is left out would keep its retention, so one whose fields were emptied is sent as empty.
    const emptied = Object.keys(limits.retention ?? {}).map((state) => [state, {}]);
    if (changes["retention"]) changes["retention"] = { ...Object.fromEntries(emptied), ...changes["retention"] };
    return changes;
  };
  return {
    action: "Set limits",
    content: [el("p", "They apply across all workers. An empty field means no limit, or the default retention."), view],
    input: () => ({ action: "configure", queue, limits: edited(read()) }),
    outdatedText: "",
  };
}

export function addJob(queue: string): Change {
  const { view, read } = form(Object.values(JOB_OPTIONS).flat(), {});
  const data = textArea("Data as JSON", 3);
  return {
    action: "Add job",
    content: [data.view, view],
    input: () => ({ action: "add", queue, json: data.read(), options: read() }),
    outdatedText: "The queue already has a job with this id.",
  };
}

export function addJobs(queue: string): Change {
  const { view, read } = textArea("Jobs as JSON", 10);
  return {
    action: "Add jobs",
    content: [el("p", 'Up to 1,024 jobs, such as [{"data":1,"id":"a"}]. Ids that the queue has are skipped.'), view],
    input: () => ({ action: "addMany", queue, json: read() }),
    outdatedText: "The list has no job that the queue lacks.",
  };
}

export function addSchedule(queue: string): Change {
  const { view, read } = form(SCHEDULE_OPTIONS, {});
  const data = textArea("Data as JSON", 2);
  return {
    action: "Add schedule",
    content: [view, data.view],
    input() {
      const { name = "", ...options } = read();
      return { action: "schedule", queue, name: name as string, json: data.read(), options };
    },
    outdatedText: "There is a schedule of this name. Delete it first, or choose another name.",
  };
}

export function sendMessage({ queue, id }: JobRef, name: string): Change {
  const { view, read } = textArea("Value as JSON", 3);
  return {
    action: "Send message",
    content: [el("p", "The job's wait for ", el("b.mono", userText(name)), " returns this value."), view],
    input: () => ({ action: "send", queue, id, name, json: read() }),
    outdatedText: "Nothing was sent: the wait or the job has ended.",
  };
}

function textArea(label: string, rows: number): { readonly view: View; read(): string } {
  let text = "";
  const onInput = (event: Event): void => {
    text = textOf(event).trim();
  };
  return { view: el("label.field", label, elWith("textarea", { rows, spellcheck: false, onInput })), read: () => text };
}

function form(fields: readonly Field[], initial: object): { readonly view: View; read(): Options } {
  const valueAt = (path: string): unknown => path.split(".").reduce((value, name) => Object(value)[name], initial);
  const texts = new Map(fields.map(([path]) => [path, String(valueAt(path) ?? "")]));
  const inputs = fields.map(([path, label]) => {
    const onInput = (event: Event): void => void texts.set(path, textOf(event));
    return el("label.field", label, elWith("input", { defaultValue: texts.get(path), spellcheck: false, onInput }));
  });
  const read = (): Options => {
    const options: Options = {};
    for (const [path, , kind] of fields) {
      const text = texts.get(path)!;
      // A mistyped number is sent as text and refused. `NaN` would arrive as `null`, which removes a limit.
      const isJson = kind !== "text" && /^\s*(-?\d{1,16}|0\.\d+|true|false)\s*$/.test(text);
      if (text.trim() !== "") setAt(options, path.split("."), isJson ? plainValueOf(text.trim()) : text);
    }
    return options;
  };
  return { view: el("div.fields", inputs), read };
}

function plainValueOf(text: string): number | boolean {
  return text === "true" || (text !== "false" && Number(text));
}

function setAt(options: Options, [name = "", ...rest]: readonly string[], value: unknown): Options {
  options[name] = rest.length === 0 ? value : setAt((options[name] ?? {}) as Options, rest, value);
  return options;
}

function textOf({ target }: Event): string {
  return (target as HTMLInputElement).value;
}
