/**
 * The machine behind `viewstamp/jobs` (docs/internals/jobs.md).
 * @module
 */

import { parseInput } from "../../../kernel/machine/checks/input.ts";
import { withAccount } from "../../../kernel/machine/contracts/account.ts";
import { withReads } from "../../../kernel/machine/contracts/hints.ts";
import { withOperations } from "../../../kernel/machine/contracts/participants.ts";
import { builtIn, withOwnParts } from "../../../kernel/machine/definitions/built-in.ts";
import { command, defineMachine, query } from "../../../kernel/machine/definitions/define.ts";
import type {
  AnyMachine,
  Command,
  CommandDeclaration,
  Machine,
  PreviousMachine,
  Query,
  Schema,
  StepContext,
} from "../../../kernel/machine/definitions/definition.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import { firstEntry } from "../../../kernel/util/versioned-map.ts";
import { add, addMany } from "./adding.ts";
import {
  type CallName,
  type ControlCommands,
  type ControlQueries,
  callsOf,
  type JobsCommands,
  type JobsQueries,
} from "./call-table.ts";
import type { JobsNotice } from "./calls.ts";
import type { ConfigureInput, GroupRef } from "./control-calls.ts";
import { execute } from "./entry.ts";
import { type Execution, wholeDateOf } from "./execution.ts";
import { setGroupPaused, updateGroup } from "./groups.ts";
import { writeJournal } from "./journal/command.ts";
import { continueDeferredWork } from "./journal/deferred.ts";
import { expireIds } from "./kept-ids.ts";
import { recordStep } from "./legacy/checkpoints.ts";
import { migrate } from "./legacy/migration.ts";
import { cancel, cancelAll, prune, remove, reschedule, retry, retryAll } from "./lifecycle.ts";
import { MAX_BATCH, SETTLED_PER_ENTRY } from "./limits.ts";
import { lowestVersion } from "./lowest-version.ts";
import { cancelMatching, pruneBatch, retryMatching } from "./matching.ts";
import { operationsOf } from "./operations.ts";
import {
  countsOf,
  findJob,
  findQueue,
  findSchedule,
  gaugesOf,
  listJobs,
  listPausedGroups,
  listQueues,
  listSchedules,
  listWorkers,
  watchJob,
} from "./queries.ts";
import {
  childJobs,
  followBytes,
  jobsForNames,
  jobsWithIds,
  journalClaim,
  queueClaim,
  recordClaim,
  STAGE_HINTS,
  withHints,
  workClaim,
  workerBytes,
} from "./quota/claims.ts";
import { batchMemory } from "./quota/costs.ts";
import { drop } from "./quota/dropping.ts";
import { roomForConfigure, roomForRetry, roomForRetryAll } from "./quota/end-room.ts";
import type { JobsAccount, QuotaTick, SetAside } from "./quota/figures.ts";
import { WORK_RESERVE } from "./quota/shares.ts";
import { limitRunning, setShortage, workOf } from "./quota/shortage.ts";
import { isHeldBack } from "./quota/thresholds.ts";
import { errorOf } from "./refusals.ts";
import { endRetention } from "./retention.ts";
import { type JobsRules, type JobsVersion, NEWEST_VERSION, rulesOf } from "./rules.ts";
import { fire, onSlotTimer, runSchedule, schedule, unschedule } from "./schedules.ts";
import { type SchemaOf, schemaOf } from "./schemas.ts";
import { configure, onSettingsTimer, setPaused } from "./settings.ts";
import { findPart, stage, stagePart, unstage } from "./staging.ts";
import { jobKey } from "./state/rows.ts";
import { restoration, snapshotOf } from "./state/snapshot.ts";
import { Tables } from "./state/tables.ts";
import { findStepResult, readStep } from "./step-results.ts";
import { readStream, streamNameOf, writeStream } from "./streaming.ts";
import { onDue, send } from "./waits.ts";
import { heldJob, stopKeepingApart } from "./workers/attempts.ts";
import { saltFrom } from "./workers/hand-over.ts";
import { freeKey } from "./workers/kept-keys.ts";
import { clearSession, endSession, follow, followCanWait, work } from "./workers/sessions.ts";
import { onWakeTimeout, wakeForJobs } from "./workers/waking.ts";

