/**
 * The flags of `viewstamp jobs` that describe a job, a schedule or a queue's limits, and their readers.
 * @module
 */

import { parseJson } from "../../kernel/client/http/json.ts";
import { parseDate } from "../../services/jobs/client/dates.ts";
import type { AddOptions } from "../../services/jobs/client/types.ts";
import type { Debounce, JobFilter, QueueLimits, RunOptions, ScheduleSpec } from "../../services/jobs/machine/calls.ts";
import { type LimitKind, QUEUE_LIMITS } from "../../services/jobs/machine/controls.ts";
import {
  MAX_ATTEMPTS,
  MAX_DELAY_MS,
  MAX_PRIORITY,
  MAX_TIME_LIMIT_MS,
  MIN_EVERY_MS,
} from "../../services/jobs/machine/limits.ts";
import type { JobOption } from "../../services/jobs/machine/options.ts";
import type { Arguments } from "../arguments.ts";
import { UsageError } from "../exit-codes.ts";
import type { OptionSpecs } from "../option-spec.ts";

const flag = (value: string, help: string): OptionSpecs[string] => ({ type: "string", value, help });

export const GROUP_FLAG: OptionSpecs = {
  group: flag("NAME", "add, schedule: the job's group; list, retry-all, cancel-all, pause, resume: only this group"),
};

export const FILTER_FLAGS: OptionSpecs = {
  ...GROUP_FLAG,
  key: flag(
    "KEY",
    "add, schedule: run the job after the others of this key; list, retry-all, cancel-all: only this key",
  ),
};

export const TAG_FLAG: OptionSpecs = {
  tag: { ...flag("TAG", "add, schedule: give the job this tag; list: only jobs with it (repeats)"), repeats: true },
};

const RUN_FLAGS: OptionSpecs = {
  ...FILTER_FLAGS,
  ...TAG_FLAG,
  attempts: flag("N", "add, schedule, configure: fail a job after N attempts (default 3)"),
  "backoff-ms": flag("MS", "add, schedule, configure: the first delay between attempts (default 1000)"),
  "max-backoff-ms": flag("MS", "add, schedule, configure: the longest delay between attempts (default an hour)"),
  jitter: flag("PART", "add, schedule, configure: shorten each delay by up to this fraction"),
  priority: flag("N", "add, schedule: higher runs first (default 0; a negative one is --priority=-1)"),
  "time-limit-ms": flag("MS", "add, schedule: fail an attempt after MS"),
};

export const DUE_FLAGS: OptionSpecs = {
  "delay-ms": flag("MS", "add, reschedule: run the job after MS"),
  at: flag("DATE", "add, reschedule: run the job at a date such as 2030-01-31T09:00:00Z"),
};

export const ADD_FLAGS: OptionSpecs = {
  id: flag("ID", "add: the job's id, which is added once"),
  ...DUE_FLAGS,
  "debounce-id": flag("ID", "add: replace the pending job of this series"),
  "debounce-ms": flag("MS", "add: run the series' job MS after its last add"),
  "debounce-max-ms": flag("MS", "add: run it at most MS after its first add"),
  ...RUN_FLAGS,
};

export const SCHEDULE_FLAGS: OptionSpecs = {
  ...RUN_FLAGS,
  cron: flag("EXPR", "schedule: the slots, such as '0 9 * * *'"),
  "time-zone": flag("ZONE", "schedule: the time zone of --cron (default UTC)"),
  "every-ms": flag("MS", "schedule: a slot every MS"),
  missed: flag("HOW", "schedule: after a gap, run once (default) or skip"),
  overlap: flag("HOW", "schedule: allow (default) or skip a slot while the last job is unfinished"),
};

const LIMIT_KINDS: Record<LimitKind, { value: string; none: string; read(args: Arguments, name: string): unknown }> = {
  count: { value: "N", none: "none", read: (args, name) => args.integer(name) },
  rate: { value: "N/MS", none: "none", read: (args, name) => rateOf(args.text(name), args.label(name)) },
  number: { value: "N", none: "none for the default", read: (args, name) => wholeOf(args, name, 0) },
  fraction: { value: "PART", none: "none", read: fractionOf },
  switch: { value: "BOOL", none: "none", read: (args, name) => choiceOf(args, name, ["true", "false"]) === "true" },
  queue: { value: "QUEUE", none: "none", read: textOf },
  retention: {
    value: "JSON",
    none: "none for the default",
    read: (args, name) => dataOf(args.text(name), `--${name}`),
  },
};

const LIMITS = QUEUE_LIMITS.map(([limit, [kind, , help]]) => {
  return { limit, name: limit.replace(/[A-Z]/g, "-$&").toLowerCase(), help, ...LIMIT_KINDS[kind] };
});

export const LIMIT_FLAGS: OptionSpecs = Object.fromEntries(
  LIMITS.map(({ name, value, help, none }) => [name, RUN_FLAGS[name] ?? flag(value, `configure: ${help}, or ${none}`)]),
);

