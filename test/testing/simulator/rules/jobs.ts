/**
 * Rules 27 to 29 and 35 to 38. A plain model follows the committed commands of the jobs machine and their replies. It
 * says what each job's state must be, and the oracle's own replica is compared with it.
 * @module
 */

import { decodeCall, decodeReply } from "../../../../src/kernel/protocol/calls.ts";
import { decodeUpgrade } from "../../../../src/kernel/protocol/codec/upgrade-body.ts";
import { versionOf } from "../../../../src/kernel/protocol/machine-versions.ts";
import { sessionIdOf } from "../../../../src/kernel/protocol/session.ts";
import type {
  Added,
  AddInput,
  AttemptOutcome,
  FireInput,
  FoundSchedule,
  JobCounts,
  JobInfo,
  JobPage,
  JobRef,
  ScheduleInfo,
  ScheduleInput,
  WorkInput,
  WorkReply,
} from "../../../../src/services/jobs/machine/calls.ts";
import type {
  AddManyInput,
  AttemptRef,
  ConfigureInput,
  GroupRef,
  StepValue,
} from "../../../../src/services/jobs/machine/control-calls.ts";
import type { JournalInput } from "../../../../src/services/jobs/machine/journal/calls.ts";
import { TIME_LIMIT_EXCEEDED } from "../../../../src/services/jobs/machine/limits.ts";
import type { Rule, Violated, Watcher } from "../../../../src/testing/simulator/oracle/rule.ts";
import { AGENT_QUEUE } from "./agents.ts";
import { type ModelJob, QueueModel } from "./job-control.ts";

export const JOBS_MACHINE = "viewstampJobs";

const STATEMENTS = {
  27: "An acknowledged job is never lost, and has one outcome.",
  28: "A job has one live attempt, and the jobs of a key run one at a time and in order.",
  29: "A slot gives one job, unless it falls into a gap.",
  35: "No job starts in a paused queue, or beyond the limits on concurrency, rate and groups.",
  36: "No job starts before one of a higher priority that could start.",
  37: "An attempt's signal aborts at its time limit.",
  38: "A step is recorded once, by the live attempt, and no step or message is lost.",
} as const;

type RuleNumber = keyof typeof STATEMENTS;
type Ask = (query: string, input: unknown) => unknown;

export class JobModel {
  /** Fired slots that gave a job. */
  slots = 0;
  /** The version of the machine, as the last switch or reply to a worker gave it. */
  version = 1;
  readonly #jobs: Map<string, ModelJob> = new Map();
  readonly #queues: Map<string, QueueModel> = new Map();
  /** The workers of version 2, which hand their jobs back when they close. */
  readonly #newWorkers: Set<string> = new Set();
  readonly #schedules: Map<string, { nextAt: number; revision?: number }> = new Map();
  readonly #reporters: Map<RuleNumber, Violated> = new Map();
  #ask: Ask = () => undefined;
  #order = 0;
  #lastToken = 0n;

  rules(): Rule[] {
    return ([27, 28, 29, 35, 36, 37, 38] as const).map((number) => ({
      number,
      statement: STATEMENTS[number],
      watch: (facts, violated) => {
        this.#reporters.set(number, violated);
        this.#ask = (query, input) => facts.replay?.ask(JOBS_MACHINE, query, input);
        return number === 27 ? this.#watcher() : {};
      },
    }));
  }

  job(queue: string, id: string): ModelJob | undefined {
    return this.#jobs.get(`${queue}/${id}`);
  }

  /** Follows a commit that is done. */
  committed(
    jobs: readonly AddInput[],
    added: readonly Added[],
    outcome?: JobRef & { readonly result?: unknown },
  ): void {
    for (const [index, job] of jobs.entries()) this.#add(job, added[index] as Added);
    if (outcome !== undefined) endAttempt(this.job(outcome.queue, outcome.id) as ModelJob, true, outcome.result);
  }