/** The type of `viewstampJobs`. */
export type JobsMachine = Machine<
  "viewstampJobs",
  object,
  JobsCommands & ControlCommands,
  JobsQueries & ControlQueries,
  JobsNotice
>;

const byQueue = { names: ({ queue }: { readonly queue: string }) => [queue] };
/** A full cluster must still run its jobs, or it would stay full. `drop` can free what these commands store. */
const evenAtQuota = { ...byQueue, grows: false };
const readingQueue: CommandDeclaration<{ readonly queue: string }> = {
  names: ({ queue }) => [{ name: queue, mode: "read" }],
  grows: false,
};
const filtered = { names: () => [] };
const named = { names: (queue: string) => [queue] };

function onQuotaTick(tables: Tables, tick: QuotaTick, ctx: StepContext, rules: JobsRules): void {
  if ("keepBytes" in tick) {
    if (rules.wakesWhenFreed) execute(tables, ctx, rules, () => drop(tables, tick.keepBytes));
    else drop(tables, tick.keepBytes);
  } else if ("shortage" in tick) {
    if (rules.heedsShortages)
      execute(tables, ctx, rules, (execution) => setShortage(execution, tick.shortage ?? undefined));
  } else if (rules.prepaysJobs)
    execute(tables, ctx, rules, (execution) => limitRunning(execution, tick.maxRunningBytes));
}

/** A replay cannot tell whether it has met this fault, because the snapshot that it began with shows no trace of it. */
const FAULT_OF_VERSION_3 =
  "If jobs had children in their parent's queue, the cause is probably a fault of viewstamp 0.5.0 instead";

function accountOf(rules: JobsRules): JobsAccount<Tables> {
  const droppableBytes = (tables: Tables): number => (rules.dropsData ? tables.droppableBytes : 0);
  return {
    bytes: (tables) => tables.bytes,
    count: (tables) => ({
      bytes: tables.bytes - droppableBytes(tables),
      outsideBytes: tables.ledger.outsideBytes - tables.ledger.droppableOutsideBytes + tables.heldResults.valueBytes,
    }),
    figures: (tables) => ({
      backlogBytes: tables.backlogBytes,
      droppableBytes: droppableBytes(tables),
      droppableOutsideBytes:
        tables.ledger.droppableOutsideBytes + tables.recentOutcomes.largeBytes - tables.heldResults.sharedBytes,
      idBytes: tables.ledger.idBytes,
      failedBytes: tables.ledger.failedBytes,
      rateBytes: tables.ledger.rateBytes,
      workerBytes: workerBytes(tables),
      followBytes: followBytes(tables),
      work: rules.heedsShortages ? workOf(tables) : undefined,
    }),
    backlogOf: ({ ledger }, queue) => ledger.wholeBacklogOf(queue),
    idBytesOf: ({ ledger }, queue) => ledger.of(queue).idBytes - ledger.of(queue).failedBytes,
    runsUndo: ({ sessions }, session) => (sessions.get(session)?.undoRuns ?? 0) > 0,
    queues: (tables, machine) =>
      Array.from(tables.queues, ([queue, one]) => ({
        machine,
        queue,
        bytes: one.bytes,
        ...(isHeldBack(tables, one) && { isHeldBack: true }),
      })),
    ...(rules.dropsData && { onTick: (tables, tick, ctx) => onQuotaTick(tables, tick as QuotaTick, ctx, rules) }),
  };
}

