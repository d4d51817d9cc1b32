/**
 * The dialogs that set a queue's limits and add a job. The machine's schemas check what is typed.
 * @module
 */
import type { QueueLimits } from "../../../../jobs/machine/calls.ts";
import { el, elWith, type View } from "../html.ts";
import type { Change } from "./common.ts";

/** `path` is the option's name, with dots for nested ones. */
type Field = readonly [path: string, label: string, kind?: "text"];
type Options = Record<string, unknown>;

const LIMITS: readonly Field[] = [
  ["concurrency", "Concurrency"],
  ["groupConcurrency", "Group concurrency"],
  ["rate.limit", "Rate: attempts"],
  ["rate.perMs", "Rate: per ms"],
  ...["done", "failed", "cancelled"].flatMap((state): Field[] => [
    [`retention.${state}.count`, `Keep ${state}: jobs`],
    [`retention.${state}.ms`, `Keep ${state}: ms`],
  ]),
  ["maxWaiting", "Max waiting"],
];

const JOB_OPTIONS: readonly Field[] = [
  ["id", "Id", "text"],
  ["key", "Key", "text"],
  ["group", "Group", "text"],
  ["priority", "Priority"],
  ["delayMs", "Delay: ms"],
  ["timeLimitMs", "Time limit: ms"],
  ["attempts", "Attempts"],
  ["backoffMs", "Backoff: ms"],
  ["debounce.id", "Debounce: id", "text"],
  ["debounce.ms", "Debounce: ms"],
];

export function editLimits(queue: string, limits: QueueLimits): Change {
  const { view, read } = form(LIMITS, limits);
  const before = read();
  // Only edited limits are sent, so that a concurrent change of another one stays.
  const edited = (after: Options): Options => {
    const names = Object.keys({ ...before, ...after });
    const changed = names.filter((name) => JSON.stringify(before[name]) !== JSON.stringify(after[name]));
    return Object.fromEntries(changed.map((name) => [name, after[name] ?? null]));
  };
  return {
    action: "Set limits",
    content: [el("p", "They apply across all workers. An empty field means no limit, or the default retention."), view],
    input: () => ({ action: "configure", queue, limits: edited(read()) }),
    outdatedText: "",
  };
}

export function addJob(queue: string): Change {
  const { view, read } = form(JOB_OPTIONS, {});
  let json = "";
  const onInput = (event: Event): void => {
    json = textOf(event).trim();
  };
  return {
    action: "Add job",
    content: [el("label.field", "Data as JSON", elWith("textarea", { rows: 3, spellcheck: false, onInput })), view],
    input: () => ({ action: "add", queue, json, options: read() }),
    outdatedText: "The queue already has a job with this id.",
  };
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
      const isNumber = kind !== "text" && /^\s*-?\d{1,16}\s*$/.test(text);
      if (text.trim() !== "") setAt(options, path.split("."), isNumber ? Number(text) : text);
    }
    return options;
  };
  return { view: el("div.fields", inputs), read };
}

function setAt(options: Options, [name = "", ...rest]: readonly string[], value: unknown): Options {
  options[name] = rest.length === 0 ? value : setAt((options[name] ?? {}) as Options, rest, value);
  return options;
}

function textOf({ target }: Event): string {
  return (target as HTMLInputElement).value;
}
