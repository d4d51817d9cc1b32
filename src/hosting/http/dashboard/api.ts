/**
 * The JSON between the dashboard's page and the node that served it. Both ship together, so this is not a public API.
 * @module
 */

import type { RowPage, RowSearch } from "../../../kernel/client/admin/tables.ts";
import type { TableInfo } from "../../../kernel/machine/tables/listing.ts";
import type { Gauge } from "../../../kernel/protocol/machine.ts";
import type { NodeId } from "../../../kernel/protocol/view.ts";
import type { ClientOrigin } from "../../../kernel/replica/net/clients.ts";
import type { PastView } from "../../../kernel/replica/view-history.ts";
import type { ClusterReport, NodeAnswer } from "../../../services/app/cluster-report.ts";
import type { Standing, TimelineRow } from "../../../services/jobs/client/describing.ts";
import type {
  JobInfo,
  JobRef,
  JobState,
  QueueInfo,
  ScheduleInfo,
  WorkerInfo,
} from "../../../services/jobs/machine/calls.ts";
import type { StepRef } from "../../../services/jobs/machine/control-calls.ts";
import { MAX_JSON_BYTES } from "../../../services/jobs/machine/limits.ts";
import type { PartRef, Parts } from "../../../services/jobs/machine/part-calls.ts";

export const PAGE_ROWS = 100;
/** The most JSON that a change of jobs may have. Any other call has far less. */
export const MAX_CHANGE_BYTES: number = MAX_JSON_BYTES;

/** The headers of an answer that name its node, and that mark a node which follows no serving primary. */
export const NODE_HEADER = "Viewstamp-Node";
export const BEHIND_HEADER = "Viewstamp-Behind";
/** How many milliseconds the node has worked on the answer. */
export const WORK_HEADER = "Viewstamp-Work-Ms";

/** The answer to a call that has failed. */
export interface Refusal {
  readonly code: string;
  readonly message: string;
  /** Set if a change was sent, and may have been made. */
  readonly outcomeUnknown?: boolean | undefined;
  /** The path of the refused option, with which `message` begins. */
  readonly field?: string | undefined;
}

export interface NodeRow extends NodeAnswer {
  /** How long ago the answer arrived. A reading of the clock would mean nothing beside that of another node. */
  readonly ageMs: number;
}

export interface Overview extends Omit<ClusterReport, "nodes"> {
  /** The node that has answered. Behind a proxy, each call may reach another. */
  readonly self: NodeId;
  /** Whether that node follows a serving primary. Otherwise its listings may be out of date. */
  readonly isCurrent: boolean;
  readonly nodes: readonly NodeRow[];
  /** The members of the view that answer. */
  readonly present: number;
  /** What needs attention soon, but has not failed yet. */
  readonly warnings: readonly string[];
  readonly views: readonly PastView[];
  /** Absent if the caller needed no credential. */
  readonly subject?: string | undefined;
  readonly isAdmin: boolean;
}

export interface Page<Row, Cursor> {
  readonly rows: readonly Row[];
  /** Where the listing continues. It may be present on a short or empty page. */
  readonly next?: Cursor | undefined;
}

export interface LockSearch {
  readonly text: string;
  /** `prefix` seeks by name. `contains` scans names and holders' labels, and ignores case. */
  readonly match: "prefix" | "contains";
  readonly onlyContended: boolean;
  /** Only the locks that this session holds or waits for; empty for all. */
  readonly session: string;
  /** The `next` of the previous page; empty for the first. */
  readonly from: string;
  readonly limit: number;
}

/** A holder or a waiter. */
export interface LockRequest extends Partial<ClientOrigin> {
  readonly owner: string;
  readonly session: string;
  readonly mode: "exclusive" | "shared";
  readonly ageMs: number;
  readonly token?: string | undefined;
  readonly isCached: boolean;
  /** Present during a lock delay. */
  readonly availableInMs?: number | undefined;
}

export interface LockRow {
  readonly name: string;
  /** Present for a semaphore. */
  readonly permits?: number | undefined;
  /** The first few of `holderCount`. */
  readonly holders: readonly LockRequest[];
  readonly holderCount: number;
  /** The highest token of all holders, or "0" if there is none. */
  readonly newestToken: string;
  /** The first few of `waiterCount`. */
  readonly waiters: readonly LockRequest[];
  readonly waiterCount: number;
}

/** Only the primary knows where sessions are connected from, and it tells only admins. */
export interface WithOrigins {
  readonly hasOrigins: boolean;
}

export type LockPage = Page<LockRow, string> & WithOrigins;

export interface SessionRow extends Partial<ClientOrigin> {
  readonly id: string;
  readonly ttlMs: number;
  readonly commands: number;
  readonly replyBytes: number;
  /** The label on one of its locks. */
  owner: string;
  held: number;
  waiting: number;
}

