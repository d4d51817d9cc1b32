/**
 * `viewstamp jobs`: shows and manages queues, jobs and schedules.
 * @module
 */

import process from "node:process";
import { connectJobs, type JobClient, type JobInfo, type QueueInfo } from "../../entry/jobs.ts";
import { toJson } from "../../kernel/client/http/json.ts";
import { hasCode } from "../../kernel/protocol/errors.ts";
import { jobsWithoutWorker, previewOf, previewOfField, standingOf } from "../../services/jobs/client/describing.ts";
import { BULK_STATES } from "../../services/jobs/machine/controls.ts";
import { JOB_STATES, MAX_BATCH, MAX_JSON_BYTES } from "../../services/jobs/machine/limits.ts";
import { defined } from "../../services/jobs/machine/state/rows.ts";
import type { Arguments } from "../arguments.ts";
import type { Command } from "../command.ts";
import { accessOf, clientOptions, timeoutOf, timeoutOption } from "../connection.ts";
import { exitCode, messageOf, UsageError } from "../exit-codes.ts";
import { inputLines, parseLines } from "../json-input.ts";
import type { OptionSpecs } from "../option-spec.ts";
import { jobReport } from "../output/job-report.ts";
import { columns } from "../output/table.ts";
import { noSuch, type Terminal } from "../output/terminal.ts";
import {
  ADD_FLAGS,
  addOptionsOf,
  choiceOf,
  DUE_FLAGS,
  dataOf,
  dateOf,
  FILTER_FLAGS,
  filterOf,
  GROUP_FLAG,
  LIMIT_FLAGS,
  limitsOf,
  oneOf,
  SCHEDULE_FLAGS,
  scheduleOptionsOf,
  TAG_FLAG,
  tagsOf,
  textOf,
} from "./job-options.ts";

interface Action {
  /** The arguments after the action's name. An optional one is in brackets. */
  readonly takes: readonly string[];
  readonly help: string;
  readonly options?: OptionSpecs;
  run(context: Context, first: string, second: string): Promise<number | undefined>;
}

interface Context {
  readonly client: JobClient;
  readonly args: Arguments;
  readonly terminal: Terminal;
}

const MAX_SHOWN_ERROR_LENGTH = 80;
const MAX_SHOWN_DATA_LENGTH = 60;

