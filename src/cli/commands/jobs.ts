/**
 * `viewstamp jobs`: shows and manages queues, jobs and schedules.
 * @module
 */
import { fromJson, toJson } from "../../client/http/json.ts";
import { connectJobs, type JobClient, type JobInfo, type JobState } from "../../entry/jobs.ts";
import { parseDate } from "../../jobs/client/dates.ts";
import { MAX_ATTEMPTS, MAX_BATCH, MAX_DELAY_MS } from "../../jobs/machine/limits.ts";
import { isFinished, JOB_STATES } from "../../jobs/machine/rows.ts";
import type { Arguments } from "../arguments.ts";
import type { Command } from "../command.ts";
import { accessOf, clientOptions, timeoutOf, timeoutOption } from "../connection.ts";
import { exitCode, UsageError } from "../exit-codes.ts";
import type { OptionSpecs } from "../option-spec.ts";
import { columns } from "../output/table.ts";
import type { Terminal } from "../output/terminal.ts";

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

const ACTIONS: Readonly<Record<string, Action>> = {
  queues: { takes: [], help: "print each queue's workers and counts (the default)", run: queues },
  list: {
    takes: ["QUEUE"],
    help: "print the queue's jobs",
    options: { state: { type: "string", value: "STATE", help: `list: only ${JOB_STATES.join(", ")}` } },
    run: list,
  },
  get: { takes: ["QUEUE", "ID"], help: "print a job with its data and result, as JSON", run: get },
  add: {
    takes: ["QUEUE", "[JSON]"],
    help: "add a job and print its id",
    options: {
      id: { type: "string", value: "ID", help: "add: the job's id, which is added once" },
      key: { type: "string", value: "KEY", help: "add: run the job after the others of this key" },
      "delay-ms": { type: "string", value: "MS", help: "add: run the job after MS" },
      at: { type: "string", value: "DATE", help: "add: run the job at a date such as 2030-01-31T09:00:00Z" },
      attempts: { type: "string", value: "N", help: "add: fail the job after N attempts (default 3)" },
      "backoff-ms": { type: "string", value: "MS", help: "add: the first delay between attempts (default 1000)" },
    },
    run: add,
  },
  retry: change("retry", "run a failed or cancelled job again"),
  cancel: change("cancel", "cancel an unfinished job"),
  remove: change("remove", "delete a finished job, which frees its id"),
  prune: { takes: ["QUEUE", "STATE"], help: "delete the done, failed or cancelled jobs; print how many", run: prune },
  schedules: { takes: [], help: "print the schedules", run: schedules },
  unschedule: { takes: ["NAME"], help: "delete a schedule", run: unschedule },
};

const ACTION_OPTIONS: OptionSpecs = Object.assign({}, ...Object.values(ACTIONS).map(({ options }) => options));

export const jobs: Command = {
  name: "jobs",
  summary: "Show and manage queues, jobs and schedules",
  positionals: ["[ACTION]", "[QUEUE]", "[ID]"],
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
    "The exit code is 5 if the job or schedule does not exist, and 1 if the job's state does not allow the action.",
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
  const head = ["QUEUE", "WORKERS", "OLDEST DUE", ...JOB_STATES.map((state) => state.toUpperCase())];
  print(context, head, await context.client.queues(), ({ name, workers, oldestDueMs, counts }) => [
    name,
    workers,
    oldestDueMs === 0 ? undefined : `${Math.floor(oldestDueMs / 1000)} s`,
    ...JOB_STATES.map((state) => counts[state]),
  ]);
}

/** Prints page by page, so that a long queue needs little memory. */
async function list(context: Context, queue: string): Promise<undefined> {
  const { client, args } = context;
  const state = args.has("state") ? (args.text("state") as JobState) : undefined;
  if (state !== undefined && !JOB_STATES.includes(state))
    throw new UsageError(`${args.label("state")} must be one of ${JOB_STATES.join(", ")}`);
  let after: string | undefined;
  do {
    const page = await client.list(queue, { state, after, limit: MAX_BATCH });
    const head = after === undefined ? ["ID", "STATE", "ATTEMPT", "TIME", "KEY", "ERROR"] : undefined;
    print(context, head, page.jobs, cellsOf);
    after = page.next;
  } while (after !== undefined);
}