export interface SessionPage extends Page<SessionRow, number>, WithOrigins {
  /** Whether `held` and `waiting` cover every lock. Otherwise they are lower bounds. */
  readonly isCounted: boolean;
}

export interface KeyRow {
  readonly key: string;
  readonly version: number;
  readonly isText: boolean;
  /** Characters of a text, or bytes. */
  readonly length: number;
  /** The text, or the bytes in hexadecimal. A listing has only the beginning. */
  readonly value: string;
  readonly expiresInMs?: number | undefined;
  readonly isEphemeral: boolean;
}

export interface KeyDetail extends KeyRow {
  readonly mayWrite: boolean;
}

export interface FolderRow {
  /** The common prefix of the folder's keys, which ends with a slash. */
  readonly folder: string;
}

export interface KeyPage extends Page<KeyRow | FolderRow, string> {
  /** Whether the caller may read every key that has the prefix. */
  readonly mayReadAll: boolean;
}

export interface KeySearch {
  readonly prefix: string;
  /** The `next` of the previous page. */
  readonly after?: string | undefined;
  /** Whether keys that have a slash after `prefix` are grouped into folders. */
  readonly hasFolders?: boolean | undefined;
}

export interface KeyWrite {
  readonly key: string;
  /** The version that the operator saw. */
  readonly version: number;
  /** Without a value, the key is deleted. */
  readonly value?: string | undefined;
}

export interface KeyWritten {
  readonly isWritten: boolean;
  /** Whether the key is as it should be, although nothing was written. That follows a try whose answer was lost. */
  readonly wasSo: boolean;
}

export interface MachineRow {
  readonly name: string;
  /** The running version, whose calls are listed. */
  readonly version: number;
  /** Whether the machine has costs, which the nodes' statuses leave out for this caller. */
  readonly hidesCosts: boolean;
  /** The estimated memory of the machine's state; absent before the first measurement. */
  readonly bytes?: number | undefined;
  readonly gauges: readonly Gauge[];
  readonly commands: readonly string[];
  readonly queries: readonly string[];
  /** Empty without the admin right. */
  readonly tables: readonly TableInfo[];
}

export interface Steal {
  readonly name: string;
  /** The `newestToken` of the row that the operator saw. Every later grant has a higher token. */
  readonly newestToken: string;
  /** The session that had the lock cached. Only that client knows the token of its present use. */
  readonly cachedBy?: string | undefined;
  /** Whether the row showed a lock delay. */
  readonly endsDelay?: boolean | undefined;
}

export interface Stolen {
  readonly isStolen: boolean;
  /** The holders that have joined a shared lock since it was shown, and so keep it: their number, and the first few. */
  readonly spared?: { readonly total: number; readonly rows: readonly Pick<LockRequest, "owner" | "session">[] };
}

/** Selects jobs within a queue. `awaits` is the beginning of a message's name. */
export type Filter = { readonly [Name in FilterName]?: string | undefined };
export type FilterName = (typeof FILTER_NAMES)[number];
export const FILTER_NAMES = ["group", "key", "tag", "awaits"] as const;

/** Where a listing continues in each state that has more jobs. The empty string is a state's beginning. */
export type JobCursor = { readonly [State in JobState]?: string | undefined };

export interface JobSearch extends Filter {
  readonly queue: string;
  /** A part of the id; empty for all. */
  readonly search: string;
  readonly state?: JobState | undefined;
  readonly newestFirst?: boolean | undefined;
  readonly after?: JobCursor | undefined;
}

/** The data, the result and the progress are JSON. A row has only its beginning. */
export interface JobDetail extends Omit<JobInfo<string | undefined, string>, "steps" | "timeline">, Standing {
  readonly progress: string | undefined;
  readonly timeline: readonly TimelineRow[];
  readonly mayWrite: boolean;
}

export type JobRow = Omit<JobDetail, "result" | "failures" | "timeline" | "mayWrite">;

export interface JobList extends Page<JobRow, JobCursor> {
  /** The slots of schedules that count as waiting, but are no jobs yet. */
  readonly dueSlots: number;
}

export interface JobSelection extends Filter {
  readonly queue: string;
  readonly state: JobState;
}

export interface JobProblems {
  /** The first few queues that have unfinished jobs but no worker, and the number of such queues. */
  readonly unattended: { readonly total: number; readonly rows: readonly QueueInfo[] };
  /** The failed jobs in the queues that the caller may read. */
  readonly total: number;
  readonly rows: readonly JobRow[];
}

export interface QueueDetail {
  /** Absent if the queue does not exist yet. */
  readonly info?: QueueInfo | undefined;
  readonly mayWrite: boolean;
}

export interface QueuePage extends Page<QueueInfo, string> {
  /** Whether the caller may write any queue. */
  readonly mayAdd: boolean;
}