const ACTIONS: Readonly<Record<string, Action>> = {
  queues: { takes: [], help: "print each queue's workers and counts (the default)", run: queues },
  list: {
    takes: ["QUEUE"],
    help: "print the queue's jobs",
    options: {
      state: { type: "string", value: "STATE", help: `list: only ${JOB_STATES.join(", ")}` },
      ...FILTER_FLAGS,
      ...TAG_FLAG,
      awaits: { type: "string", value: "TEXT", help: "list: only jobs that wait for a message whose name begins so" },
      search: { type: "string", value: "TEXT", help: "list: only ids that contain TEXT" },
      "newest-first": { type: "boolean", help: "list: reverse the order within each state" },
    },
    run: list,
  },
  workers: { takes: ["QUEUE"], help: "print the queue's workers, and how many jobs each runs", run: workers },
  show: { takes: ["QUEUE", "ID"], help: "print a job as a timeline of its steps, waits and children", run: show },
  get: { takes: ["QUEUE", "ID"], help: "print a job with its data, result, failures and steps, as JSON", run: get },
  "step-result": { takes: ["QUEUE", "ID", "NAME"], help: "print the whole result of a step, as JSON", run: stepResult },
  watch: { takes: ["QUEUE", "ID"], help: "print a job at each change, until it ends", run: watch },
  read: {
    takes: ["QUEUE", "ID"],
    help: "print what a job streams, until it ends",
    options: { after: { type: "string", value: "POSITION", help: "read: begin after the event with this position" } },
    run: read,
  },
  add: { takes: ["QUEUE", "[JSON]"], help: "add a job and print its id", options: ADD_FLAGS, run: add },
  "add-many": { takes: ["QUEUE"], help: 'add a job for each line of input, such as {"data":1,"id":"a"}', run: addMany },
  send: { takes: ["QUEUE", "ID", "NAME", "[JSON]"], help: "send a message to a job's waitFor", run: send },
  retry: {
    ...change("retry", "run a failed or cancelled job again", (args) => ({ failedSteps: args.has("failed-steps") })),
    options: { "failed-steps": { type: "boolean", help: "retry: also run the steps whose errors the handler caught" } },
  },
  cancel: {
    ...change("cancel", "cancel an unfinished job, and undo its steps", (args) => ({ undo: !args.has("no-undo") })),
    options: { "no-undo": { type: "boolean", help: "cancel: end the job at once, and run no further undo" } },
  },
  reschedule: {
    ...change("reschedule", "move a job, or the next try of its steps, to another time", dueOf),
    options: DUE_FLAGS,
  },
  remove: change("remove", "delete a finished job, which frees its id and its key"),
  "retry-all": changeAll("retryAll", "retried", "retry the failed or cancelled jobs", FILTER_FLAGS),
  "cancel-all": changeAll("cancelAll", "cancelled", "cancel the jobs of an unfinished state", FILTER_FLAGS),
  prune: changeAll("prune", "deleted", "delete the done, failed or cancelled jobs"),
  pause: switchQueue("pause", "start no more jobs of the queue, or of one group"),
  resume: switchQueue("resume", "end a pause"),
  "paused-groups": { takes: ["QUEUE"], help: "print the queue's paused groups", run: pausedGroups },
  configure: {
    takes: ["QUEUE"],
    help: "set the given limits and retry policy, and print all",
    options: LIMIT_FLAGS,
    run: configure,
  },
  schedules: { takes: [], help: "print the schedules", run: schedules },
  schedule: {
    takes: ["NAME", "QUEUE", "[JSON]"],
    help: "declare or replace a schedule, and print its next slot",
    options: SCHEDULE_FLAGS,
    run: schedule,
  },
  "run-schedule": { takes: ["NAME"], help: "add a job of the schedule now, and print its id", run: runSchedule },
  unschedule: { takes: ["NAME"], help: "delete a schedule", run: unschedule },
};

const ACTION_OPTIONS: OptionSpecs = Object.assign({}, ...Object.values(ACTIONS).map(({ options }) => options));

export const jobs: Command = {
  name: "jobs",
  summary: "Show and manage queues, jobs and schedules",
  positionals: ["[ACTION]", "[ARGUMENT …]"],
  expects: (name) => 1 + (actionOf(name)?.takes.length ?? 0),
  options: clientOptions({
    ...ACTION_OPTIONS,
    "timeout-ms": timeoutOption,
    json: { type: "boolean", help: "print one JSON object per line" },
  }),
  details: [
    "Actions:",
    ...columns(
      Object.entries(ACTIONS).map(([name, { takes, help }]) => [[name, ...takes].join(" "), help]),
      "  ",
    ),
    'add and send read a JSON of "-" from standard input.',
    "The exit code is 5 if the job or schedule does not exist, and 1 if the job's state does not allow the action.",
    "watch and read exit with 0 if the job ends as done, and with 1 if it fails or is cancelled.",
  ],
  run: async (args, terminal) => {
    const [name = "queues", ...given] = args.positionals;
    const action = actionOf(name);
    if (action === undefined)
      throw new UsageError(`jobs has no action ${JSON.stringify(name)}; it has ${Object.keys(ACTIONS).join(", ")}`);
    const { takes, options = {} } = action;
    if (given.length > takes.length || takes[given.length]?.startsWith("[") === false)
      throw new UsageError(`jobs ${name} takes ${takes.join(" ") || "no arguments"}`);
    const stray = Object.keys(ACTION_OPTIONS).find((option) => args.has(option) && !(option in options));
    if (stray !== undefined) throw new UsageError(`jobs ${name} does not take ${args.label(stray)}`);
    await using client = await connectJobs({ ...accessOf(args), timeoutMs: timeoutOf(args) });
    return (await action.run({ client, args, terminal }, given[0] ?? "", given[1] ?? "")) ?? exitCode.ok;
  },
};

