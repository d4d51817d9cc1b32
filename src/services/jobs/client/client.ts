/**
 * The client of `viewstamp/jobs`, built on the typed client of its machine.
 * @module
 */

import { accepted, asOneWrite, isAccepted } from "../../../kernel/client/accepting.ts";
import { typedClient } from "../../../kernel/client/connect.ts";
import type {
  CallOptions,
  ClientCore,
  LiveOptions,
  QueryOptions,
  SessionChange,
} from "../../../kernel/client/contract.ts";
import { expiredError } from "../../../kernel/client/errors.ts";
import { DEFAULT_GRACE_MS, sendLastWrites, writesLeftMs } from "../../../kernel/client/last-writes.ts";
import { LIVE_OPTION_NAMES } from "../../../kernel/client/live.ts";
import { type ClientTuning, numbersOf } from "../../../kernel/client/options.ts";
import { type OrderOf, unordered } from "../../../kernel/client/order.ts";
import { checkInput } from "../../../kernel/machine/checks/input.ts";
import { hasCode, ViewstampError } from "../../../kernel/protocol/errors.ts";
import {
  checkNumber,
  checkOption,
  checkSignal,
  checkWhole,
  MAX_TIMEOUT_MS,
} from "../../../kernel/protocol/option-checks.ts";
import { currentScopes } from "../../common/scopes.ts";
import { type CallName, JOB_CALLS } from "../machine/call-table.ts";
import type {
  Added,
  FinishedState,
  JobCounts,
  JobFilter,
  JobInfo,
  JobPage,
  JobRef,
  JobState,
  JobsNotice,
  ListOptions,
  QueueInfo,
  QueueLimits,
  ScheduleInfo,
  StreamEvent,
  WorkerInfo,
} from "../machine/calls.ts";
import type { StepResult } from "../machine/control-calls.ts";
import { QUEUE_LIMITS } from "../machine/controls.ts";
import {
  MAX_CONCURRENCY,
  MAX_HOST_LENGTH,
  MAX_ID_LENGTH,
  MAX_NAME_LENGTH,
  MAX_REPLY_BYTES,
  MAX_TIME_LIMIT_MS,
} from "../machine/limits.ts";
import { JOB_OPTIONS, SCHEDULE_FIELDS } from "../machine/options.ts";
import { JOBS_SIGNATURE } from "../machine/signature.ts";
import { addMany } from "./add-many.ts";
import { additionOf } from "./adding.ts";
import { checkArgument, checkFields, explained } from "./argument-checks.ts";
import type { Send } from "./bulk.ts";
import { CallQueue } from "./call-queue.ts";
import type { Committed, EndsHandler } from "./commit-types.ts";
import { type CommitFunction, type JobsConnection, wholeBytesOf } from "./connection.ts";
import { copyOf, isContainer } from "./contents.ts";
import { declarationOf, declareSchedule, type ScheduleEntry, setSchedules } from "./declaring.ts";
import { newDownloads } from "./downloads.ts";
import { eventsResponse } from "./event-source.ts";
import { HandlerScheduler } from "./handler-scheduler.ts";
import { runMethod } from "./managing.ts";
import { askWhole, fetchLarge } from "./parts.ts";
import { readStream } from "./reading.ts";
import { Results } from "./results.ts";
import type { JobSteps } from "./shutdown.ts";
import { isTry } from "./steps/delivery.ts";
import { checkErrorClasses } from "./steps/stored-errors.ts";
import { eventsOf, wholePage } from "./stream-events.ts";
import type { AddOptions, PauseOptions, QueueName, ResultOf, ScheduleOptions, UntypedQueues } from "./types.ts";
import { captureAny, isLarge, revive } from "./values.ts";
import { watchJob } from "./watching.ts";
import type { DurableJob, Job, JobWorker, WorkOptions } from "./work-types.ts";
import { Worker, type WorkerSetup } from "./worker.ts";

const CALL_OPTIONS = ["signal", "timeoutMs"];
const ADD_OPTIONS = [...JOB_OPTIONS, ...CALL_OPTIONS];
const SENDING_OPTIONS = { command: CALL_OPTIONS, query: ["consistency", ...CALL_OPTIONS] };
const LIMIT_NAMES = QUEUE_LIMITS.map(([name]) => name);
/** The assumed limit, until the first session reports the cluster's own. */
const DEFAULT_BATCH_BYTES = 128 * 1024;

/** The options that the core was given, and what only the entry point knows. */
export interface JobClientSetup extends ClientTuning {
  readonly host?: string | undefined;
  readonly keyPrefix?: string;
  readonly replaysSteps?: boolean;
  /** Replaces the core's `close`, if other clients share the core. */
  readonly close?: () => Promise<void>;
  readonly shutdown?: { stopJobs: () => JobSteps };
  /** Called for each new worker. The function that it returns is called when that worker begins to close. */
  readonly onWork?: ((queue: string, handler: unknown) => () => void) | undefined;
}