export function addOptionsOf(args: Arguments): Required<Pick<AddOptions, JobOption>> {
  const at = args.has("at") ? dateOf(args.text("at"), args.label("at")) : undefined;
  const delayMs = wholeOf(args, "delay-ms", 0);
  return { ...runOptionsOf(args), id: textOf(args, "id"), delayMs, at, debounce: debounceOf(args) };
}

/** Also reads dates as databases and `date` print them: with spaces, and with an offset such as `+0000` or `+00`. */
export function dateOf(text: string, what: string): number {
  const iso = text
    .replace(/^(\S{10}) /, "$1T")
    .replace(/ ?([+-]\d\d):?(\d\d)?$/, (_, hours, minutes = "00") => `${hours}:${minutes}`)
    .replace(/ ?(Z|UTC)$/, "Z");
  const date = parseDate(iso);
  if (date !== undefined) return date;
  throw new UsageError(`${what} must be a date with a time zone, such as 2030-01-31T09:00:00Z`);
}

export function scheduleOptionsOf(args: Arguments): Omit<ScheduleSpec, "queue" | "data"> {
  if (args.has("cron") === args.has("every-ms")) throw new UsageError("a schedule needs either --cron or --every-ms");
  return {
    ...runOptionsOf(args),
    cron: textOf(args, "cron"),
    timeZone: textOf(args, "time-zone"),
    everyMs: wholeOf(args, "every-ms", MIN_EVERY_MS),
    missed: choiceOf(args, "missed", ["once", "skip"]),
    overlap: choiceOf(args, "overlap", ["allow", "skip"]),
  };
}

export function filterOf(args: Arguments): Required<JobFilter> {
  return { group: textOf(args, "group"), key: textOf(args, "key") };
}

export function tagsOf(args: Arguments): readonly string[] | undefined {
  return args.has("tag") ? args.list("tag") : undefined;
}

export function limitsOf(args: Arguments): QueueLimits {
  const given = LIMITS.filter(({ name }) => args.has(name));
  return Object.fromEntries(
    given.map(({ limit, name, read }) => [limit, args.text(name) === "none" ? null : read(args, name)]),
  );
}

export function dataOf(json: string | undefined, what: string = "the data"): unknown {
  try {
    return json === undefined ? undefined : parseJson(json);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw new UsageError(`${what} is not JSON; quote it for the shell, as in '{"to":"ada"}' or '"text"'`);
  }
}

export function choiceOf<Word extends string>(args: Arguments, name: string, words: readonly Word[]): Word | undefined {
  return args.has(name) ? oneOf(args.label(name), args.text(name), words) : undefined;
}

export function oneOf<Word extends string>(what: string, text: string, words: readonly Word[]): Word {
  if (words.includes(text as Word)) return text as Word;
  throw new UsageError(`${what} must be ${words.slice(0, -1).join(", ")} or ${words.at(-1)}`);
}

export function textOf(args: Arguments, name: string): string | undefined {
  return args.has(name) ? args.text(name) : undefined;
}

function runOptionsOf(args: Arguments): Required<RunOptions> {
  return {
    ...filterOf(args),
    tags: tagsOf(args),
    attempts: wholeOf(args, "attempts", 1, MAX_ATTEMPTS),
    backoffMs: wholeOf(args, "backoff-ms", 0),
    maxBackoffMs: wholeOf(args, "max-backoff-ms", 0),
    jitter: fractionOf(args, "jitter"),
    priority: wholeOf(args, "priority", -MAX_PRIORITY, MAX_PRIORITY),
    timeLimitMs: wholeOf(args, "time-limit-ms", 1, MAX_TIME_LIMIT_MS),
  };
}

function debounceOf(args: Arguments): Debounce | undefined {
  if (!["debounce-id", "debounce-ms", "debounce-max-ms"].some(args.has)) return undefined;
  return { id: args.text("debounce-id"), ms: args.integer("debounce-ms"), maxMs: wholeOf(args, "debounce-max-ms", 0) };
}

function rateOf(text: string, what: string): QueueLimits["rate"] {
  const match = /^(\d+)\/(\d+)$/.exec(text);
  if (match === null) throw new UsageError(`${what} must be attempts and milliseconds, such as 100/1000, or none`);
  return { limit: Number(match[1]), perMs: Number(match[2]) };
}

function fractionOf(args: Arguments, name: string): number | undefined {
  if (!args.has(name)) return undefined;
  if (/^(0?\.\d+|0|1(\.0+)?)$/.test(args.text(name))) return Number(args.text(name));
  throw new UsageError(`${args.label(name)} must be a number from 0 to 1, such as 0.2`);
}

function wholeOf(args: Arguments, name: string, min: number, max: number = MAX_DELAY_MS): number | undefined {
  return args.has(name) ? args.integer(name, undefined, min, max) : undefined;
}