function actionOf(name: string): Action | undefined {
  return Object.hasOwn(ACTIONS, name) ? ACTIONS[name] : undefined;
}

async function queues(context: Context): Promise<undefined> {
  const states = JOB_STATES.map((state) => state.toUpperCase());
  const head = ["QUEUE", "WORKERS", "OLDEST DUE", ...states, "LONGEST RUN", "NOTE"];
  const age = (ms = 0): string | undefined => (ms === 0 ? undefined : `${Math.floor(ms / 1000)} s`);
  print(context, head, await context.client.queues(), (queue) => [
    queue.name,
    queue.workers,
    age(queue.oldestDueMs),
    ...JOB_STATES.map((state) => queue.counts[state]),
    age(queue.oldestRunningMs),
    noteOf(queue),
  ]);
}

function noteOf(queue: QueueInfo): string | undefined {
  if (queue.isPaused) return "paused";
  if (jobsWithoutWorker(queue) > 0) return "no worker";
  if (queue.isHeldBack) return "held back for lack of room";
  return queue.pausedGroups ? `paused groups: ${queue.pausedGroups}` : undefined;
}

async function workers(context: Context, queue: string): Promise<undefined> {
  const all = await context.client.workers(queue);
  print(context, ["WORKER", "HOST", "RUNNING"], all, ({ name, host, running }) => [name, host, running]);
}

async function pausedGroups(context: Context, queue: string): Promise<undefined> {
  const rows = (await context.client.pausedGroups(queue)).map((group) => ({ queue, group }));
  print(context, undefined, rows, ({ group }) => [group]);
}

/** Prints page by page, so that a long queue needs little memory. */
async function list(context: Context, queue: string): Promise<undefined> {
  const { client, args } = context;
  const state = choiceOf(args, "state", JOB_STATES);
  const filter = { state, search: textOf(args, "search"), newestFirst: args.has("newest-first") || undefined };
  const selection = defined({ ...filterOf(args), tags: tagsOf(args), awaits: textOf(args, "awaits") });
  let after: string | undefined;
  do {
    const page = await client.list(queue, { ...filter, ...selection, after, limit: MAX_BATCH });
    const head = after === undefined ? ["ID", "STATE", "ATTEMPT", "TIME", "KEY", "ERROR", "NOTE", "DATA"] : undefined;
    print(context, head, page.jobs, cellsOf);
    after = page.next;
  } while (after !== undefined);
}

function cellsOf(job: JobInfo): unknown[] {
  const { id, state, attempts, at, key } = job;
  const { attempt, reason } = standingOf(job);
  const [error, data] = [
    job.error?.slice(0, MAX_SHOWN_ERROR_LENGTH),
    previewOfField(job, "data", MAX_SHOWN_DATA_LENGTH),
  ];
  return [id, state, `${attempt}/${attempts}`, dateText(at), key, error, reason ?? placeOf(job), data];
}

function placeOf({ host }: JobInfo): string | undefined {
  return host && `on ${host}`;
}

async function watch({ client, args, terminal }: Context, queue: string, id: string): Promise<number> {
  let isDone = false;
  try {
    for await (const job of client.watch(queue, id)) {
      terminal.data(args.has("json") ? jsonOf(job) : changeOf(job));
      isDone = job.state === "done";
    }
  } catch (error) {
    if (!hasCode(error, "JobNotFound")) throw error;
    return noSuchJob(terminal, queue, id);
  }
  return isDone ? exitCode.ok : exitCode.failed;
}

