/**
 * Jobs as a load, on the real jobs client. Each client adds, cancels and retries jobs, works on them and waits for
 * their results. It also declares the same schedule as all others, and works on its jobs.
 * @module
 */

import { hasCode, ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import { commit } from "../../../../src/services/commit/client.ts";
import { JobClient } from "../../../../src/services/jobs/client/client.ts";
import { PermanentError, RetryAfter } from "../../../../src/services/jobs/client/failures.ts";
import type { ScheduleOptions } from "../../../../src/services/jobs/client/types.ts";
import type { Job, RunningJob } from "../../../../src/services/jobs/client/work-types.ts";
import type { QueueLimits } from "../../../../src/services/jobs/machine/calls.ts";
import type { ClientProcess, Violated } from "../../../../src/testing/simulator/workload/contract.ts";
import type { Random } from "../../../../src/testing/simulator/world/random.ts";
import { JOBS_MACHINE, type JobModel } from "../rules/jobs.ts";
import type { Load, LoadFactory } from "./load.ts";

const QUEUE = "work";
const SLOT_QUEUE = "slots";
const JOBS_PER_CLIENT = 10;
const SLOTS_PER_CLIENT = 2;
const RETRY_MS = 100;
/** The number of a worker that the jobs client never has. */
const STRAY_WORKER = 999;
/** The data of a job whose handler has a step, a sleep and a wait. */
const WITH_STEPS = "with steps";

export const jobLoad: LoadFactory = ({ plan, random, violated, jobModel }) => {
  if (!plan.hasJobs) return undefined;
  const timing = random.pick([{ everyMs: 300 }, { everyMs: 700 }, { everyMs: 700 }, { cron: "* * * * * *" }]);
  const limits = {
    concurrency: random.pick([null, null, 3]),
    groupConcurrency: random.pick([null, 1, 2]),
    rate: random.pick([null, { limit: 3, perMs: 150 }]),
  };
  const schedule: ScheduleOptions = { queue: SLOT_QUEUE, ...timing, missed: random.pick(["once", "skip"]) };
  return new JobLoad(jobModel, violated, limits, schedule, plan.work === "jobs" && random.chance(0.25));
};

class JobLoad implements Load {
  readonly extraMs = 30_000;
  answered = 0;
  readonly #model: JobModel;
  readonly #violated: Violated;
  readonly #limits: QueueLimits;
  readonly #schedule: ScheduleOptions;
  /** The ids that each client has begun to add. A later process of the client waits for them too. */
  readonly #ids: Map<number, string[]> = new Map();
  /** What each client draws its control of tenants from. */
  readonly #tenants: Map<number, Random> = new Map();
  /** Whether an old worker asks for a job right after each message, which may have made a job with a journal ready. */
  readonly #hasEagerOldWorker: boolean;

  constructor(model: JobModel, violated: Violated, limits: QueueLimits, schedule: ScheduleOptions, isEager: boolean) {
    this.#hasEagerOldWorker = isEager;
    this.#limits = limits;
    this.#model = model;
    this.#violated = violated;
    this.#schedule = schedule;
  }

  begin(client: ClientProcess): Promise<void>[] {
    const jobs = jobClientOf(client);
    return [this.#jobLane(client, jobs), this.#scheduleLane(client, jobs)];
  }

  async #jobLane(client: ClientProcess, jobs: JobClient): Promise<void> {
    const random = client.random.fork("jobs");
    const ids = this.#ids.get(client.number) ?? [];
    this.#ids.set(client.number, ids);
    const work = () => this.#work(client, jobs, QUEUE, random.pick([1, 1, 3]));
    let worker = work();
    const results = ids.map((id) => this.#awaitResult(jobs, id));
    // An earlier process of this client may have died during its pause.
    await ifUpgraded(client, () => jobs.resume(QUEUE));
    if (this.#tenants.has(client.number)) await this.#releaseTenants(client, jobs);
    while (ids.length < JOBS_PER_CLIENT) {
      await client.sleep(random.pick([0, 0, 30, 500]));
      const id = `${client.number}.${ids.length}`;
      ids.push(id);
      const options = {
        id,
        key: random.pick([undefined, "a", "b"]),
        delayMs: random.pick([0, 0, 0, 200]),
        attempts: random.pick([1, 2, 4]),
        backoffMs: random.pick([0, 50, 600]),
      };
      const data = random.chance(0.25) ? WITH_STEPS : id;
      const control = {
        priority: random.pick([0, 0, 1, -1]),
        group: random.pick([undefined, "g", "h"]),
        timeLimitMs: random.pick([undefined, undefined, 150]),
      };
      const added = await ifUpgraded(client, () => jobs.add(QUEUE, data, { ...options, ...control }));
      if (added === undefined) await insist(client, () => jobs.add(QUEUE, id, options));
      results.push(this.#awaitResult(jobs, id));
      if (added !== undefined) await this.#control(client, jobs, random, data === WITH_STEPS ? id : undefined);
      if (random.chance(0.3)) {
        const managed = random.pick(ids.slice(-3));
        await client.sleep(random.pick([0, 20, 100]));
        await insist(client, () => jobs.cancel(QUEUE, managed));
        if (random.chance(0.6) && (await insist(client, () => jobs.retry(QUEUE, managed))))
          results.push(this.#awaitResult(jobs, managed));
      }
      if (!random.chance(0.1)) continue;
      await worker.close();
      worker = work();
    }
    await Promise.all(results);
    await worker.close();
  }

  async #control(client: ClientProcess, jobs: JobClient, random: Random, recipient: string | undefined): Promise<void> {
    if (random.chance(0.2)) await insist(client, () => jobs.configure(QUEUE, this.#limits));
    if (random.chance(0.1)) await this.#workAsOldWorker(client).catch(() => {});
    if (random.chance(0.1)) {
      await insist(client, () => jobs.pause(QUEUE));
      await client.sleep(200);
      await insist(client, () => jobs.resume(QUEUE));
    }
    await this.#controlTenants(client, jobs);
    if (recipient === undefined) return;
    await client.sleep(random.pick([0, 200]));
    const sent = insist(client, () => jobs.send(QUEUE, recipient, "message", recipient));
    await (this.#hasEagerOldWorker ? Promise.all([sent, this.#workAsOldWorker(client).catch(() => {})]) : sent);
  }

  async #controlTenants(client: ClientProcess, jobs: JobClient): Promise<void> {
    const random = this.#tenants.get(client.number) ?? client.random.fork("tenants");
    this.#tenants.set(client.number, random);
    if (!random.chance(0.15)) return;
    const groupRate = random.pick([null, { limit: 2, perMs: 200 }]);
    await ifUpgraded(client, () =>
      jobs.configure(QUEUE, { groupRate, maxBackoffMs: 700, jitter: 0.5, failedHoldsKey: true }),
    );
    await ifUpgraded(client, () => jobs.pause(QUEUE, { group: "g" }));
    await client.sleep(300);
    await this.#releaseTenants(client, jobs);
  }

  async #releaseTenants(client: ClientProcess, jobs: JobClient): Promise<void> {
    await ifUpgraded(client, () => jobs.resume(QUEUE, { group: "g" }));
    await ifUpgraded(client, () => jobs.configure(QUEUE, { failedHoldsKey: false }));
  }

  /** Takes a job as a worker of version 1 does, and leaves with it. */
  async #workAsOldWorker({ core }: ClientProcess): Promise<void> {
    const input = { queue: QUEUE, worker: STRAY_WORKER + 1, outcomes: [], take: 1 };
    for (const leave of [false, true])
      await core.execute(JOBS_MACHINE, "work", { ...input, leave }, { timeoutMs: Infinity });
  }

  async #scheduleLane(client: ClientProcess, jobs: JobClient): Promise<void> {
    await client.sleep(client.random.fork("schedule").pick([0, 1000]));
    await insist(client, () => jobs.schedule("tick", this.#schedule));
    const worker = this.#work(client, jobs, SLOT_QUEUE, 1);
    for (const wanted = this.#model.slots + SLOTS_PER_CLIENT; this.#model.slots < wanted;) await client.sleep(RETRY_MS);
    await worker.close();
  }

  #work(client: ClientProcess, jobs: JobClient, queue: string, concurrency: number) {
    const random = client.random.fork(`worker of ${queue}`);
    const onError = (error: unknown, job?: Job): void => {
      if (job === undefined && !lacksSession(error)) this.#violated(27, `a worker is refused with ${String(error)}`);
    };
    const handler = (job: RunningJob) => this.#handle(client, random, queue, job).catch(withPlainStack);
    return jobs.work(queue, handler, { concurrency, onError });
  }

  async #handle(client: ClientProcess, random: Random, queue: string, job: RunningJob): Promise<bigint> {
    const { id, token, signal } = job;
    const isTrusted = (): boolean => {
      if (signal.aborted) return false;
      if (this.#model.job(queue, id)?.live?.token !== token)
        this.#violated(28, `client ${client.number} runs ${id} with token ${token}, and that attempt has ended`);
      return true;
    };
    const recordStep = (name: string) =>
      client.core
        .execute(JOBS_MACHINE, "journal", { queue, id, token, from: 0, records: [{ kind: "step", name }] })
        .catch(() => {});
    if (job.data === WITH_STEPS) {
      await job.step("first", () => `${token}`);
      // The real client never records a step twice.
      if (random.chance(0.2) && this.#model.job(queue, id)?.journal.has("first")) await recordStep("first");
      await Promise.all([job.sleep("sleep", 20), job.waitFor("message", { timeoutMs: 300 })]);
    }
    const stepMs = queue === QUEUE ? random.pick([0, 0, 10, 100, 700]) : 0;
    for (let step = 0; step < 3 && isTrusted(); step++) await client.sleep(stepMs);
    // The real client never sends the outcome of an attempt that it has lost, so the refusal needs a call of its own.
    if (!isTrusted()) void this.#sendStaleOutcome(client, queue, id, token);
    else if (stepMs > (this.#model.job(queue, id)?.timeLimitMs ?? Infinity))
      this.#violated(37, `${id} runs past its time limit`);
    if (signal.aborted) void recordStep(`late ${token}`);
    if (random.chance(0.05)) throw random.pick([new PermanentError("planned"), new RetryAfter(30)]);
    if (random.chance(0.25)) throw new Error("planned");
    return token;
  }

  async #sendStaleOutcome(client: ClientProcess, queue: string, id: string, token: bigint): Promise<void> {
    const input = { queue, worker: STRAY_WORKER, outcomes: [{ id, token, ok: true }], take: 0, leave: true };
    await client.core.execute(JOBS_MACHINE, "work", input).catch(() => {});
  }

  async #awaitResult(jobs: JobClient, id: string): Promise<void> {
    const wasAdded = this.#model.job(QUEUE, id) !== undefined;
    try {
      const result = await jobs.result(QUEUE, id);
      if (result !== this.#model.job(QUEUE, id)?.result)
        this.#violated(27, `a client is told that ${id} gave ${result}`);
    } catch (error) {
      const { code } = error as ViewstampError;
      if (
        code !== "JobFailed" &&
        code !== "JobCancelled" &&
        (code !== "JobNotFound" || wasAdded) &&
        !lacksSession(error)
      )
        this.#violated(27, `waiting for ${id} ends with ${String(error)}`);
    }
    this.answered++;
  }
}

const jobClients = new WeakMap<ClientProcess["core"], JobClient>();

/** A client numbers its workers, so the loads of one session must share it. */
export function jobClientOf({ core }: ClientProcess): JobClient {
  if (!jobClients.has(core)) jobClients.set(core, new JobClient(core, commit));
  return jobClients.get(core)!;
}

/** A failure's stack enters the log, and differs between runtimes and folders. A seed must not. */
export function withPlainStack(error: unknown): never {
  for (let one = error; one instanceof Error; one = one.cause) one.stack = "    at handler";
  throw error;
}

/** `undefined` while the cluster runs a version of the machine that lacks the call. */
function ifUpgraded<Result>(client: ClientProcess, call: () => Promise<Result>): Promise<Result | undefined> {
  return insist(client, () =>
    call().catch((error) => (hasCode(error, "WrongMachine") ? undefined : Promise.reject(error))),
  );
}

/** Every call of this workload is safe to repeat. */
export async function insist<Result>({ sleep }: ClientProcess, call: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof ViewstampError)) throw error;
      await sleep(RETRY_MS);
    }
  }
}

/**
 * Each view change restarts the TTLs of abandoned sessions, so a series of outages can fill a tight table of sessions.
 */
function lacksSession(error: unknown): boolean {
  return hasCode(error, "QuotaExceeded") && String(error).includes("maxSessions");
}