type PageOfQueue = { readonly queue: string; readonly after?: string | undefined };

export interface ScheduleRow extends Omit<ScheduleInfo, "data"> {
  readonly mayWrite: boolean;
  /** A slot becomes a job only through a worker of the queue. */
  readonly hasWorker: boolean;
}

export interface ScheduleDetail extends ScheduleRow {
  /** JSON. */
  readonly data: string | undefined;
  readonly fingerprint: string | undefined;
}

interface Repeatable {
  /** It is the same in each try. Jobs without an id get theirs from it, so that they are added once. */
  readonly request?: string | undefined;
}

export interface Acted {
  readonly isChanged: boolean;
  /** How many jobs have changed, if the action is for several. */
  readonly changed?: number;
  /** The jobs that a retry of all has passed over. */
  readonly remaining?: number;
  /** Present if a change of all jobs needs another request. */
  readonly next?: string | undefined;
  /** The jobs that an earlier try of the same request has added. */
  readonly repeated?: number;
  /** The job that was added, if it is a single one. */
  readonly id?: string;
}

export interface BulkAction extends JobSelection {
  /** A `tag` or `awaits` needs one of the last two. A node that would ignore those filters refuses these actions. */
  readonly action: "retryAll" | "cancelAll" | "retryMatching" | "cancelMatching";
  /** The `next` of the previous request. */
  readonly after?: string | undefined;
}

export type JobAction = { readonly queue: string } & (
  | { readonly action: "retry" | "retrySteps" | "cancel" | "stopUndoing" | "runNow" | "remove"; readonly id: string }
  | { readonly action: "send"; readonly id: string; readonly name: string; readonly json: string }
  | BulkAction
  | { readonly action: "pause" | "resume"; readonly group?: string | undefined }
  | { readonly action: "configure"; readonly limits: object }
  | ({ readonly action: "add"; readonly json: string; readonly options: object } & Repeatable)
  | ({ readonly action: "addMany"; readonly json: string } & Repeatable)
  | { readonly action: "schedule"; readonly name: string; readonly json: string; readonly options: object }
  | { readonly action: "runSchedule"; readonly name: string }
  | { readonly action: "unschedule"; readonly name: string }
  /** Only the given options change, and `null` removes one. Without `json`, the data stays. */
  | {
      readonly action: "editSchedule";
      readonly name: string;
      readonly json?: string | undefined;
      readonly options: object;
      /** That of the schedule with which the page has compared the edit. */
      readonly ifFingerprint?: string | undefined;
    }
);

/** Values that a step has written together. `end` counts them with all before. */
export interface StreamText {
  readonly step: string;
  readonly text: string;
  readonly size: number;
  readonly end: number;
}

/** What follows a position in a job's stream. */
export interface StreamTexts {
  readonly keep: number;
  readonly texts: readonly StreamText[];
  readonly position: string | undefined;
  readonly hasMore: boolean;
}

/** The input and the result of each `POST /ui/api/NAME`. The input of a change also has its `deadline`. */
export interface Calls {
  readonly overview: [input: object, result: Overview];
  readonly locks: [input: LockSearch, result: LockPage];
  readonly sessions: [input: { readonly from: number }, result: SessionPage];
  readonly machines: [input: object, result: { readonly rows: readonly MachineRow[] }];
  readonly rows: [input: RowSearch & Pick<TableInfo, "machine" | "table">, result: RowPage];
  readonly keys: [input: KeySearch, result: KeyPage];
  readonly key: [input: { readonly key: string }, result: KeyDetail | null];
  readonly write: [input: KeyWrite, result: KeyWritten];
  readonly queues: [input: { readonly after?: string | undefined }, result: QueuePage];
  readonly schedules: [input: { readonly after?: string | undefined }, result: Page<ScheduleRow, string>];
  readonly schedule: [input: { readonly name: string }, result: ScheduleDetail | null];
  readonly jobs: [input: JobSearch, result: JobList];
  readonly count: [input: JobSelection, result: { readonly jobs: number; readonly isComplete: boolean }];
  readonly workers: [input: PageOfQueue, result: Page<WorkerInfo, string>];
  readonly paused: [input: PageOfQueue, result: Page<{ readonly name: string }, string>];
  readonly queue: [input: { readonly queue: string }, result: QueueDetail];
  readonly job: [input: JobRef, result: JobDetail | null];
  readonly stream: [input: JobRef & { readonly after?: string | undefined }, result: StreamTexts];
  readonly step: [input: StepRef, result: { readonly json?: string | undefined; readonly parts?: Parts | undefined }];
  /** The bytes are in the JSON of the HTTP API. */
  readonly part: [input: PartRef, result: { readonly part?: unknown }];
  readonly troubles: [input: object, result: JobProblems];
  readonly act: [input: JobAction, result: Acted];
  readonly steal: [input: Steal, result: Stolen];
}