/** A line cannot be unprinted, so only the events of `--json` let a program take values back. */
async function read({ client, args, terminal }: Context, queue: string, id: string): Promise<number> {
  let [count, isDone] = [0, false];
  try {
    for await (const event of client.read(queue, id, { after: textOf(args, "after") })) {
      const { keep, values, end } = event;
      if (args.has("json")) terminal.data(jsonOf(event));
      else {
        if (keep < count) terminal.message(`viewstamp: the job has taken back all but its first ${keep} values`);
        for (const value of values) terminal.data(jsonOf(value));
      }
      [count, isDone] = [keep + values.length, end === "done"];
    }
  } catch (error) {
    if (!hasCode(error, "JobNotFound")) throw error;
    return noSuchJob(terminal, queue, id);
  }
  return isDone ? exitCode.ok : exitCode.failed;
}

function changeOf(job: JobInfo): string {
  const { attempt, reason } = standingOf(job);
  const shown = (name: string, value: unknown): string | undefined =>
    value === undefined ? undefined : `${name} ${previewOf(value, MAX_SHOWN_ERROR_LENGTH)}`;
  const details = [
    reason ?? placeOf(job),
    job.state === "running" && shown("last step", job.steps?.at(-1)?.name),
    ...(["progress", "result", "error"] as const).map((field) => shown(field, job[field])),
    job.resultBytes && `result of ${job.resultBytes} bytes`,
  ];
  return [`${job.state} ${attempt}/${job.attempts}`, ...details].filter(Boolean).join("; ");
}

async function show({ client, args, terminal }: Context, queue: string, id: string): Promise<number | undefined> {
  const job = await client.get(queue, id);
  if (job === undefined) return noSuchJob(terminal, queue, id);
  for (const line of args.has("json") ? [jsonOf(job)] : jobReport(job, Date.now())) terminal.data(line);
  return undefined;
}

async function get({ client, terminal }: Context, queue: string, id: string): Promise<number | undefined> {
  const job = await client.get(queue, id);
  if (job === undefined) return noSuchJob(terminal, queue, id);
  terminal.data(jsonOf(job));
  return undefined;
}

async function stepResult({ client, args, terminal }: Context, queue: string, id: string): Promise<number> {
  try {
    const value = await client.stepResult(queue, id, args.positionals[3]!);
    if (value === undefined) terminal.message("viewstamp: the job has no result of this name");
    else terminal.data(jsonOf(value));
    return value === undefined ? exitCode.failed : exitCode.ok;
  } catch (error) {
    if (!hasCode(error, "JobNotFound")) throw error;
    return noSuchJob(terminal, queue, id);
  }
}

async function add({ client, args, terminal }: Context, queue: string): Promise<undefined> {
  const result = await client.add(queue, await givenValue(args.positionals[2]), addOptionsOf(args));
  terminal.data(args.has("json") ? jsonOf(result) : result.id);
  if (!result.added && !args.has("debounce-id"))
    terminal.message("viewstamp: the queue already has a job with this id, so nothing was added");
}

/** An argument cannot be large. */
async function givenValue(json: string | undefined): Promise<unknown> {
  if (json !== "-") return dataOf(json);
  return parseLines((await inputLines(MAX_JSON_BYTES)).join("\n"), 1, "the input must be one JSON value");
}

/** Reads all lines first, so that a malformed one adds nothing. */
async function addMany(context: Context, queue: string): Promise<undefined> {
  if (process.stdin.isTTY) throw new UsageError("jobs add-many reads its jobs from a pipe or a file: add < FILE");
  const lines = (await inputLines()).flatMap((json, index) => (json ? { json, line: index + 1 } : []));
  const jobs = lines.map(({ json, line }) => jobOf(json, line));
  const results = await context.client.addMany(queue, jobs as never).catch((error: unknown) => {
    // The client names an invalid job by its index, which does not count blank lines.
    const [, index, why] = /^jobs\[(\d+)\]: (.*)/s.exec(messageOf(error)) ?? [];
    throw index === undefined ? error : new UsageError(`line ${lines[Number(index)]?.line}: ${why}`);
  });
  print(context, ["ID", "ADDED"], results, ({ id, added }) => [id, added]);
}