  #watcher(): Watcher {
    return {
      applied: (entry, { reply, duplicate }) => {
        const session = sessionIdOf(entry.session);
        for (const queue of this.#queues.values())
          queue.advance(() => (this.#ask("getSchedule", "-") as FoundSchedule).date);
        if (entry.kind === "upgrade") this.version = versionOf(decodeUpgrade(entry.body).to, JOBS_MACHINE);
        if (entry.kind === "end") this.#lose((live) => live.session === session, entry.body.length === 0);
        if (entry.kind !== "command" || duplicate || reply === undefined) return;
        const { machine, name, input } = decodeCall(entry.body);
        const outcome = machine === JOBS_MACHINE ? decodeReply(reply) : undefined;
        // The agents have rules of their own.
        if (Object(input).queue === AGENT_QUEUE) return;
        if (outcome?.type === "ok") this.#command(name, input as never, outcome.value as never, session);
      },
      ended: () => {
        for (const job of this.#jobs.values()) this.#compare(job);
      },
    };
  }

  #command(name: string, input: never, reply: never, session: string): void {
    if (name === "add") this.#add(input, reply);
    else if (name === "work") this.#work(input, reply, session);
    else if (name === "cancel" || name === "retry") this.#manage(name, input, reply);
    else if (name === "schedule") this.#declare(input, reply);
    else if (name === "fire") this.#fire(input, reply);
    else if (name === "addMany") this.#addMany(input, reply);
    else if (name === "configure") this.#configure(input);
    else if (name === "pause" || name === "resume") this.#queue(input).isPaused = name === "pause";
    else if (name === "pauseGroup" || name === "resumeGroup") this.#pauseGroup(input, name === "pauseGroup");
    else if (name === "step" || name === "journal") this.#step(input, session);
    else if (name === "send") this.#send(input, reply);
  }

  #queue(name: string): QueueModel {
    const queue = this.#queues.get(name) ?? new QueueModel((rule, text) => this.#violated(rule, text));
    this.#queues.set(name, queue);
    return queue;
  }

  #configure({ queue, ...limits }: ConfigureInput): void {
    Object.assign(this.#queue(queue).limits, limits);
    if (limits.failedHoldsKey === false) for (const job of this.#queue(queue).jobs.values()) job.holdsKey = false;
  }

  #pauseGroup({ queue, group }: GroupRef, isPaused: boolean): void {
    this.#queue(queue).pausedGroups[isPaused ? "add" : "delete"](group);
  }

  #step(step: (AttemptRef & StepValue) | JournalInput, session: string): void {
    const job = this.job(step.queue, step.id) as ModelJob;
    const isLive = job.state === "running" && job.live?.token === step.token && job.live.session === session;
    if (!("records" in step)) return this.#queue(step.queue).stepRecorded(job, step, isLive);
    for (const record of step.records) {
      this.#queue(step.queue).journaled(job, record, isLive);
      if (record.kind === "step" && record.undo === undefined && (record.waitMs ?? record.error) === undefined)
        renew(job);
      // The workload gives every child an id of its own, and cancels no parent.
      if (record.job === undefined) continue;
      this.#add(record.job, { id: record.job.id!, added: true });
      job.children.set(record.name, this.job(record.job.queue, record.job.id!)!);
    }
  }

  #send({ queue, id, name, value }: JobRef & StepValue, isAccepted: boolean): void {
    const job = this.job(queue, id) as ModelJob;
    if (isAccepted) job.messages.set(name, value);
    this.#compare(job);
    const isWanted = ["pending", "running"].includes(job.state) && !job.messages.has(name) && !job.steps.has(name);
    const wait = (this.#ask("get", { queue, id }) as JobInfo).timeline?.find((entry) => entry.name === name);
    const isLate =
      wait?.state === "timedOut" || (wait?.until ?? Infinity) <= (this.#ask("getSchedule", "-") as FoundSchedule).date;
    if (isAccepted && wait?.state === "open") this.#violated(38, `${id} misses the message ${name}`);
    if (isWanted && !isLate) this.#violated(38, `${id} refuses the message ${name}`);
  }

  #addMany({ queue, jobs }: AddManyInput, added: readonly Added[]): void {
    for (const [index, job] of jobs.entries()) this.#add({ queue, ...job }, added[index] as Added);
  }