/**
 * Durable queues of jobs, and schedules. `viewstamp serve` runs this machine, and `connectJobs` is its client.
 *
 * @example
 * ```ts
 * await startReplica({ id, cluster, storage, machines: [locks, viewstampJobs] });
 * ```
 */
export const viewstampJobs: JobsMachine = builtIn(define(NEWEST_VERSION), 1) as unknown as JobsMachine;

/** Makes a command or query of the schema that it has in a version. */
type Handlers = { readonly [Name in CallName]: (schema: SchemaOf<Name>) => object };

function handlersOf(rules: JobsRules): Handlers {
  const executing = <Input, Output>(
    schema: Schema<Input>,
    run: (execution: Execution, input: Input, session: SessionId) => Output,
    declaration: CommandDeclaration<Input>,
  ): Command<Tables, Input, Output> =>
    command(
      schema,
      (tables: Tables, input, ctx) =>
        execute(tables, ctx, rules, (execution) => run(execution, input, ctx.session)) as never,
      declaration,
    );
  const adding: typeof executing = (...parts) => withHints(executing(...parts), { additions: jobsForNames });
  const retrying: typeof executing = (schema, run, declaration) =>
    rules.retriesAtQuota ? executing(schema, run, { ...declaration, grows: false }) : adding(schema, run, declaration);
  const holdingRoom = <Input, Output>(
    one: Command<Tables, Input, Output>,
    schema: Schema<Input>,
    roomFor: (tables: Tables, input: Input) => SetAside | undefined,
  ): object => {
    const setsAside = (tables: Tables, input: unknown): SetAside | undefined => {
      const parsed = parseInput(schema, input);
      return "issue" in parsed ? undefined : roomFor(tables, parsed.value as Input);
    };
    const overhead = (tables: Tables, input: unknown): number => setsAside(tables, input)?.bytes ?? 0;
    return rules.addsEndJobs ? withHints(one, { setsAside, overhead }) : one;
  };
  const pausing = (schema: Schema<string>, isPaused: boolean) =>
    executing(schema, (execution, queue) => setPaused(execution, queue, isPaused), { ...named, grows: false });
  const pausingGroup = (schema: Schema<GroupRef>, isPaused: boolean) =>
    executing(schema, (execution, ref) => setGroupPaused(execution, ref, isPaused), evenAtQuota);
  /** `changedNames` tells only of single jobs, so these queries run again after any change. */
  const reading = <Input, Output>(one: Query<Tables, Input, Output>): object =>
    rules.reportsChanges ? withReads(one, () => []) : one;
  return {
    add(schema) {
      const plain = withHints(executing(schema, add, byQueue), { additions: jobsWithIds });
      return rules.version === 1 ? plain : withOperations(plain, (tables) => operationsOf(tables, rules));
    },
    addMany: (schema) =>
      withHints(executing(schema, addMany, byQueue), {
        additions: jobsWithIds,
        overhead: (_, input) => batchMemory(input),
      }),
    send: (schema) => withHints(executing(schema, send, byQueue), { reserve: WORK_RESERVE }),
    retry: (schema) => holdingRoom(retrying(schema, retry, byQueue), schema, roomForRetry),
    cancel: (schema) => executing(schema, cancel, evenAtQuota),
    remove: (schema) => executing(schema, remove, evenAtQuota),
    reschedule: (schema) => executing(schema, reschedule, evenAtQuota),

    retryAll: (schema) => holdingRoom(retrying(schema, retryAll, byQueue), schema, roomForRetryAll),
    cancelAll: (schema) => executing(schema, cancelAll, evenAtQuota),
    prune: (schema) => executing(schema, prune, evenAtQuota),
    retryMatching: (schema) => holdingRoom(retrying(schema, retryMatching, byQueue), schema, roomForRetryAll),
    cancelMatching: (schema) => executing(schema, cancelMatching, evenAtQuota),
    pruneBatch: (schema) => executing(schema, pruneBatch, evenAtQuota),

    configure(schema) {
      const names = ({ queue, onEnd }: ConfigureInput): string[] => (onEnd ? [queue, onEnd] : [queue]);
      const one = withHints(executing(schema, configure, { names, grows: false }), { claim: queueClaim });
      return holdingRoom(one, schema, roomForConfigure);
    },
    pause: (schema) => withHints(pausing(schema, true), { claim: queueClaim }),
    resume: (schema) => pausing(schema, false),
    pauseGroup: (schema) => withHints(pausingGroup(schema, true), { claim: () => "worker" }),
    resumeGroup: (schema) => pausingGroup(schema, false),

    schedule: (schema) =>
      executing(schema, schedule, {
        names: ({ queue, replaces = queue }) => [queue, replaces],
        grows: ({ fits, queue, replaces }) => fits !== true || replaces !== queue,
      }),
    runSchedule: (schema) => adding(schema, runSchedule, byQueue),
    unschedule: (schema) => executing(schema, unschedule, evenAtQuota),

    work: (schema) =>
      withHints(
        executing(schema, (execution, input, session) => work(execution, session, input), evenAtQuota),
        { claim: workClaim },
      ),
    journal: (schema) =>
      withHints(
        executing(schema, writeJournal, {
          names: ({ queue, records: [first] }) => (first?.job === undefined ? [queue] : [queue, first.job.queue]),
          // The start of an undo has reserved the quota for its end, so the end does not count as growth.
          grows: ({ records }) => records.some(({ state }) => state !== "done"),
        }),
        { claim: journalClaim, additions: childJobs },
      ),
    stream: (schema) =>
      withHints(executing(schema, writeStream, { ...byQueue, grows: ({ size }) => size > 0 }), { claim: recordClaim }),
    step: (schema) =>
      withHints(
        executing(
          schema,
          (execution, input, session) => recordStep(execution, heldJob(execution.tables, session, input), input),
          byQueue,
        ),
        { claim: recordClaim },
      ),
    fire: (schema) => adding(schema, fire, byQueue),
    follow: (schema) =>
      withHints(
        executing(schema, (execution, input, session) => follow(execution, session, input), readingQueue),
        { claim: () => "follow", canWait: followCanWait },
      ),

    stage: (schema) => withHints(executing(schema, stage, byQueue), STAGE_HINTS),
    // `stage` has paid for all parts.
    stagePart: (schema) => executing(schema, stagePart, evenAtQuota),
    unstage: (schema) => executing(schema, unstage, evenAtQuota),
    releaseResult: (schema) =>
      executing(schema, ({ tables }, ref, session) => tables.heldResults.release(ref, session), readingQueue),
    part: (schema) => reading(query(schema, findPart, byQueue)),

    get: (schema) => reading(query(schema, findJob, byQueue)),
    list: (schema) => reading(query(schema, listJobs, byQueue)),
    counts: (schema) =>
      reading(query(schema, (tables: Tables, queue, ctx) => countsOf(tables, queue, wholeDateOf(ctx)), named)),
    queue: (schema) => reading(query(schema, findQueue, named)),
    queues: (schema) => reading(query(schema, listQueues, filtered)),
    workers: (schema) => reading(query(schema, listWorkers, byQueue)),
    pausedGroups: (schema) => reading(query(schema, listPausedGroups, byQueue)),
    schedules: (schema) => reading(query(schema, listSchedules, filtered)),
    getSchedule: (schema) => reading(query(schema, findSchedule, filtered)),
    stepResult: (schema) => reading(query(schema, findStepResult, byQueue)),
    readStep: (schema) => reading(query(schema, readStep, byQueue)),
    watch: (schema) => withReads(query(schema, watchJob, byQueue), ({ queue, id }) => [jobKey(queue, id)]),
    read: (schema) =>
      withReads(query(schema, readStream, byQueue), (ref) =>
        [ref, streamNameOf(ref)].map(({ queue, id }) => jobKey(queue, id)),
      ),
  };
}