function jobOf(json: string, line: number): unknown {
  const job = parseLines(json, line, 'write one job on each line, such as {"data":1}') as {
    readonly at?: unknown;
  } | null;
  return typeof job?.at === "string" ? { ...job, at: dateOf(job.at, `line ${line}: "at"`) } : job;
}

async function send({ client, args, terminal }: Context, queue: string, id: string): Promise<number> {
  const [name = "", json] = args.positionals.slice(3);
  if ((await client.get(queue, id)) === undefined) return noSuchJob(terminal, queue, id);
  const changed = await client.send(queue, id, name, await givenValue(json));
  if (args.has("json")) terminal.data(jsonOf({ queue, id, changed }));
  if (!changed) terminal.message("viewstamp: the job has finished, or has already got a message of this name");
  return changed ? exitCode.ok : exitCode.failed;
}

function dueOf(args: Arguments): object {
  if (args.has("at") === args.has("delay-ms")) throw new UsageError("jobs reschedule needs either --at or --delay-ms");
  const { at, delayMs } = addOptionsOf(args);
  return { at, delayMs };
}

function obstacleTo(method: string, job: JobInfo): string {
  if (job.isUndoing) return `it is undoing its steps${method === "cancel" ? "; --no-undo ends that" : ""}`;
  if (job.state === "cancelled" && ["retry", "remove"].includes(method)) return "its handler is still running";
  return method === "reschedule" && job.isSuspended ? "it is suspended in a wait" : `it is ${job.state}`;
}

function change(
  method: "retry" | "cancel" | "remove" | "reschedule",
  help: string,
  optionsOf: (args: Arguments) => object = () => ({}),
): Action {
  const run = async ({ client, args, terminal }: Context, queue: string, id: string): Promise<number> => {
    const changed = await client[method](queue, id, optionsOf(args));
    if (args.has("json")) terminal.data(jsonOf({ queue, id, changed }));
    if (changed) return exitCode.ok;
    const job = await client.get(queue, id);
    if (job === undefined) return noSuchJob(terminal, queue, id);
    terminal.message(`viewstamp: cannot ${method} job ${JSON.stringify(id)}: ${obstacleTo(method, job)}`);
    return exitCode.failed;
  };
  return { takes: ["QUEUE", "ID"], help, run };
}

/** `field` names the count in the JSON output. */
function changeAll(method: keyof typeof BULK_STATES, field: string, help: string, options: OptionSpecs = {}): Action {
  const run = async ({ client, args, terminal }: Context, queue: string, state: string): Promise<undefined> => {
    const known = oneOf("the state", state, BULK_STATES[method]) as never;
    const filter = defined(filterOf(args));
    const count = await client[method](queue, known, filter as object);
    terminal.data(args.has("json") ? jsonOf({ queue, state, ...filter, [field]: count }) : String(count));
  };
  return { takes: ["QUEUE", "STATE"], help: `${help}; print how many`, options, run };
}

function switchQueue(method: "pause" | "resume", help: string): Action {
  const run = async ({ client, args, terminal }: Context, queue: string): Promise<undefined> => {
    const selection = defined({ group: textOf(args, "group") });
    // A queue may be paused before its first job, but in an incident a misspelt name must not pass in silence.
    const before = (await client.queues()).find(({ name }) => name === queue);
    const changed = await client[method](queue, selection);
    if (args.has("json")) terminal.data(jsonOf({ queue, ...selection, changed }));
    let note: string | undefined;
    if (before === undefined) note = "has no job, worker or schedule yet";
    else if (method === "pause") note = await noteOnPause(client, queue, selection.group);
    else note = noteOnResume(before, selection.group, changed);
    if (note !== undefined) terminal.message(`viewstamp: queue ${JSON.stringify(queue)} ${note}`);
  };
  return { takes: ["QUEUE"], help, options: GROUP_FLAG, run };
}