function cellsOf({ id, state, attempt, attempts, at, key, error }: JobInfo): unknown[] {
  return [id, state, `${attempt}/${attempts}`, dateText(at), key, error?.slice(0, MAX_SHOWN_ERROR_LENGTH)];
}

async function get({ client, terminal }: Context, queue: string, id: string): Promise<number | undefined> {
  const job = await client.get(queue, id);
  if (job === undefined) return noSuchJob(terminal, queue, id);
  terminal.data(jsonOf(job));
  return undefined;
}

async function add({ client, args, terminal }: Context, queue: string): Promise<undefined> {
  const text = (name: string): string | undefined => (args.has(name) ? args.text(name) : undefined);
  const whole = (name: string, min: number, max: number): number | undefined =>
    args.has(name) ? args.integer(name, undefined, min, max) : undefined;
  const at = parseDate(text("at") ?? "");
  if (args.has("at") && at === undefined)
    throw new UsageError(`${args.label("at")} must be a date with a time zone, such as 2030-01-31T09:00:00Z`);
  const result = await client.add(queue, dataOf(args.positionals[2]), {
    id: text("id"),
    key: text("key"),
    delayMs: whole("delay-ms", 0, MAX_DELAY_MS),
    at,
    attempts: whole("attempts", 1, MAX_ATTEMPTS),
    backoffMs: whole("backoff-ms", 0, MAX_DELAY_MS),
  });
  terminal.data(args.has("json") ? jsonOf(result) : result.id);
  if (!result.added) terminal.message("viewstamp: the queue already has a job with this id, so nothing was added");
}

function dataOf(json: string | undefined): unknown {
  try {
    return json === undefined ? undefined : fromJson(JSON.parse(json));
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw new UsageError(`the data is not JSON; quote it for the shell, as in '{"to":"ada"}' or '"text"'`);
  }
}

function change(method: "retry" | "cancel" | "remove", help: string): Action {
  const run = async ({ client, args, terminal }: Context, queue: string, id: string): Promise<number> => {
    const changed = await client[method](queue, id);
    if (args.has("json")) terminal.data(jsonOf({ queue, id, changed }));
    if (changed) return exitCode.ok;
    const job = await client.get(queue, id);
    if (job === undefined) return noSuchJob(terminal, queue, id);
    const isStopping = job.state === "cancelled" && method !== "cancel";
    const why = isStopping ? "its handler is still running" : `it is ${job.state}`;
    terminal.message(`viewstamp: cannot ${method} job ${JSON.stringify(id)}: ${why}`);
    return exitCode.failed;
  };
  return { takes: ["QUEUE", "ID"], help, run };
}

async function prune({ client, args, terminal }: Context, queue: string, state: string): Promise<undefined> {
  const finished = state as JobState;
  if (!isFinished(finished)) throw new UsageError("the state must be done, failed or cancelled");
  const deleted = await client.prune(queue, finished);
  terminal.data(args.has("json") ? jsonOf({ queue, state, deleted }) : String(deleted));
}

async function schedules(context: Context): Promise<undefined> {
  const head = ["SCHEDULE", "QUEUE", "SLOTS", "MISSED", "LAST", "NEXT"];
  print(context, head, await context.client.schedules(), (row) => [
    row.name,
    row.queue,
    row.cron === undefined ? `every ${row.everyMs} ms` : `${row.cron} (${row.timeZone ?? "UTC"})`,
    row.missed,
    dateText(row.lastSlot),
    dateText(row.nextAt),
  ]);
}

async function unschedule({ client, args, terminal }: Context, name: string): Promise<number> {
  const changed = await client.unschedule(name);
  if (args.has("json")) terminal.data(jsonOf({ name, changed }));
  if (!changed) terminal.message(`viewstamp: there is no schedule ${JSON.stringify(name)}`);
  return changed ? exitCode.ok : exitCode.notFound;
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
