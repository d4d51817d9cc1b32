/**
 * The client of `viewstamp/jobs`, built on the typed client of its machine.
 * @module
 */
import { sleep } from "../../client/aborts.ts";
import type { CallOptions, QueryOptions, SessionChange } from "../../client/contract.ts";
import { encodedLength } from "../../machine/encoded-length.ts";
import { MachineError, ViewstampError } from "../../protocol/errors.ts";
import {
  checkNumber,
  checkOption,
  checkSignal,
  checkWhole,
  MAX_TIMEOUT_MS,
  refuseUnknown,
} from "../../protocol/option-checks.ts";
import type {
  Added,
  FinishedState,
  JobCounts,
  JobInfo,
  JobPage,
  JobsNotice,
  ListOptions,
  NamePage,
  NamePageInput,
  QueueInfo,
  ScheduleInfo,
  ScheduleSpec,
} from "../machine/calls.ts";
import { MAX_BATCH, MAX_CONCURRENCY, MAX_ID_LENGTH, MAX_NAME_LENGTH, MAX_REPLY_BYTES } from "../machine/limits.ts";
import { isTransient, type JobsConnection, RETRY_MS } from "./connection.ts";
import { Results } from "./results.ts";
import { firstSlot } from "./slots.ts";
import type {
  AddOptions,
  Job,
  JobHandler,
  JobWorker,
  QueueName,
  ResultOf,
  ScheduleOptions,
  UntypedQueues,
  WorkOptions,
} from "./types.ts";
import { Worker, type WorkerSetup } from "./worker.ts";

const CALL_OPTIONS = ["signal", "timeoutMs"];
const RUN_OPTIONS = ["key", "attempts", "backoffMs"];
const ADD_OPTIONS = ["id", "delayMs", "at", ...RUN_OPTIONS, ...CALL_OPTIONS];
const SCHEDULE_OPTIONS = ["queue", "data", "cron", "timeZone", "everyMs", "missed", ...RUN_OPTIONS];
/** The assumed limit, until the first session reports the cluster's own. */
const DEFAULT_BATCH_BYTES = 128 * 1024;
/** How often `schedule` starts over because another client changed the schedule between its read and its write. */
const MAX_SCHEDULE_CONFLICTS = 5;

/** The jobs whose handlers are running, for `openTest`. */
export let runningJobs: (jobs: JobClient) => Job[];

/**
 * Adds, runs and manages jobs. `connectJobs` creates one. `Queues` maps each queue's name to the type of its data, and
 * `Returns` to what its handlers return.
 */