function define(version: JobsVersion): AnyMachine {
  const rules = rulesOf(version);
  const handlers = handlersOf(rules);
  const callOf = <Name extends CallName>(name: Name): never => handlers[name](schemaOf(name, version)) as never;
  const machine = defineMachine({
    name: "viewstampJobs",
    version,
    ...(version > 1 && {
      previous: define((version - 1) as JobsVersion) as PreviousMachine<Tables>,
      migrate: (tables: Tables) => migrate(tables, rules),
    }),
    init: () => new Tables(rules),
    commands: callsOf("command", version, callOf),
    queries: callsOf("query", version, callOf),
    notices: (tables, session): JobsNotice[] => (tables.sessions.has(session) ? [{ type: "resync" }] : []),
    sessionEnded: (tables, session, ctx) =>
      execute(tables, ctx, rules, (execution) => endSession(execution, session, ctx.isLost)),
    calendar: true,
    calendarDeadline: deadlineOf,
    tick: (tables, ctx) => execute(tables, ctx, rules, tick),
    gauges: (tables, ctx) => gaugesOf(tables, ctx?.date),
    snapshot: withAccount((tables: Tables) => snapshotOf(tables, version), accountOf(rules)),
    restore: () => restoration(version),
    ...(rules.reportsChanges && { changedNames: (tables: Tables, after: number) => tables.changes.since(after) }),
    client: { errorOf, lowestVersion },
  });
  if (version === 3) return withOwnParts(machine, { knownFault: FAULT_OF_VERSION_3 });
  if (!rules.hasIdempotencyKeys) return machine;
  return withOwnParts(machine, { countDowntime: (tables, _, reading) => saltFrom(tables as Tables, reading) });
}

