// What `reference.ts` puts on the page of each handle, and in which order.
import type { CommandCaller, MachineClient, QueryCaller } from "../src/kernel/client/connect.ts";
import type { AnyMachine, Command, Query } from "../src/kernel/machine/definitions/definition.ts";
import type { App } from "../src/services/app/app.ts";

// The pages print only the names of these, so the program does without the DOM's types.
declare global {
  interface AbortSignal {}
  interface Request {}
  interface Response {}
}

/** A machine's client, with one command and one query. The pages show the quoted names as types. */
export interface Client extends MachineClient<Omit<AnyMachine, "commands" | "queries"> & Calls> {
  readonly COMMAND: CommandCaller<Command<unknown, "Input", "Output">>;
  readonly QUERY: QueryCaller<Query<unknown, "Input", "Output">>;
}
type Calls = { commands: Record<never, never>; queries: Record<never, never>; notices(): "Notice"[] };

export type Kv = App["kv"];

export interface Page {
  readonly title: string;
  /** A type that this file or an entry point exports. */
  readonly type: string;
  /** The variable that holds the handle in the page's signatures. */
  readonly variable: string;
  readonly introduction: string;
  /** Each section's heading, its guide's address within `docs/guides`, and its members. */
  readonly sections: readonly (readonly [heading: string, guide: string, members: string])[];
  /** The members that another page describes. */
  readonly omits?: string;
  /** Types that no signature names, whose comments the page needs. */
  readonly types?: string;
}

/** The last line of each page. */
export const ORIGIN = "`npm run reference` generates this page from the doc comments, which your editor also shows.";

const ERRORS =
  "Besides the errors that it lists, a call can fail with those of [any command](client.md#clientcommand).";

/** By the name of the page in `docs/reference`. */
export const PAGES: Readonly<Record<string, Page>> = {
  client: {
    title: "A machine's client",
    type: "Client",
    variable: "client",
    introduction: `\`app.machines.NAME\` is the client of one of your machines, and [\`connect\`](options.md#connect-and-connectlocks) returns one too.
It has a method for each command and query, which this page calls \`COMMAND\` and \`QUERY\`.
So a command, query or machine cannot have the name of one of the client's own members, such as \`close\` or \`session\`.
If you pass \`machines\` to \`connect\`, the methods are grouped by machine, as in \`client.stock.add(…)\`, and \`onNotice\` takes the machine's name first.`,
    sections: [
      ["Commands and queries", "state-machines.md", "COMMAND QUERY"],
      ["Live results", "watch.md#live-queries", "QUERY.live QUERY.store"],
      ["The session", "state-machines.md#sessions-and-notices", "session openSession onSession onNotice close"],
    ],
  },
  table: {
    title: "`Table`",
    type: "Table",
    variable: "table",
    introduction: "Import `Table` from `viewstamp`. All its methods are synchronous.",
    sections: [
      ["Rows", "state-machines.md#tables", "new get has set delete clear size"],
      ["Scans", "state-machines.md#tables", "entries keys values reversed prefix between snapshot"],
      ["Indexes", "state-machines.md#indexes", "by"],
    ],
  },
  locks: {
    title: "`locks`",
    type: "ClusterLocks",
    variable: "locks",
    introduction: `\`app.locks\` has these calls, and so has the client that [\`connectLocks\`](options.md#connect-and-connectlocks) returns.
\`app.locks.close\` does nothing, because \`app.close\` closes the whole handle.`,
    sections: [
      ["Taking locks", "locks.md", "request acquire requestAll acquireAll semaphore"],
      ["Elections and single runs", "elections.md", "elect observe singleFlight runOnce"],
      ["Managing locks", "locks.md#find-out-who-holds-a-lock", "query steal close"],
    ],
  },
  kv: {
    title: "`kv`",
    type: "Kv",
    variable: "kv",
    introduction: `\`app.kv\` is the [client](client.md) of the built-in machine \`kv\`, so its queries also have \`live\` and \`store\`.
${ERRORS}`,
    sections: [
      ["Reading", "kv.md", "get getWithTtl getMany list"],
      ["Writing", "kv.md", "put delete compareAndSet transact increment deletePrefix forgetFences"],
      ["Following changes", "watch.md", "watch mirror scan changes"],
      ["Presence", "kv.md#ephemeral-keys", "register"],
    ],
    omits: "session openSession onSession onNotice close",
  },
  jobs: {
    title: "`jobs`",
    type: "JobClient",
    variable: "jobs",
    introduction: `\`app.jobs\` has these calls, and so has the client that [\`connectJobs\`](../guides/job-management.md#jobs-without-open) returns.
\`app.jobs.close\` does nothing, because \`app.close\` closes the whole handle.
\`Data\` is the type of a queue's data, and \`Result\` is what its handler returns. A handler gets a [\`job\`](job.md).
${ERRORS}`,
    sections: [
      ["Adding and running", "jobs.md", "add addMany work result close"],
      ["Messages and streams", "workflows.md", "send stepResult read events"],
      ["Schedules", "job-schedules.md", "schedule setSchedules runSchedule unschedule schedules"],
      ["Looking at jobs", "job-management.md", "get watch list counts queues workers"],
      [
        "Changing jobs",
        "job-management.md#list-and-cancel-jobs",
        "retry cancel reschedule remove retryAll cancelAll prune",
      ],
      ["Limits and pauses", "job-management.md#order-and-limits", "configure pause resume pausedGroups"],
    ],
  },
  job: {
    title: "`job`",
    type: "DurableJob",
    variable: "job",
    introduction:
      "The handler of [`jobs.work`](jobs.md#jobswork) gets this object. Its type is [`DurableJob`](#durablejob).",
    sections: [
      ["The attempt", "jobs.md", "id data key group slot attempt token signal idempotencyKey isUndoing progress"],
      ["Steps", "workflows.md", "step call stream version"],
      ["Waits", "workflows.md#sleeps-and-messages", "sleep waitFor child"],
      ["Ending with writes", "kv.md#commits-one-transaction-for-keys-and-jobs", "commit"],
    ],
    types: "DurableJob",
  },
};