export class JobClient<Queues extends object = UntypedQueues, Returns extends object = Record<never, never>> {
  static {
    runningJobs = (jobs) => [...jobs.#workers.values()].flatMap(({ running }) => [...running]);
  }

  readonly #connection: JobsConnection;
  readonly #client: JobsConnection["client"];
  readonly #closed: AbortController = new AbortController();
  readonly #results: Results;
  readonly #workers: Map<number, Worker> = new Map();
  #workerCount = 0;

  /** For `connectJobs`. The client must not have opened a session yet. */
  constructor(client: JobsConnection["client"], timers: JobsConnection["timers"]) {
    this.#client = client;
    this.#connection = { client, timers, closed: this.#closed.signal, batchBytes: DEFAULT_BATCH_BYTES };
    this.#results = new Results(this.#connection);
    client.onNotice((notice) => this.#onNotice(notice));
    client.onSession((change) => this.#onSession(change));
  }

  /**
   * Adds a job. Once this resolves the job is never lost: it ends as done, failed or cancelled.
   * @throws {ViewstampError} `InvalidInput`, `QuotaExceeded`; after `Timeout` or `SessionExpired` the job may have been added
   */
  async add<Queue extends QueueName<Queues>>(
    queue: Queue,
    data: Queues[Queue],
    options: AddOptions = {},
  ): Promise<Added> {
    refuseUnknown(options, ADD_OPTIONS, "add");
    const { signal, timeoutMs, ...job } = options;
    if (job.at instanceof Date) job.at = job.at.getTime();
    return this.#client.add({ queue, data, ...(job as Omit<typeof job, "at">) }, { signal, timeoutMs } as CallOptions);
  }

  /**
   * Starts a worker, which runs `handler` for the jobs of a queue and fires the queue's schedules. It continues after an outage.
   * A handler may run more than once for a job.
   * @throws {ViewstampError} `InvalidOptions`, `Closed`
   */
  work<Queue extends QueueName<Queues>>(
    queue: Queue,
    handler: JobHandler<Queues[Queue], ResultOf<Returns, Queue>>,
    options: WorkOptions<Queues[Queue]> = {},
  ): JobWorker {
    checkQueue(queue);
    checkOption(typeof handler === "function", "handler", "a function", handler);
    refuseUnknown(options, ["concurrency", "onError"], "work");
    const { concurrency = 1, onError } = options;
    checkWhole("concurrency", concurrency, 1, MAX_CONCURRENCY);
    checkOption(onError === undefined || typeof onError === "function", "onError", "a function", onError);
    this.#closed.signal.throwIfAborted();
    const number = ++this.#workerCount;
    const worker = new Worker(this.#connection, { queue, number, handler, concurrency, onError } as WorkerSetup);
    this.#workers.set(number, worker);
    void worker.ended.then(() => this.#workers.delete(number));
    const close = (): Promise<void> => worker.close();
    return { close, [Symbol.asyncDispose]: close };
  }

  /**
   * Waits for a job's outcome, and resolves to what its handler returned. Without a `timeoutMs` or a `signal` it waits as long
   * as the job takes, also through outages.
   * @throws {ViewstampError} `JobFailed` after the last attempt, `JobCancelled`, `JobNotFound`, `Timeout`
   */
  async result<Queue extends QueueName<Queues>>(
    queue: Queue,
    id: string,
    options: CallOptions = {},
  ): Promise<ResultOf<Returns, Queue>> {
    checkQueue(queue);
    // Ids are sent in batches, and an invalid one would fail the others.
    const isId = typeof id === "string" && id.length > 0 && id.length <= MAX_ID_LENGTH;
    checkOption(isId, "id", `a string of 1 to ${MAX_ID_LENGTH} characters`, id);
    refuseUnknown(options, CALL_OPTIONS, "result");
    checkSignal(options.signal);
    if ((options.timeoutMs ?? Infinity) !== Infinity) checkNumber("timeoutMs", options.timeoutMs, 1, MAX_TIMEOUT_MS);
    return this.#results.wait({ queue, id }, options) as Promise<ResultOf<Returns, Queue>>;
  }

  /**
   * Declares a schedule, or changes the one of this name. Every instance may declare it at every start. Each slot gives one
   * job, provided that the queue has a worker. Without a `timeoutMs` or a `signal` the call waits through an outage.
   * @throws {ViewstampError} `InvalidOptions`, `InvalidInput`, `Forbidden`, `QuotaExceeded`
   */
  async schedule(
    name: string,
    schedule: ScheduleOptions<Queues>,
    options: CallOptions = {},
  ): Promise<{ readonly nextAt: number }> {
    refuseUnknown(schedule, SCHEDULE_OPTIONS, "schedule");
    refuseUnknown(options, CALL_OPTIONS, "the third argument of schedule");
    const { timers, closed } = this.#connection;
    for (;;) {
      try {
        return await this.#declare(name, schedule, { ...options, timeoutMs: options.timeoutMs ?? MAX_TIMEOUT_MS });
      } catch (error) {
        if (options.timeoutMs !== undefined || !isTransient(error)) throw error;
        options.signal?.throwIfAborted();
        await sleep(timers, RETRY_MS, closed);
      }
    }
  }

  async #declare(name: string, spec: ScheduleSpec, options: CallOptions): Promise<{ readonly nextAt: number }> {
    for (let conflicts = 0; conflicts < MAX_SCHEDULE_CONFLICTS; conflicts++) {
      const { date, schedule: old } = await this.#client.getSchedule(name, options);
      const nextAt = spec.cron === undefined ? undefined : firstSlot(spec, date);
      const fits = old !== undefined && encodedLength(spec.data) <= encodedLength(old.data);
      try {
        return { nextAt: await this.#client.schedule({ ...spec, name, nextAt, replaces: old?.queue, fits }, options) };
      } catch (error) {
        if (!(error instanceof MachineError && error.code === "ScheduleChanged")) throw error;
      }
    }
    const message = `schedule ${JSON.stringify(name)} belongs to a queue that this credential may not read; choose another name`;
    throw new ViewstampError("Forbidden", message, { data: { name } });
  }

  /** Deletes a schedule, and returns whether there was one. The jobs that it has added stay. */
  async unschedule(name: string, options?: CallOptions): Promise<boolean> {
    const { schedule } = await this.#client.getSchedule(name, options);
    return schedule !== undefined && this.#client.unschedule({ name, queue: schedule.queue }, options);
  }

  /** The schedules of the queues that the caller may read. */
  schedules(options?: QueryOptions): Promise<ScheduleInfo[]> {
    return allPages((page) => this.#client.schedules(page, options));
  }

  /** The queues that the caller may read. A queue exists while it has a job, a worker or a schedule. */
  queues(options?: QueryOptions): Promise<QueueInfo[]> {
    return allPages((page) => this.#client.queues(page, options));
  }

  /** A job, or `undefined` if it was never added or is no longer retained. */
  get<Queue extends QueueName<Queues>>(
    queue: Queue,
    id: string,
    options?: QueryOptions,
  ): Promise<JobInfo<Queues[Queue], ResultOf<Returns, Queue>> | undefined> {
    return this.#client.get({ queue, id }, options) as never;
  }

  /** A page of a queue's jobs. A job that changes its state between two pages may be in both or in neither. */
  async list<Queue extends QueueName<Queues>>(
    queue: Queue,
    options: ListOptions & QueryOptions = {},
  ): Promise<JobPage<Queues[Queue], ResultOf<Returns, Queue>>> {
    refuseUnknown(options, ["state", "after", "limit", "consistency", ...CALL_OPTIONS], "list");
    const { state, after, limit, ...queryOptions } = options;
    return this.#client.list({ queue, state, after, limit }, queryOptions) as never;
  }

  /** The number of a queue's jobs in each state. */
  counts(queue: QueueName<Queues>, options?: QueryOptions): Promise<JobCounts> {
    return this.#client.counts(queue, options);
  }

  /**
   * Gives a failed or cancelled job a new set of attempts. Returns false for any other job, and for a cancelled job whose
   * handler is still running.
   */
  retry(queue: QueueName<Queues>, id: string, options?: CallOptions): Promise<boolean> {
    return this.#client.retry({ queue, id }, options);
  }

  /** Cancels an unfinished job, and aborts the signal of its handler if that is running. Returns false for any other job. */
  cancel(queue: QueueName<Queues>, id: string, options?: CallOptions): Promise<boolean> {
    return this.#client.cancel({ queue, id }, options);
  }

  /** Deletes a finished job, so that its id can be added again. Returns false for any other job. */
  remove(queue: QueueName<Queues>, id: string, options?: CallOptions): Promise<boolean> {
    return this.#client.remove({ queue, id }, options);
  }

  /** Deletes the finished jobs of one state, and returns how many. This makes room in a cluster that is at its quota. */
  async prune(queue: QueueName<Queues>, state: FinishedState, options?: CallOptions): Promise<number> {
    for (let total = 0; ; ) {
      const deleted = await this.#client.prune({ queue, state }, options);
      total += deleted;
      if (deleted < MAX_BATCH) return total;
    }
  }

  /**
   * Ends the session and closes all connections. Running handlers are aborted and their attempts count as lost, so close the
   * workers first to let them finish.
   */
  close(): Promise<void> {
    this.#closed.abort(new ViewstampError("Closed", "the client was closed"));
    const { reason } = this.#closed.signal;
    for (const worker of this.#workers.values()) {
      void worker.close();
      worker.sessionLost(reason);
    }
    this.#results.rejectAll(reason);
    return this.#client.close();
  }

  /** The same as `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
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
    const message = `the worker's session was lost (${change.reason}), so another worker may run the job`;
    const reason = new ViewstampError("SessionExpired", message);
    for (const worker of this.#workers.values()) worker.sessionLost(reason);
    this.#results.followAllAgain();
  }
}

function checkQueue(queue: unknown): void {
  const isName = typeof queue === "string" && queue !== "" && queue.length <= MAX_NAME_LENGTH && !queue.includes("\0");
  checkOption(isName, "queue", `a string of 1 to ${MAX_NAME_LENGTH} characters without NUL`, queue);
}

async function allPages<Item>(read: (input: NamePageInput) => Promise<NamePage<Item>>): Promise<Item[]> {
  const items: Item[] = [];
  let after: string | undefined;
  do {
    const page = await read({ after });
    items.push(...page.items);
    after = page.next;
  } while (after !== undefined);
  return items;
}