function deadlineOf({
  owesResync,
  hasDeferredWork,
  endedSessions,
  deadline = Infinity,
  recentOutcomes,
  heldResults,
}: Tables): number | undefined {
  const date =
    owesResync || hasDeferredWork || endedSessions.size > 0
      ? 0
      : Math.min(deadline, recentOutcomes.deadline, heldResults.deadline);
  return date === Infinity ? undefined : date;
}

/** Timers beyond one batch keep the deadline in the past, so the next tick follows at once. */
function tick(execution: Execution): void {
  const { tables, date, notify } = execution;
  if (tables.owesResync) for (const [session] of tables.sessions) notify(session, { type: "resync" });
  // The migration may have removed a queue's only woken worker, so we wake for every queue again.
  if (tables.owesResync && execution.wakeUps) for (const [name] of tables.queues) wakeForJobs(execution, name);
  tables.owesResync = false;
  tables.recentOutcomes.expire(date, MAX_BATCH);
  tables.heldResults.expire(date, MAX_BATCH);
  if (tables.endedSessions.size > 0) clearSession(execution, ...firstEntry(tables.endedSessions)!);
  continueDeferredWork(execution);
  const reminded = new Set<string>();
  for (let count = 0, groups = 0; count < MAX_BATCH; count++) {
    const row = tables.dueTimer(date);
    if (row === undefined) return;
    if ("jobId" in row) freeKey(execution, row);
    else if ("id" in row) {
      if (row.state === "delayed") onDue(execution, row);
      else if (row.holder !== undefined) stopKeepingApart(execution, row);
      else endRetention(execution, row);
      wakeForJobs(execution, row.queue);
    } else if ("ids" in row) {
      // That is a batch of its own.
      return expireIds(execution, row);
    } else if ("session" in row) onWakeTimeout(execution, row);
    else if ("reviews" in row) {
      updateGroup(execution, row.reviews);
      if (++groups === SETTLED_PER_ENTRY) return;
    } else if ("limits" in row) {
      onSettingsTimer(execution, row);
      // So is the settling of new limits.
      if (row.settlesFrom !== undefined) return;
    } else onSlotTimer(execution, row, reminded);
  }
}
