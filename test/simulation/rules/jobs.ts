/**
 * Rules 27 to 29. A plain model follows the committed commands of the jobs machine and their replies. It says what each job's
 * state must be, and the oracle's own replica is compared with it.
 * @module
 */
import type {
  Added,
  AddInput,
  FireInput,
  FoundSchedule,
  JobCounts,
  JobInfo,
  JobRef,
  ScheduleInfo,
  ScheduleInput,
  TakenJob,
  WorkInput,
  WorkReply,
} from "../../../src/jobs/machine/calls.ts";
import { decodeCall, decodeReply } from "../../../src/protocol/calls.ts";
import { sessionIdOf } from "../../../src/protocol/session.ts";
import type { Rule, Violated, Watcher } from "../../../src/simulator/oracle/rule.ts";

export const JOBS_MACHINE = "viewstampJobs";

const STATEMENTS = {
  27: "An acknowledged job is never lost, and has one outcome.",
  28: "A job has one live attempt, and the jobs of a key run one at a time and in order.",
  29: "A slot gives one job, unless it falls into a gap.",
} as const;

type RuleNumber = keyof typeof STATEMENTS;
type Ask = (query: string, input: unknown) => unknown;

export interface ModelJob extends JobRef {
  readonly key: string | undefined;
  readonly attempts: number;
  state: "pending" | "running" | "done" | "failed" | "cancelled";
  order: number;
  attempt: number;
  result?: unknown;
  /** The live attempt. A cancelled job has one until its worker lets go. */
  live?: { readonly token: bigint; readonly session: string; readonly worker: number } | undefined;
}

export class JobModel {
  /** Fired slots that gave a job. */
  slots = 0;
  readonly #jobs: Map<string, ModelJob> = new Map();
  readonly #schedules: Map<string, { nextAt: number; revision?: number }> = new Map();
  readonly #reporters: Map<RuleNumber, Violated> = new Map();
  #ask: Ask = () => undefined;
  #order = 0;
  #lastToken = 0n;

  rules(): Rule[] {
    return ([27, 28, 29] as const).map((number) => ({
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
        if (entry.kind === "end") this.#lose((live) => live.session === session);
        if (entry.kind !== "command" || duplicate || reply === undefined) return;
        const { machine, name, input } = decodeCall(entry.body);
        const outcome = machine === JOBS_MACHINE ? decodeReply(reply) : undefined;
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
  }

  #add({ queue, key, attempts = 3 }: AddInput, { id, added }: Added): void {
    const known = this.job(queue, id);
    if (added === (known !== undefined))
      this.#violated(27, `adding ${id} gives ${added} although it is ${known?.state}`);
    const job: ModelJob = known ?? { queue, id, key, attempts, state: "pending", order: ++this.#order, attempt: 0 };
    this.#jobs.set(`${queue}/${id}`, job);
    this.#compare(job);
  }

  #work({ queue, worker, outcomes, running, leave }: WorkInput, { jobs, stale }: WorkReply, session: string): void {
    const touched: ModelJob[] = [];
    for (const { id, token, ok, result } of outcomes) {
      const job = this.job(queue, id) as ModelJob;
      const isLive = job.live?.token === token && job.live.session === session && job.live.worker === worker;
      if (isLive === stale.includes(token))
        this.#violated(27, `the ${isLive ? "live" : "stale"} outcome of ${id} is ${isLive ? "refused" : "accepted"}`);
      if (isLive) endAttempt(job, ok, result);
      touched.push(job);
    }
    if (leave === true || running !== undefined)
      this.#lose(
        (live) => live.session === session && live.worker === worker && (leave || !running?.includes(live.token)),
        touched,
      );
    for (const taken of jobs) touched.push(this.#begin(queue, taken, session, worker));
    for (const job of touched) this.#compare(job);
  }

  #begin(queue: string, { id, token }: TakenJob, session: string, worker: number): ModelJob {
    const job = this.job(queue, id) as ModelJob;
    if (job.live !== undefined) this.#violated(28, `${id} gets a second live attempt`);
    else if (job.state !== "pending") this.#violated(27, `${id} runs although it is ${job.state}`);
    if (token <= this.#lastToken) this.#violated(28, `${id} gets token ${token} after ${this.#lastToken}`);
    this.#lastToken = token;
    for (const other of this.#jobs.values()) {
      if (other === job || job.key === undefined || other.key !== job.key || other.queue !== queue) continue;
      if (other.live !== undefined) this.#violated(28, `${id} runs beside ${other.id}, which has the same key`);
      if (other.state === "pending" && other.order < job.order) this.#violated(28, `${id} overtakes ${other.id}`);
    }
    return Object.assign(job, { state: "running", attempt: job.attempt + 1, live: { token, session, worker } });
  }

  /** Compares the jobs at once, unless the caller collects them because the entry goes on. */
  #lose(isLost: (live: NonNullable<ModelJob["live"]>) => boolean, touched?: ModelJob[]): void {
    for (const job of this.#jobs.values()) {
      if (job.live === undefined || !isLost(job.live)) continue;
      endAttempt(job, false, undefined);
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
    else if (isAllowed) Object.assign(job, { state: "pending", order: ++this.#order, attempt: 0 });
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
    const jobs = Object.values(this.#ask("counts", queue) as JobCounts).reduce((sum, count) => sum + count);
    if (jobs !== this.slots) this.#violated(29, `${this.slots} slots of ${name} have given ${jobs} jobs`);
  }

  #compare({ queue, id, state, attempt, result }: ModelJob): void {
    const job = this.#ask("get", { queue, id }) as JobInfo | undefined;
    if (job === undefined) return this.#violated(27, `${id} is gone`);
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

function endAttempt(job: ModelJob, ok: boolean, result: unknown): void {
  job.live = undefined;
  if (job.state === "cancelled") return;
  if (ok) Object.assign(job, { state: "done", result });
  else job.state = job.attempt < job.attempts ? "pending" : "failed";
}