  #add({ queue, attempts = 3, ...options }: AddInput, { id, added }: Added): void {
    const known = this.job(queue, id);
    if (added === (known !== undefined))
      this.#violated(27, `adding ${id} gives ${added} although it is ${known?.state}`);
    const job: ModelJob = known ?? {
      ...options,
      queue,
      id,
      attempts,
      state: "pending",
      order: ++this.#order,
      attempt: 0,
      steps: new Map(),
      messages: new Map(),
      journal: new Map(),
      children: new Map(),
    };
    this.#queue(queue).jobs.set(id, job);
    this.#jobs.set(`${queue}/${id}`, job);
    this.#compare(job);
  }

  #work(
    { queue, worker, outcomes, running, leave, host, level }: WorkInput,
    { jobs, stale, date, version = 1 }: WorkReply,
    session: string,
  ): void {
    // The reply to an old worker names no version.
    this.version = Math.max(this.version, version);
    const touched: ModelJob[] = [];
    for (const { id, token, ok, result, error, next } of outcomes) {
      if (next?.type === "resume") continue;
      const job = this.job(queue, id) as ModelJob;
      const isLive = job.live?.token === token && job.live.session === session && job.live.worker === worker;
      if (isLive === stale.includes(token))
        this.#violated(27, `the ${isLive ? "live" : "stale"} outcome of ${id} is ${isLive ? "refused" : "accepted"}`);
      if (isLive && next !== undefined && job.state === "running") this.#queue(queue).suspended(job, next);
      if (isLive && error?.startsWith(TIME_LIMIT_EXCEEDED)) this.#cutOff(job);
      if (isLive) this.#endAttempt(job, ok, result, next);
      touched.push(job);
    }
    if (leave === true || running !== undefined)
      this.#lose(
        (live) => live.session === session && live.worker === worker && (leave || !running?.includes(live.token)),
        leave === true,
        touched,
      );
    if (host !== undefined) this.#newWorkers.add(`${session}/${worker}`);
    const started = jobs.map((taken) => {
      this.#queue(queue).starting(
        this.job(queue, taken.id) as ModelJob,
        taken,
        date,
        host === undefined ? 1 : (level ?? 2),
      );
      return this.#begin(queue, taken, session, worker);
    });
    if (started.length > 0 && host !== undefined)
      this.#queue(queue).checkPriority(started, this.#ask("list", { queue, state: "waiting" }) as JobPage, level ?? 2);
    for (const job of [...touched, ...started]) this.#compare(job);
  }

  #cutOff(job: ModelJob): void {
    if (this.version >= 7 && (job.comebacks ?? 0) < 10) job.wasCutOff = true;
  }

  #endAttempt(job: ModelJob, ok: boolean, result: unknown, next: AttemptOutcome["next"]): void {
    endAttempt(job, ok, result, next);
    job.holdsKey = job.state === "failed" && this.#queue(job.queue).limits.failedHoldsKey === true;
  }

  #begin(queue: string, { id, token }: WorkReply["jobs"][number], session: string, worker: number): ModelJob {
    const job = this.job(queue, id) as ModelJob;
    if (job.live !== undefined) this.#violated(28, `${id} gets a second live attempt`);
    else if (job.state !== "pending") this.#violated(27, `${id} runs although it is ${job.state}`);
    if (token <= this.#lastToken) this.#violated(28, `${id} gets token ${token} after ${this.#lastToken}`);
    this.#lastToken = token;
    for (const other of this.#jobs.values()) {
      if (other === job || job.key === undefined || other.key !== job.key || other.queue !== queue) continue;
      if (other.live !== undefined) this.#violated(28, `${id} runs beside ${other.id}, which has the same key`);
      if (other.holdsKey) this.#violated(28, `${id} starts although ${other.id} has failed and holds its key`);
      if (other.state === "pending" && other.order < job.order) this.#violated(28, `${id} overtakes ${other.id}`);
    }
    return Object.assign(job, { state: "running", attempt: job.attempt + 1, live: { token, session, worker } });
  }

  /** Compares the jobs at once, unless the caller collects them because the entry goes on. */
  #lose(isLost: (live: NonNullable<ModelJob["live"]>) => boolean, isOrderly: boolean, touched?: ModelJob[]): void {
    for (const job of this.#jobs.values()) {
      if (job.live === undefined || !isLost(job.live)) continue;
      const isHandedBack = isOrderly && this.#newWorkers.has(`${job.live.session}/${job.live.worker}`);
      if (!isOrderly) job.wasLost = true;
      if (!isHandedBack) this.#cutOff(job);
      this.#endAttempt(job, false, undefined, isHandedBack ? { type: "handBack" } : undefined);
      if (touched === undefined) this.#compare(job);
      else touched.push(job);
    }
  }

  #manage(name: "cancel" | "retry", { queue, id }: JobRef, isChanged: boolean): void {
    const job = this.job(queue, id);
    if (job === undefined) return;
    const isAllowed =
      name === "cancel"
        ? job.state === "pending" || job.state === "running"
        : (job.state === "failed" || job.state === "cancelled") && job.live === undefined;
    if (isChanged !== isAllowed)
      this.#violated(job.live === undefined ? 27 : 28, `${name} of ${id}, which is ${job.state}, gives ${isChanged}`);
    if (isAllowed && name === "cancel") job.state = "cancelled";
    else if (isAllowed)
      Object.assign(job, {
        state: "pending",
        order: job.holdsKey ? job.order : ++this.#order,
        attempt: 0,
        holdsKey: false,
        wasCutOff: false,
        comebacks: 0,
        renewed: 0,
      });
    this.#compare(job);
  }

  /** The workload never changes the timing of a schedule. */
  #declare({ name }: ScheduleInput, nextAt: number): void {
    const known = this.#schedules.get(name) ?? { nextAt };
    if (nextAt !== known.nextAt)
      this.#violated(29, `declaring ${name} again moves it from ${known.nextAt} to ${nextAt}`);
    this.#schedules.set(name, known);
  }

  #fire({ name, queue, revision }: FireInput, isFired: boolean): void {
    const known = this.#schedules.get(name) as { nextAt: number; revision?: number };
    const {
      nextAt,
      everyMs = 1000,
      missed,
      attempts,
    } = (this.#ask("getSchedule", name) as FoundSchedule).schedule as ScheduleInfo;
    const slot = nextAt - everyMs;
    if (isFired) {
      if (revision === known.revision || slot < known.nextAt) this.#violated(29, `${name} fires slot ${slot} again`);
      const id = `${name}@${slot}`;
      const job = this.#ask("get", { queue, id }) as JobInfo | undefined;
      const isAfterGap = slot > known.nextAt;
      if ((job === undefined) !== (isAfterGap && missed === "skip"))
        this.#violated(
          29,
          `slot ${slot} of ${name} (${missed}, due since ${known.nextAt}) gives ${job?.id ?? "no job"}`,
        );
      if (job !== undefined && isAfterGap && job.addedAt < slot)
        this.#violated(29, `${name} passes over slot ${known.nextAt} at ${job.addedAt}`);
      Object.assign(known, { nextAt, revision });
      if (job !== undefined) {
        this.slots++;
        this.#add({ queue, attempts }, { id, added: true });
      }
    } else if (nextAt !== known.nextAt) this.#violated(29, `${name} moves to ${nextAt} without being fired`);
    const counted = Object.values(this.#ask("counts", queue) as JobCounts).reduce((sum, count) => sum + count);
    // A slot that is still due counts as waiting. It stays due if the date steps back.
    const jobs = !isFired && counted === this.slots + 1 && this.#isDue(queue) ? this.slots : counted;
    if (jobs !== this.slots) this.#violated(29, `${this.slots} slots of ${name} have given ${jobs} jobs`);
  }

  #isDue(queue: string): boolean {
    const { waiting } = this.#ask("counts", queue) as JobCounts;
    return waiting > (this.#ask("list", { queue, state: "waiting", limit: 1000 }) as JobPage).jobs.length;
  }

  #compare(model: ModelJob): void {
    const { queue, id, state, attempt, result, awaits } = model;
    const job = this.#ask("get", { queue, id }) as JobInfo | undefined;
    if (job === undefined) return this.#violated(27, `${id} is gone`);
    // A tick may have ended the wait, and cancelling the job abandons it.
    if (job.steps?.some(({ name }) => name === awaits)) this.#queue(queue).endWait(model);
    else if (state === "cancelled") model.awaits = undefined;
    else if (awaits !== undefined && model.messages.has(awaits))
      this.#violated(38, `${id} misses the message ${awaits}`);
    const found = ["waiting", "delayed", "blocked"].includes(job.state) ? "pending" : job.state;
    if (found !== state || job.attempt !== attempt || job.result !== result)
      this.#violated(
        27,
        `${id} is ${job.state} with attempt ${job.attempt} and result ${job.result}, not ${state} with ${attempt} and ${result}`,
      );
  }

  #violated(rule: RuleNumber, text: string): void {
    this.#reporters.get(rule)?.(text);
  }
}

/** After a new step of a job that was cut off, the running attempt counts as the first. */
function renew(job: ModelJob): void {
  if (job.wasCutOff)
    Object.assign(job, { wasCutOff: false, comebacks: (job.comebacks ?? 0) + 1, renewed: job.attempt - 1 });
}

function endAttempt(job: ModelJob, ok: boolean, result: unknown, next?: AttemptOutcome["next"]): void {
  job.live = undefined;
  if (job.state === "cancelled") return;
  if (ok) Object.assign(job, { state: "done", result });
  else if (next?.type === "fail") job.state = "failed";
  else if (next !== undefined) Object.assign(job, { state: "pending", attempt: job.attempt - 1 });
  else job.state = job.attempt - (job.renewed ?? 0) < job.attempts ? "pending" : "failed";
}