/** The jobs whose handlers take a concurrency slot in one of the client's workers. */
export let runningJobs: <Queues extends object, Returns extends object>(jobs: JobClient<Queues, Returns>) => Job[];

/** The `commit` that keeps its order with the calls of this client. */
export let commitOf: (jobs: JobClient) => JobsConnection["commit"];

/**
 * Adds, runs and manages jobs. `connectJobs` creates one. `Queues` maps each queue's name to the type of its data, and
 * `Returns` to what its handlers return.
 */
export class JobClient<Queues extends object = UntypedQueues, Returns extends object = Record<never, never>> {
  readonly #connection: JobsConnection;
  readonly #client: JobsConnection["client"];
  readonly #closed: AbortController = new AbortController();
  readonly #results: Results;
  readonly #workers: Map<number, Worker> = new Map();
  readonly #calls: CallQueue;
  readonly #onWork: JobClientSetup["onWork"];
  readonly #sharesCore: boolean;
  #workerCount = 0;
  #isClosing = false;

  static {
    commitOf = (jobs) => jobs.#connection.commit;
    runningJobs = (jobs) =>
      [...jobs.#workers.values()].flatMap(({ slotHolders }) => [...slotHolders].map(({ job }) => job));
  }

  /** For `connectJobs` and `open`. The core must not have opened a session yet. */
  constructor(core: ClientCore, commit: CommitFunction, setup: JobClientSetup = {}) {
    const client = typedClient(core, JOBS_SIGNATURE, setup.close) as JobsConnection["client"];
    const { timeoutMs, closeMs, maxOutstanding } = numbersOf(setup);
    this.#client = client;
    this.#onWork = setup.onWork;
    this.#sharesCore = setup.close !== undefined;
    if (setup.shutdown !== undefined) setup.shutdown.stopJobs = () => this.#stop();
    const send = (name: string, orderOf?: OrderOf) => (input: unknown, options?: CallOptions) =>
      core.execute(JOBS_SIGNATURE.name, name, input, options, orderOf) as Promise<never>;
    this.#connection = {
      core,
      client,
      unchecked: {
        add: send("add"),
        addMany: send("addMany"),
        // This call keeps all the jobs of a worker going, so an attempt waits for its writes before it reports its end.
        work: send("work", unordered),
        journal: send("journal"),
        stream: send("stream"),
        follow: send("follow", unordered),
        fire: send("fire", unordered),
      },
      timers: core.environment,
      scheduler: new HandlerScheduler(core.environment, () => core.session),
      host: (setup.host || "unknown").slice(0, MAX_HOST_LENGTH),
      keyPrefix: setup.keyPrefix ?? "",
      replaysSteps: setup.replaysSteps ?? false,
      timeoutMs,
      closeMs,
      closed: this.#closed.signal,

      commit: (request, options, attempt) => commit(core, request, options, attempt, this.#calls),
      download: newDownloads(() => this.#connection),
      flushAdds: () => this.#calls.flush(),
      batchBytes: DEFAULT_BATCH_BYTES,
    };
    // The other half is for the workers, and for the clients that share the core.
    this.#calls = new CallQueue(this.#connection, Math.ceil(maxOutstanding / 2), (queue) => {
      for (const worker of this.#workers.values()) if (worker.queue === queue && worker.expectJob()) return;
    });
    this.#results = new Results(this.#connection, this.#calls);
    core.holds?.addSource(() => [...this.#workers.values()].some(({ slotHolders }) => slotHolders.size > 0));
    client.onNotice((notice) => this.#onNotice(notice));
    client.onSession((change) => this.#onSession(change));
  }

  /**
   * Adds a job. Once this resolves, the job is never lost: it ends as done, failed or cancelled.
   *
   * You can make many calls without awaiting each. The client buffers up to 100,000 calls or 64 MiB, and rejects
   * further calls with `Overloaded`.
   * @example
   * ```ts
   * await app.jobs.add("mail", { to: "ada" }, { id: "welcome/ada", delayMs: 60_000, attempts: 5 });
   * ```
   * @throws {ViewstampError} `InvalidInput`, `QuotaExceeded`; after `Timeout` or `SessionExpired` the job may have been
   * added
   */
  async add<Queue extends QueueName<Queues>>(
    queue: Queue,
    data: Queues[Queue],
    options: AddOptions = {},
  ): Promise<Added> {
    checkFields(options, ADD_OPTIONS, "add");
    const { signal, timeoutMs } = options;
    const addition = additionOf(data, options, wholeBytesOf(this.#connection));
    try {
      checkInput(JOBS_SIGNATURE, "command", "add", { queue, ...addition.job });
    } catch (error) {
      throw explained(error, "add", [queue, options]);
    }
    return this.#calls.add(queue, addition, { signal, timeoutMs } as CallOptions);
  }

  /**
   * Adds any number of jobs in order, and returns for each what `add` would return. If one job is invalid, none is
   * added. A long list is sent in parts, each with its own `timeoutMs`. If a part fails, the earlier parts stay added,
   * and the error's `data.added` lists their jobs.
   * @example
   * ```ts
   * await app.jobs.addMany("mail", [{ data: "ada" }, { data: "grace", delayMs: 60_000 }]);
   * ```
   * @throws {ViewstampError} what `add` throws
   */
  async addMany<Queue extends QueueName<Queues>>(
    queue: Queue,
    jobs: readonly ({ readonly data: Queues[Queue] } & Omit<AddOptions, keyof CallOptions>)[],
    options: CallOptions = {},
  ): Promise<Added[]> {
    checkFields(options, CALL_OPTIONS, "addMany");
    return addMany(this.#connection, this.#calls, queue, jobs, { ...options });
  }

  /**
   * Sends a message to a job, which keeps it for `waitFor`. Returns false if the job has finished, or has had a message
   * of this name, so the call is safe to repeat.
   * @example
   * ```ts
   * await app.jobs.send("orders", "order/42", "approved", { by: "ada" });
   * ```
   * @throws {ViewstampError} `JobNotFound`, `InvalidInput`, `QuotaExceeded`
   */
  async send(
    queue: QueueName<Queues>,
    id: string,
    name: string,
    value?: unknown,
    options?: CallOptions,
  ): Promise<boolean> {
    const { bytes, ...message } = captureAny(value, "the message", wholeBytesOf(this.#connection));
    const own = copyOf(options);
    const input = { queue, id, name, ...message };
    if (isLarge(message.value)) checkInput(JOBS_SIGNATURE, "command", "send", input);
    const send = (): Promise<boolean> =>
      isLarge(message.value)
        ? this.#calls.upload(own, { queue, bytes, use: "work" }, async (upload) =>
            this.#client.send(await upload.stage(queue, input, "value"), upload.options),
          )
        : this.#calls.call(own, (left) => this.#client.send(input, left), bytes, queue);
    const sender = currentScopes().findLast(isTry)?.attempt;
    try {
      return await send();
    } catch (error) {
      // The receiver may be a child of the sender that still waits for free quota, so we add it now and send again.
      if (hasCode(error, "JobNotFound") && (await sender?.addChildNow({ queue, id }))) return send();
      throw error;
    }
  }

  /**
   * Changes a queue's limits and retry policy for the whole cluster, and returns them all. A field that you leave out
   * stays as it is, and `null` removes it.
   * @example
   * ```ts
   * await app.jobs.configure("mail", { concurrency: 20, rate: { limit: 100, perMs: 1000 } });
   * ```
   */
  async configure(queue: QueueName<Queues>, limits: QueueLimits, options?: CallOptions): Promise<QueueLimits> {
    checkFields(limits, LIMIT_NAMES, "configure");
    return this.#run("configure", queue, copyOf(limits), options);
  }

  /**
   * Starts no further attempts in a queue, or in one `group` of it, until `resume`. Returns false if it was paused
   * already.
   * @example
   * ```ts
   * await app.jobs.pause("mail");
   * ```
   */
  pause(queue: QueueName<Queues>, options: PauseOptions = {}): Promise<boolean> {
    return this.#run("pause", queue, options);
  }

  /**
   * Ends a pause. Returns false if the queue or the `group` was not paused. Resuming a queue does not resume its paused
   * groups.
   * @example
   * ```ts
   * await app.jobs.resume("mail");
   * ```
   */
  resume(queue: QueueName<Queues>, options: PauseOptions = {}): Promise<boolean> {
    return this.#run("resume", queue, options);
  }

  /** The names of a queue's paused groups. */
  pausedGroups(queue: QueueName<Queues>, options?: Omit<QueryOptions, "subject">): Promise<string[]> {
    return this.#run("pausedGroups", queue, options);
  }

  /**
   * The workers of a queue, each with its `host` and its number of `running` jobs.
   * @example
   * ```ts
   * for (const { host, running } of await app.jobs.workers("mail")) console.log(host, running);
   * ```
   */
  workers(queue: QueueName<Queues>, options?: Omit<QueryOptions, "subject">): Promise<WorkerInfo[]> {
    return this.#run("workers", queue, options);
  }

  /**
   * Starts a worker, which runs `handler` for the jobs of a queue and fires the queue's schedules. It continues after
   * an outage. A handler may run more than once for a job.
   * @example
   * ```ts
   * app.jobs.work("ping", async ({ data, signal }) => (await fetch(`${data}`, { signal })).status, { concurrency: 8 });
   * ```
   * @throws {ViewstampError} `InvalidOptions`, `Closed`
   */
  work<Queue extends QueueName<Queues>>(
    queue: Queue,
    handler: (
      job: DurableJob<Queues[Queue], Queues, Returns, ResultOf<Returns, Queue>>,
    ) => ResultOf<Returns, Queue> | PromiseLike<ResultOf<Returns, Queue> | (Committed & EndsHandler<true>)>,
    options: WorkOptions<Queues[Queue], ResultOf<Returns, Queue>> = {},
  ): JobWorker {
    checkQueue(queue);
    checkArgument(typeof handler === "function", "handler", "a function", handler, "work");
    checkFields(options, ["concurrency", "timeLimitMs", "onError", "onDone", "errors"], "work");
    const { concurrency = 1, timeLimitMs, onError, onDone, errors = [] } = options;
    checkErrorClasses(errors);
    if (timeLimitMs !== undefined) checkNumber("timeLimitMs", timeLimitMs, 1, MAX_TIME_LIMIT_MS);
    checkWhole("concurrency", concurrency, 1, MAX_CONCURRENCY);
    checkOption(onError === undefined || typeof onError === "function", "onError", "a function", onError);
    checkOption(onDone === undefined || typeof onDone === "function", "onDone", "a function", onDone);
    if (this.#isClosing) throw closedError("client");
    const number = ++this.#workerCount;
    const setup = {
      queue,
      number,
      handler,
      concurrency,
      timeLimitMs,
      onError,
      onDone,
      errors,
    } as unknown as WorkerSetup;
    const worker = new Worker(this.#connection, setup);
    this.#workers.set(number, worker);
    void worker.ended.then(() => worker.keptKeys.freed).then(() => this.#workers.delete(number));
    const onClose = this.#onWork?.(queue, handler);
    const close = async (options?: unknown): Promise<void> => {
      onClose?.();
      await worker.drain(graceOf(options) ?? Infinity);
      await worker.stop(closedError("worker"));
    };
    return { close, [Symbol.asyncDispose]: close };
  }

  /**
   * Waits for a job's outcome, and resolves to what its handler returned. Without a `timeoutMs` or a `signal`, it waits
   * as long as the job takes, also through outages.
   *
   * If the handler's result cannot be stored, a job without steps is done, and this call rejects with `InvalidInput`. A
   * job with steps fails instead, and nothing is undone. Fix the handler, and `retry` continues after the stored steps.
   * @example
   * ```ts
   * const { id } = await app.jobs.add("ping", "https://example.com");
   * const status = await app.jobs.result("ping", id, { timeoutMs: 30_000 });
   * ```
   * @throws {ViewstampError} `JobFailed` after the last attempt, `JobCancelled`, `JobNotFound`, `JobDataDropped`,
   * `Timeout`
   */
  async result<Queue extends QueueName<Queues>>(
    queue: Queue,
    id: string,
    options: CallOptions = {},
  ): Promise<ResultOf<Returns, Queue>> {
    checkQueue(queue);
    // Ids are sent in batches, and an invalid one would fail the others.
    const isId = typeof id === "string" && id.length > 0 && id.length <= MAX_ID_LENGTH;
    checkArgument(isId, "id", `a string of 1 to ${MAX_ID_LENGTH} characters`, id, "result");
    checkFields(options, CALL_OPTIONS, "result");
    checkSignal(options.signal);
    if ((options.timeoutMs ?? Infinity) !== Infinity) checkNumber("timeoutMs", options.timeoutMs, 1, MAX_TIMEOUT_MS);
    return this.#results.wait({ queue, id }, options) as Promise<ResultOf<Returns, Queue>>;
  }

  /**
   * Creates a schedule, or changes the schedule of this name, which may move it to another queue. Every instance may
   * call this at every start. Each slot adds one job with the id `NAME@SLOT`, provided that the queue has a worker.
   * Without a `timeoutMs` or a `signal`, the call waits through an outage. It resolves to the date of the next slot.
   *
   * A slot that is already due survives a change of the timing. For example, moving a daily job from 09:00 to 08:00
   * during downtime loses no day.
   *
   * If the nodes' clocks were ahead and you set them back, a schedule still waits for its next slot. To restart it from
   * the present, delete it and create it again. A slot that has already fired then runs again, unless the queue still
   * keeps its job.
   * @example
   * ```ts
   * await app.jobs.schedule("digest", { queue: "mail", cron: "0 9 * * *", timeZone: "Europe/Paris" });
   * ```
   * @throws {ViewstampError} `InvalidOptions`, `InvalidInput`, `Forbidden`, `QuotaExceeded`
   */
  async schedule(
    name: string,
    schedule: ScheduleOptions<Queues>,
    options: CallOptions = {},
  ): Promise<{ readonly nextAt: number }> {
    checkFields(schedule, SCHEDULE_FIELDS, "schedule");
    checkFields(options, CALL_OPTIONS, "the third argument of schedule");
    const declaration = declarationOf(name, schedule, "schedule");
    return asOneWrite(this.#connection.core.writes, options, async (own) => ({
      nextAt: await declareSchedule(this.#connection, this.#calls, declaration, own),
    }));
  }

  /**
   * Creates or updates a queue's schedules by name, and deletes the other schedules that `setSchedules` has made in
   * that queue. Returns the names of the deleted schedules. If an entry is invalid, or another queue has its name,
   * nothing changes. The call waits through an outage, as `schedule` does.
   *
   * Each entry has the fields of the second argument of `schedule`, without `queue`.
   *
   * During a rolling deploy, an old instance that restarts declares its old schedules again. The next start of a new
   * instance restores the new ones.
   *
   * A renamed schedule counts as new, so it does not catch up on the slots that it missed under its old name. Still,
   * rename a schedule when you move it to another queue. Otherwise the old code's call rejects after a rollback.
   *
   * The call is not atomic, so repeat it after a failure. It adds the new names, updates the others, and deletes last.
   * It rejects partway if a name is taken meanwhile, or belongs to a queue that your credential may not read. A
   * client's calls for one queue take effect in their order. If calls of several clients overlap, the queue has exactly
   * the list of one of them once all have succeeded.
   * @example
   * ```ts
   * await app.jobs.setSchedules("digest", { weekly: { cron: "0 8 * * MON", timeZone: "UTC" } });
   * ```
   * @throws {ViewstampError} what `schedule` throws
   */
  async setSchedules<Queue extends QueueName<Queues>>(
    queue: Queue,
    schedules: Readonly<Record<string, ScheduleEntry<Queues[Queue]>>>,
    options: CallOptions = {},
  ): Promise<string[]> {
    checkQueue(queue);
    checkFields(options, CALL_OPTIONS, "the third argument of setSchedules");
    const list = (limited: CallOptions): Promise<ScheduleInfo[]> => this.schedules(limited);
    return asOneWrite(this.#connection.core.writes, options, (own) =>
      setSchedules(this.#connection, this.#calls, list, { queue, schedules }, own),
    );
  }

  /**
   * Adds a job of a schedule now, and leaves its slots as they are. Returns `undefined` if there is no such schedule.
   */
  runSchedule(name: string, options?: CallOptions): Promise<Added | undefined> {
    return this.#run("runSchedule", name, options);
  }

  /**
   * Deletes a schedule, and returns whether there was one. The jobs that it has added stay.
   * @example
   * ```ts
   * await app.jobs.unschedule("digest");
   * ```
   */
  unschedule(name: string, options?: CallOptions): Promise<boolean> {
    return this.#run("unschedule", name, options);
  }

  /** The schedules of the queues that the caller may read. */
  async schedules(options?: Omit<QueryOptions, "subject">): Promise<ScheduleInfo[]> {
    return (await this.#run<ScheduleInfo[]>("schedules", options)).map(revived);
  }

  /** The queues that the caller may read. A queue exists while it has a job, a worker or a schedule. */
  queues(options?: Omit<QueryOptions, "subject">): Promise<QueueInfo[]> {
    return this.#run("queues", options);
  }

  /**
   * A job, or `undefined` if it was never added or is no longer retained.
   * @example
   * ```ts
   * const job = await app.jobs.get("mail", "welcome/ada");
   * console.log(job?.state, job?.error);
   * ```
   */
  get<Queue extends QueueName<Queues>>(
    queue: Queue,
    id: string,
    options?: Omit<QueryOptions, "subject">,
  ): Promise<JobInfo<Queues[Queue], ResultOf<Returns, Queue>> | undefined> {
    return this.#run<JobInfo | undefined>("get", queue, id, options).then((job) => job && revived(job)) as never;
  }

  /**
   * Reads the result of a step or child, or a message that `waitFor` has received. It resolves to `undefined` until
   * that call has succeeded. A done job may drop its results of more than 512 bytes.
   * @example
   * ```ts
   * const draft = await app.jobs.stepResult("mail", "welcome/ada", "draft");
   * ```
   * @throws {ViewstampError} `JobNotFound`, `JobDataDropped`
   */
  async stepResult<Value = unknown>(
    queue: QueueName<Queues>,
    id: string,
    name: string,
    options?: Omit<QueryOptions, "subject">,
  ): Promise<Value | undefined> {
    const result = await this.#run<StepResult | undefined>("stepResult", queue, id, name, options);
    for (const { values, buffers } of result?.stream?.batches ?? []) revive(values, buffers);
    return revive(result?.value as Value | undefined, result?.buffers);
  }

  /**
   * Yields a job at once and after its changes, also through a failover. The last value is the finished job, with its
   * result. A short-lived state may be skipped, and `heldBy`, `heldByAncestor` and large `data` are left out.
   *
   * If retention has just deleted the job, `watch` yields its outcome without its `data`. If the result is dropped or
   * removed before it has arrived, the job has `isDropped`.
   * @example
   * ```ts
   * for await (const { state, progress } of app.jobs.watch("mail", "welcome/ada")) console.log(state, progress);
   * ```
   * @throws {ViewstampError} `JobNotFound`
   */
  watch<Queue extends QueueName<Queues>>(
    queue: Queue,
    id: string,
    options: LiveOptions = {},
  ): AsyncGenerator<JobInfo<Queues[Queue], ResultOf<Returns, Queue>>, void, undefined> {
    checkFields(options, LIVE_OPTION_NAMES, "watch");
    checkInput(JOBS_SIGNATURE, "query", "watch", { queue, id });
    this.#calls.flush();
    return watchJob(this.#connection.core, { queue, id }, options, revived) as never;
  }

  /**
   * Yields what a job streams with `job.stream`, from its start or `after` the position of an event, and ends with the
   * job. A reader that applies every event ends with exactly the values of the recorded stream steps.
   * @example
   * ```ts
   * const tokens: unknown[] = [];
   * for await (const { keep, values } of app.jobs.read("mail", "welcome/ada")) {
   *   tokens.length = keep;
   *   for (const value of values) tokens.push(value);
   * }
   * ```
   * @throws {ViewstampError} `JobNotFound`, `JobDataDropped`, or `Closed` if the client closes before the job's end
   */
  read<Value = unknown>(
    queue: QueueName<Queues>,
    id: string,
    options: LiveOptions & {
      /** The `position` of the last event that the reader has applied. Default: the stream's start. */
      readonly after?: string | undefined;
    } = {},
  ): AsyncGenerator<StreamEvent<Value>, void, undefined> {
    checkFields(options, ["after", ...LIVE_OPTION_NAMES], "read");
    const { after, ...live } = options;
    checkInput(JOBS_SIGNATURE, "query", "read", { queue, id, after });
    this.#calls.flush();
    return readStream(this.#connection.core, { queue, id, after }, live, (events) => events, {
      atClose: "rejects",
    }) as never;
  }

  /**
   * Answers a request with the events of `read`, as server-sent events. An `EventSource` resumes where it was cut off,
   * and stops after the job's end. A job that is not found gives status 404, and one without its stream 409.
   * @example
   * ```ts
   * const respond = (request: Request) => app.jobs.events("mail", "welcome/ada", request);
   * ```
   */
  async events(queue: QueueName<Queues>, id: string, request: Request): Promise<Response> {
    const isRequest = typeof request?.headers?.get === "function" && request.signal !== undefined;
    checkArgument(isRequest, "request", "a web Request", request, "events");
    const send = this.#senderOf({});
    const poll = (after: string | undefined): Promise<StreamEvent[]> =>
      wholePage(
        () => send("read", { queue, id, after }),
        (parts) => fetchLarge(send, queue, parts),
      ).then(eventsOf);
    const follow = (after: string | undefined, signal: AbortSignal): AsyncIterable<StreamEvent> =>
      readStream(this.#connection.core, { queue, id, after }, { signal }, (events) => events);
    return eventsResponse(request, { poll, follow }, this.#connection.timers);
  }

  /**
   * A page of a queue's jobs. A job that changes its state between two pages may be in both or in neither.
   * @example
   * ```ts
   * const { jobs, next } = await app.jobs.list("mail", { state: "failed", tags: ["user:ada"], limit: 20 });
   * ```
   */
  async list<Queue extends QueueName<Queues>>(
    queue: Queue,
    options: ListOptions & Omit<QueryOptions, "subject"> = {},
  ): Promise<JobPage<Queues[Queue], ResultOf<Returns, Queue>>> {
    const page = await this.#run<JobPage>("list", queue, copyOf(options));
    return { ...page, jobs: page.jobs.map(revived) } as never;
  }

  /**
   * The number of a queue's jobs in each state. A schedule's slot that is due counts as `waiting`, so a script can work
   * until `waiting` and `running` are both 0.
   * @example
   * ```ts
   * const { waiting, failed } = await app.jobs.counts("mail");
   * ```
   */
  counts(queue: QueueName<Queues>, options?: Omit<QueryOptions, "subject">): Promise<JobCounts> {
    return this.#run("counts", queue, options);
  }

  /**
   * Gives a failed or cancelled job a new set of attempts. The job continues after its stored steps, and goes behind
   * the other jobs of its key. Returns false for any other job, and for a cancelled job whose handler is still running.
   *
   * If the job or its children have undos left, only those run, and the job ends as failed or cancelled again. If the
   * job was undone, it starts from the beginning with a new `idempotencyKey`, and its new children take over the ids
   * and keys of the finished ones. If the job was undone and has an unfinished child, the call returns false: cancel
   * that child or wait for it.
   * @example
   * ```ts
   * await app.jobs.retry("mail", "welcome/ada");
   * ```
   * @throws {ViewstampError} `JobDataDropped` if the cluster has dropped the job's data to free memory
   */
  async retry(
    queue: QueueName<Queues>,
    id: string,
    options?: CallOptions & {
      /** Also runs again the steps whose errors the handler has caught. Default `false`. */
      readonly failedSteps?: boolean | undefined;
    },
  ): Promise<boolean> {
    checkSwitch(options, "failedSteps");
    return this.#run("retry", queue, id, options);
  }

  /**
   * Cancels an unfinished job, and aborts the signal of its handler if that is running. Returns false for a finished
   * job, and for one that is being undone.
   * @example
   * ```ts
   * await app.jobs.cancel("mail", "welcome/ada");
   * ```
   */
  async cancel(
    queue: QueueName<Queues>,
    id: string,
    options?: CallOptions & {
      /**
       * With `false`, any unfinished job ends at once, and no further undo runs. Its children still undo their own
       * steps. Default `true`.
       */
      readonly undo?: boolean | undefined;
    },
  ): Promise<boolean> {
    checkSwitch(options, "undo");
    return this.#run("cancel", queue, id, options);
  }

  /**
   * Moves the next run of a job, or the next try of its steps, to a date or to `delayMs` from now. It does not move
   * sleeps and other waits. Returns false if there is nothing to move, as for a job that is missing, running or
   * finished.
   * @example
   * ```ts
   * await app.jobs.reschedule("mail", "welcome/ada", { delayMs: 3_600_000 });
   * ```
   * @throws {ViewstampError} `InvalidInput` unless exactly one of `at` and `delayMs` is given
   */
  reschedule(
    queue: QueueName<Queues>,
    id: string,
    options: Pick<AddOptions, "at" | "delayMs" | keyof CallOptions>,
  ): Promise<boolean> {
    return this.#run("reschedule", queue, id, options);
  }

  /**
   * Deletes a finished job, so that its id can be added again. Returns false for an unfinished job, which keeps
   * running.
   */
  remove(queue: QueueName<Queues>, id: string, options?: CallOptions): Promise<boolean> {
    return this.#run("remove", queue, id, options);
  }

  /**
   * Deletes the finished jobs of one state, and returns how many. It skips jobs that reach the state during the call.
   * It works even when the cluster is at its quota, and frees memory there.
   */
  prune(queue: QueueName<Queues>, state: FinishedState, options?: CallOptions): Promise<number> {
    return this.#changeAll("prune", queue, state, options);
  }

  /**
   * Retries the failed jobs, or the cancelled jobs, and returns how many. With a `group` or a `key`, it retries only
   * those jobs. It skips jobs that reach the state during the call.
   *
   * It also skips the following sagas, and warns how many jobs remain. Check these sagas, and `retry` them one by one:
   *
   * - an undone job with a step that is in doubt, or that has finished and has no `undo`, and the ancestors of that
   *   job. If a step is safe to repeat, give it `undo: () => {}`, so that its job is not skipped;
   * - an undone job that you have already retried to finish its undos;
   * - the child of a saga. Retry its parent instead.
   *
   * A job whose data was dropped cannot be retried, and is skipped too.
   */
  retryAll(
    queue: QueueName<Queues>,
    state: "failed" | "cancelled",
    options: JobFilter & CallOptions = {},
  ): Promise<number> {
    return this.#changeAll("retryAll", queue, state, options);
  }

  /**
   * Cancels the jobs of one state, or only those of a `group` or a `key`, and returns how many. It skips jobs that
   * reach the state during the call, such as a job that one of these cancels has unblocked.
   */
  cancelAll(
    queue: QueueName<Queues>,
    state: Exclude<JobState, FinishedState>,
    options: JobFilter & CallOptions = {},
  ): Promise<number> {
    return this.#changeAll("cancelAll", queue, state, options);
  }

  /**
   * Aborts the running handlers and hands their jobs back, which uses no attempt. Then it sends the writes in progress,
   * ends the session and disconnects.
   */
  close(): Promise<void>;
  /** The same, with a grace period. */
  close(options: {
    /** The client first takes no more jobs, and gives the running handlers this long to finish. Default 0. */
    readonly graceMs?: number | undefined;
  }): Promise<void>;
  async close(options?: { readonly graceMs?: number | undefined }): Promise<void> {
    const { core, timers } = this.#connection;
    const [graceMs, began] = [graceOf(options), timers.now()];
    const { finish, handBack, close } = this.#stop();
    if (graceMs) await finish(graceMs);
    if (core.writes?.areOpen === true) {
      this.#calls.refuseNew(closedError("client"));
      await handBack();
      await sendLastWrites(core, writesLeftMs(graceMs ?? DEFAULT_GRACE_MS, timers.now() - began));
    }
    return close();
  }

  #stop(): JobSteps {
    const workers = [...this.#workers.values()];
    this.#isClosing = true;
    const reason = closedError("client");
    const handBack = (): Promise<unknown> => Promise.all(workers.splice(0).map((worker) => worker.stop(reason)));
    const keysFreed = (): Promise<unknown> | undefined => {
      const freed = [...this.#workers.values()].flatMap(({ keptKeys }) => keptKeys.freed ?? []);
      return freed.length > 0 ? Promise.all(freed) : undefined;
    };
    return {
      finish: (graceMs) => Promise.all(workers.map((worker) => worker.drain(graceMs))),
      isBusy: () => workers.some(({ slotHolders }) => slotHolders.size > 0),
      handBack,
      flush: () => this.#calls.flush(),
      close: async () => {
        this.#calls.flush();
        this.#closed.abort(reason);
        this.#calls.rejectWaiting(reason);
        this.#results.rejectAll(reason);
        if (workers.length > 0) await handBack();
        const freed = keysFreed();
        if (freed === undefined || this.#sharesCore) return this.#client.close();
        this.#connection.core.linger?.();
        void freed.then(() => this.#client.close());
      },
      keysFreed,
    };
  }

  /** The same as `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Runs a method of the table of calls. Its options follow its other arguments. */
  async #run<Result>(name: CallName, ...given: unknown[]): Promise<Result> {
    const { kind, options = [] } = JOB_CALLS[name];
    if (given.at(-1) !== undefined) checkFields(given.at(-1), [...options, ...SENDING_OPTIONS[kind]], name);
    const run = (mark?: CallOptions): Promise<Result> =>
      runMethod(name, given, (sending) => this.#senderOf(isAccepted(mark) ? accepted(sending) : sending));
    return kind === "query" ? run() : asOneWrite(this.#connection.core.writes, undefined, run);
  }

  #senderOf(options: QueryOptions): Send {
    const sendOne: Send = (call, input) => {
      const send = (left: QueryOptions): Promise<unknown> => this.#client[call as "counts"](input as string, left);
      // A local read must work without a primary, when the other calls wait.
      return options.consistency === "local" ? send(options) : this.#calls.ask(options, send, Object(input).queue);
    };
    return (call, input) =>
      call === "get" || call === "readStep" ? askWhole(sendOne, call, input as JobRef) : sendOne(call, input);
  }

  async #changeAll(
    command: "retryAll" | "cancelAll" | "prune",
    queue: string,
    state: JobState,
    options: (JobFilter & CallOptions) | undefined,
  ): Promise<number> {
    checkInput(JOBS_SIGNATURE, "command", command, { queue, state });
    return this.#run(command, queue, state, options);
  }

  #onNotice(notice: JobsNotice): void {
    if (notice.type === "wake") this.#workers.get(notice.worker)?.wake();
    else if (notice.type === "finished") this.#results.finished(notice, notice.outcome);
    else {
      for (const worker of this.#workers.values()) worker.wake();
      this.#results.followAllAgain();
    }
  }

  #onSession(change: SessionChange): void {
    if (change.type === "opened") {
      this.#connection.batchBytes = Math.min(MAX_REPLY_BYTES, Math.floor(change.session.maxBodyBytes / 2));
      return;
    }
    this.#calls.sessionLost(expiredError(change.id, change.reason, false, this.#connection.core));
    const message = `the worker's session was lost (${change.reason}), so another worker may run the job`;
    const reason = new ViewstampError("SessionExpired", message);
    for (const worker of this.#workers.values()) worker.sessionLost(reason);
    this.#results.followAllAgain();
  }
}

function checkSwitch(options: object | undefined, name: string): void {
  const value: unknown = Object(options)[name];
  checkOption(value === undefined || typeof value === "boolean", name, "true or false", value);
}

function closedError(what: string): ViewstampError {
  return new ViewstampError("Closed", `the ${what} was closed`);
}

/** `close` is also used as a listener, so it ignores a signal's name, an event or an error. */
function graceOf(options: unknown): number | undefined {
  if (isContainer(options) && !(Symbol.iterator in options)) checkFields(options, ["graceMs"], "close");
  const { graceMs } = Object(options) as { readonly graceMs?: number };
  if (graceMs !== undefined && graceMs !== Infinity) checkNumber("graceMs", graceMs, 0, MAX_TIMEOUT_MS);
  return graceMs;
}

function revived<Info extends JobInfo | ScheduleInfo>(marked: Info): Info {
  const { buffers, resultBuffers, ...info } = marked as JobInfo;
  revive(info.data, buffers);
  revive(info.result, resultBuffers);
  return info as Info;
}

function checkQueue(queue: unknown): void {
  const isName = typeof queue === "string" && queue !== "" && queue.length <= MAX_NAME_LENGTH && !queue.includes("\0");
  checkOption(isName, "queue", `a string of 1 to ${MAX_NAME_LENGTH} characters without NUL`, queue);
}
