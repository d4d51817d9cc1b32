/**
 * Reads what the running machines count of their jobs, and what a command would store among them.
 * @module
 */
import type { QuotaSource } from "../../../kernel/machine/contracts/services.ts";
import type { MemoryUse } from "../../../kernel/protocol/machine-memory.ts";
import type { Usage as PlainUsage } from "../../../kernel/protocol/quota.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import type { Claim, JobFigures, JobHints, JobsAccount, SetAside } from "../machine/quota/figures.ts";
import { type Usage, withJobs } from "./free-quota.ts";

const LISTED_QUEUES = 5;

/** The largest command that may use the reserve for an undo. */
const MAX_UNDO_WRITE_BYTES = 1024;

export const NO_JOBS: JobFigures = {
  backlogBytes: 0,
  droppableBytes: 0,
  droppableOutsideBytes: 0,
  idBytes: 0,
  failedBytes: 0,
  rateBytes: 0,
  workerBytes: 0,
  followBytes: 0,
  work: undefined,
};

const CLAIM = (hints: JobHints<object>): JobHints<object>["claim"] => hints.claim;
const SETS_ASIDE = (hints: JobHints<object>): JobHints<object>["setsAside"] => hints.setsAside;

type Counting = {
  readonly name: string;
  readonly account: Partial<JobsAccount<object>> | undefined;
  readonly state: object;
};

export class JobMemory {
  readonly #source: QuotaSource;
  #last: { readonly plain: PlainUsage; readonly usage: Usage } | undefined;

  constructor(source: QuotaSource) {
    this.#source = source;
  }

  /** `plain` must be the present usage. All commands between two executed entries share it. */
  withJobs(plain: PlainUsage): Usage {
    if (this.#last?.plain !== plain) this.#last = { plain, usage: withJobs(plain, this.figures()) };
    return this.#last.usage;
  }

  figures(): JobFigures {
    return this.#machines.reduce((sum, { account, state }) => added(sum, account?.figures?.(state)), NO_JOBS);
  }

  /** The largest queues, and then the largest of the others that are throttled. */
  notableQueues(): MemoryUse[] {
    const queues = this.#machines.flatMap(({ name, account, state }) => account?.queues?.(state, name) ?? []);
    const largest = queues.sort((a, b) => b.bytes - a.bytes).splice(0, LISTED_QUEUES);
    return [...largest, ...queues.filter(({ isHeldBack }) => isHeldBack).slice(0, LISTED_QUEUES)];
  }

  /** The queue's part of `wholeBacklogOf`. */
  backlogOf(queue: string): number {
    return this.#machines.reduce((sum, { account, state }) => sum + (account?.backlogOf?.(state, queue) ?? 0), 0);
  }

  /** The queue's part of `idBytes`, without `failedBytes`. */
  idBytesOf(queue: string): number {
    return this.#machines.reduce((sum, { account, state }) => sum + (account?.idBytesOf?.(state, queue) ?? 0), 0);
  }

  claimOf(command: Uint8Array, session: SessionId): Claim | undefined {
    const body = this.#source.unwrapped(command);
    const claim = this.#source.hint(body, CLAIM, session);
    if (claim !== undefined || body.length > MAX_UNDO_WRITE_BYTES) return claim;
    return this.#machines.some(({ account, state }) => account?.runsUndo?.(state, session)) ? "undo" : undefined;
  }

  setAsideBy(command: Uint8Array): SetAside | undefined {
    return this.#source.hint(this.#source.unwrapped(command), SETS_ASIDE);
  }

  get #machines(): readonly Counting[] {
    return this.#source.running;
  }
}

/** A user's machine may have borrowed the jobs under another name. The `work` is that of the first machine. */
function added(sum: JobFigures, more: JobFigures | undefined): JobFigures {
  if (more === undefined || sum === NO_JOBS) return more ?? sum;
  const total = { ...sum, work: sum.work ?? more.work };
  for (const name of Object.keys(sum) as (keyof JobFigures)[]) if (name !== "work") total[name] += more[name];
  return total;
}