async function noteOnPause(client: JobClient, queue: string, group: string | undefined): Promise<string | undefined> {
  if (group === undefined) return undefined;
  const { jobs } = await client.list(queue, { group, limit: 1 });
  return jobs.length === 0 ? `has no job of group ${JSON.stringify(group)} yet` : undefined;
}

/** A queue and its groups resume apart, so jobs may still be stopped. */
function noteOnResume(before: QueueInfo, group: string | undefined, changed: boolean): string | undefined {
  if (group === undefined) return before.pausedGroups ? "still has paused groups: see jobs paused-groups" : undefined;
  if (!changed) return `has no paused group ${JSON.stringify(group)}`;
  return before.isPaused ? "is still paused as a whole" : undefined;
}

/** Without a flag it only reads, and so needs no right to write. */
async function configure({ client, args, terminal }: Context, queue: string): Promise<undefined> {
  const isChange = Object.keys(LIMIT_FLAGS).some(args.has);
  const limits = await (isChange ? client.configure(queue, limitsOf(args)) : storedLimits(client, queue));
  terminal.data(JSON.stringify(limits));
}

async function storedLimits(client: JobClient, queue: string): Promise<object> {
  // The listing omits a queue that the caller may not read, as if it had no limits. This query is refused instead.
  await client.counts(queue);
  return (await client.queues()).find(({ name }) => name === queue)?.limits ?? {};
}

async function schedule({ client, args, terminal }: Context, name: string, queue: string): Promise<undefined> {
  const spec = { ...scheduleOptionsOf(args), queue, data: dataOf(args.positionals[3]) };
  const { nextAt } = await client.schedule(name, spec, { timeoutMs: timeoutOf(args) });
  terminal.data(args.has("json") ? jsonOf({ name, nextAt }) : dateText(nextAt)!);
}

async function runSchedule({ client, args, terminal }: Context, name: string): Promise<number> {
  const result = await client.runSchedule(name);
  if (result === undefined) return noSuch(terminal, "schedule", name);
  terminal.data(args.has("json") ? jsonOf(result) : result.id);
  if (!result.added) terminal.message("viewstamp: this job of the schedule is unfinished, so nothing was added");
  return result.added ? exitCode.ok : exitCode.failed;
}

async function schedules(context: Context): Promise<undefined> {
  const head = ["SCHEDULE", "QUEUE", "SLOTS", "MISSED", "LAST", "NEXT", "OVERLAP"];
  print(context, head, await context.client.schedules(), (row) => [
    row.name,
    row.queue,
    row.cron === undefined ? `every ${row.everyMs} ms` : `${row.cron} (${row.timeZone ?? "UTC"})`,
    row.missed,
    dateText(row.lastSlot),
    dateText(row.nextAt),
    row.overlap ?? "allow",
  ]);
}

async function unschedule({ client, args, terminal }: Context, name: string): Promise<number> {
  const changed = await client.unschedule(name);
  if (args.has("json")) terminal.data(jsonOf({ name, changed }));
  return changed ? exitCode.ok : noSuch(terminal, "schedule", name);
}

function print<Row>(
  { args, terminal }: Context,
  head: readonly string[] | undefined,
  rows: readonly Row[],
  cells: (row: Row) => readonly unknown[],
): void {
  const texts = (row: Row): string[] => cells(row).map((cell) => String(cell ?? "-"));
  const lines = args.has("json") ? rows.map(jsonOf) : columns([...(head ? [head] : []), ...rows.map(texts)]);
  for (const line of lines) terminal.data(line);
}

function noSuchJob(terminal: Terminal, queue: string, id: string): number {
  terminal.message(`viewstamp: queue ${JSON.stringify(queue)} has no job ${JSON.stringify(id)}`);
  return exitCode.notFound;
}

function jsonOf(value: unknown): string {
  return JSON.stringify(toJson(value));
}

function dateText(date: number | undefined): string | undefined {
  return date === undefined ? undefined : new Date(date).toISOString();
}
