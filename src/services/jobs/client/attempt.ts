/**
 * One attempt in a worker: its signal, its time limit, and the one outcome that it leads to.
 * @module
 */

import { type CheckedController, checkedController } from "../../../kernel/client/checked-signal.ts";
import type { Timer } from "../../../kernel/protocol/environment.ts";
import { hasCode, ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import { inScope, nextOrder } from "../../common/scopes.ts";
import { type TracedWork, tracing } from "../../common/tracing.ts";
import type { AttemptOutcome, JobRef, WorkReply } from "../machine/calls.ts";
import type { NextRun } from "../machine/control-calls.ts";
import {
  MAX_NOTE_LENGTH,
  MAX_RESULT_BYTES,
  RESULT_NOT_STORED,
  SHOWN_ERROR_LENGTH,
  TIME_LIMIT_EXCEEDED,
} from "../machine/limits.ts";
import type { Parts } from "../machine/part-calls.ts";
import { type AttemptControl, fenced, type WorkerControl } from "./attempt-control.ts";
import { copyOf } from "./contents.ts";
import type { ErrorReports } from "./error-reports.ts";
import { chainOf, detailOf, isPermanent, PermanentError, RetryAfter, textOf } from "./failures.ts";
import { isUnstorable, newUpload, receive, stagePatiently } from "./steps/attempt-parts.ts";
import { HandlerLocks } from "./steps/handler-locks.ts";
import { JobCalls } from "./steps/job-calls.ts";
import { JournalRun } from "./steps/journal-run.ts";
import { notAsked } from "./steps/misuses.ts";
import { quotaRefusalIn } from "./steps/quota-wait.ts";
import { PLAIN_RUN, type Run } from "./steps/run.ts";
import { originalOf, reportedFor } from "./steps/stored-errors.ts";
import { verdictOn } from "./steps/thrown.ts";
import { UndoRun } from "./steps/undo-run.ts";
import { Stragglers } from "./stragglers.ts";
import { harmless } from "./stray-rejections.ts";
import type { SuspendedRuns } from "./suspended-runs.ts";
import { TIMEOUTS } from "./timeouts.ts";
import { captureAny, isLarge, revive } from "./values.ts";
import type { DurableJob, Job } from "./work-types.ts";

/** A job whose commit was refused at the quota runs again within this time. */
const POSTPONE_MS = 1000;

const SIGNAL_OF: unique symbol = Symbol("signal");

/** Shared by all jobs. V8 keeps accessors in its old generation, where a job's own would retain the whole attempt. */
const SIGNAL: PropertyDescriptor = {
  enumerable: true,
  configurable: true,
  get(this: { [SIGNAL_OF](): AbortSignal }): AbortSignal {
    return this[SIGNAL_OF]();
  },
};

/** An outcome that waits to be sent, with an upper bound on its encoded size. */
export interface Report {
  readonly job: Job;
  readonly outcome: AttemptOutcome;
  readonly bytes: number;
  /** What the handler has returned, even if that cannot be stored. */
  readonly result: unknown;
}

/** What an attempt needs from its worker. */
export interface AttemptOwner extends WorkerControl {
  readonly errors: ErrorReports;
  readonly suspended: SuspendedRuns;
  /** Called at most once. Without a report, the cluster learns of the end in another way. */
  attemptEnded(attempt: Attempt, report: Report | undefined): void;
  done(result: unknown, job: Job): void;
  /** The handler no longer takes a concurrency slot. It may be called again when an abandoned handler returns. */
  vacate(attempt: Attempt, isAbandoned: boolean): void;
  /** The handler has returned, but its children wait for free quota. Freeing some may take its concurrency slot. */
  lendSlot(attempt: Attempt): void;
  /** Makes the worker call the cluster. */
  wake(): void;
}

export class Attempt implements AttemptControl {
  readonly job: DurableJob;
  readonly owner: AttemptOwner;
  readonly session: SessionId;
  readonly taken: WorkReply["jobs"][number];
  readonly order: number = nextOrder();
  readonly locks: HandlerLocks = new HandlerLocks({ isOpen: false });
  readonly stragglers: Stragglers;
  timeLimitMs: number = Infinity;
  isHandlerRunning = false;
  /** Made on first use, because a signal costs more than the rest of a short job. */
  #controller: CheckedController | undefined;
  #abortReason: Error | undefined;
  #run: Run = PLAIN_RUN;
  #calls: JobCalls | undefined;
  /** Sends the report that waits for stragglers. */
  #heldReport: (() => void) | undefined;
  /** What the worker is to count once no report is held. */
  #slot: "taken" | "abandoned" | "free" = "taken";
  #timeLimit: Timer | undefined;
  #stopLimit: Timer | undefined;
  #span: TracedWork | undefined;
  #result: unknown;
  /**
   * A `stopping` attempt has been aborted like an `aborted` one, but still records its running steps for their undos.
   */
  #state: "live" | "stopping" | "aborted" | "ended" = "live";

  constructor(owner: AttemptOwner, session: SessionId, taken: Attempt["taken"]) {
    this.owner = owner;
    this.session = session;
    this.taken = taken;
    this.stragglers = new Stragglers(owner.connection.timers);
    const { id, key, group, attempt, token, slot, idempotencyKey, isUndoing = false } = taken;
    const calls = (): JobCalls => (this.#calls ??= this.#newCalls());
    // Handlers destructure and spread their job, so it has only own properties, and no method needs `this`.
    const job: Omit<DurableJob, "signal"> = {
      id,
      data: revive(taken.data, taken.buffers),
      key,
      group,
      attempt,
      token,
      slot,
      idempotencyKey: owner.connection.keyPrefix + idempotencyKey,
      isUndoing,
      progress: (value) => calls().progress(value),
      step: (name: string, run: unknown, options?: object) => calls().step(name, run as never, options),
      call: (name: string, command: unknown, input?: unknown, options?: object) =>
        calls().call(name, command, input, options),
      stream: (name, source, options) => calls().stream(name, source, options),
      version: (name, newest) => calls().version(name, newest),
      child: (name: string, queue: string, data: unknown, options?: object) =>
        calls().child(name, queue, data, options),
      sleep: (name, ms) => calls().sleep(name, ms),
      waitFor: (name, options) => calls().waitFor(name, options),
      commit: (request?: object) => calls().commit(request) as never,
    };
    this.job = Object.defineProperty(job, SIGNAL_OF, { value: () => this.#signal() }) as DurableJob;
    Object.defineProperty(job, "signal", SIGNAL);
    if (taken.parts === undefined) this.#openJournal();
  }

  get isLive(): boolean {
    this.#checkSession();
    return this.#state === "live";
  }

  get jobKey(): string {
    return this.taken.idempotencyKey!;
  }

  get holdsJob(): boolean {
    return this.isLive || this.#state === "stopping";
  }

  /** Never rejects. */
  async run(defaultLimitMs: number = Infinity): Promise<void> {
    const { owner } = this;
    const { handler } = owner;
    const { id, attempt, trace, timeLimitMs = defaultLimitMs } = this.taken;
    if (this.taken.parts !== undefined && !(await this.#loadData(this.taken.parts)))
      return this.suspend({ type: "handBack" });
    const loading = this.#run.load();
    if (loading !== undefined) {
      await loading;
      if (!this.isLive) return this.suspend({ type: "handBack" });
    }
    this.timeLimitMs = timeLimitMs;
    this.restartTimeLimit();
    this.isHandlerRunning = true;
    try {
      this.#span = tracing.tracer?.attempt({ queue: owner.queue, id, attempt, trace });
      const run = (): unknown =>
        this.#run instanceof UndoRun ? this.#undo(this.#run, handler) : inScope(this.locks, () => handler(this.job));
      const result = await (this.#span === undefined ? run() : this.#span.within(run));
      this.#handlerEnded();
      const steps = this.#run.finish(result);
      const commits = this.isLive ? this.#calls?.commitsEnded() : undefined;
      // A caller that awaits the result, and the next job with the same key, must see the handler's writes.
      const written = owner.connection.core.queue?.written();
      const rest = (commits ?? written) === undefined ? steps : Promise.all([steps, commits, written]);
      const sent = this.locks.writes.sent(owner.connection);
      // Whatever still runs may change the result.
      const returned = (rest ?? sent ?? this.#run.link?.sending) === undefined ? result : copyOf(result);
      if (rest !== undefined) await rest;
      if (sent !== undefined) await this.#outsideTimeLimit(sent);
      if (this.#state === "stopping") await new Promise<void>((resolve) => this.#run.stop(resolve));
      this.#run.succeed();
      // A child that the handler has not awaited is still added.
      const { link } = this.#run;
      if (link?.sending !== undefined) await link.sending;
      if (link?.lacksQuota) {
        owner.lendSlot(this);
        await link.awaitQuota();
      }
      if (link?.lacksQuota && this.isLive) this.#run.suspendForQuota();
      else {
        const sending = this.#returned(returned);
        if (sending !== undefined) await sending;
      }
    } catch (error) {
      this.#handlerEnded();
      const report = (): void => {
        this.#threw(error);
        if (this.#run.hasRunningSteps) this.abort(fenced(this));
        this.#vacate(false);
      };
      if (this.isLive && this.#isLast(isPermanent(error))) this.#run.link?.flushChildren();
      // A write that the handler has left behind must not land after those of the next attempt.
      const written = owner.connection.core.queue?.written();
      const sent = this.locks.writes.sent(owner.connection);
      if ((written ?? sent) === undefined) return this.#run.stop(report);
      return this.#run.stop(() => void Promise.all([written, sent && this.#outsideTimeLimit(sent)]).then(report));
    }
    this.#vacate(false);
  }

  /** The handler has kept its limit, and each of its writes has its own. */
  async #outsideTimeLimit(sent: Promise<unknown>): Promise<void> {
    this.stopTimeLimit();
    await sent;
    if (this.#state !== "ended") this.restartTimeLimit();
  }

  #openJournal(): void {
    if ((this.taken.journal ?? this.taken.steps) !== undefined) this.#calls ??= this.#newCalls();
  }

  /** Returns whether the handler may begin. */
  async #loadData(parts: Parts): Promise<boolean> {
    try {
      Object.assign(this.job, { data: revive(await receive(this, parts), this.taken.buffers) });
    } catch (error) {
      this.giveUp(error as Error);
      return false;
    }
    if (this.isLive) this.#openJournal();
    return this.isLive;
  }

  #newCalls(): JobCalls {
    const Kind = this.taken.isUndoing ? UndoRun : JournalRun;
    const run = new Kind(this);
    this.#run = run;
    return new JobCalls(this, run);
  }

  restartTimeLimit(): void {
    this.#timeLimit?.cancel();
    if (this.timeLimitMs !== Infinity)
      this.#timeLimit = this.owner.connection.timers.setTimer(this.timeLimitMs, () => this.#timeOut(), true);
  }

  stopTimeLimit(): void {
    this.#timeLimit?.cancel();
  }

  async addChildNow(child: JobRef): Promise<boolean> {
    return this.#run.link?.addChildNow(child) ?? false;
  }

  journalGrew(length: number): void {
    this.#run.link?.grownTo(length);
  }

  abort(reason: Error): void {
    if (this.#state !== "ended") this.#state = "aborted";
    this.#abortSignal(reason);
    this.#run.abort();
  }

  stop(failure?: string): void {
    if (this.#state !== "live") return;
    const reason = stopReasonOf(failure);
    if (failure !== undefined) this.owner.errors.report(reason, this.job, { isLastAttempt: true });
    if (this.#run.replay?.hasUndo !== true) return this.abort(reason);
    this.#state = "stopping";
    // A handler that ignores its signal must not hold up the undos for good.
    const giveUp = (): void => {
      this.#report({ ok: false, next: { type: "handBack" } });
      this.abort(reason);
      this.#vacate(this.isHandlerRunning);
    };
    this.#stopLimit = this.owner.connection.timers.setTimer(TIMEOUTS.stragglerMs, giveUp, true);
    this.#abortSignal(reason);
    this.#run.stop(() => {});
  }

  warn(error: Error): void {
    this.owner.errors.report(error, { ...this.job });
  }

  /** The attempt ends with its worker or session, so it has nothing to report. */
  revoke(reason: Error): void {
    if (this.owner.isClosing && this.#state !== "ended") this.#leaveBehind();
    this.#end(undefined);
    this.stopHolding();
    this.abort(reason);
  }

  /** A closing worker does not wait for stragglers. */
  stopHolding(): void {
    this.#heldReport?.();
  }

  committed(result: unknown): void {
    this.#span?.end("done");
    this.#warnOfUnasked();
    this.#end(undefined);
    this.#run.succeed();
    this.#run.abort();
    this.owner.done(result, this.job);
  }

  handBack(): void {
    this.#leaveBehind();
    this.#span?.end("aborted");
    this.#report({ ok: false, next: { type: "handBack" } });
    this.abort(
      new ViewstampError("Closed", "the worker is closing, so the job continues in another run of its handler"),
    );
  }

  resume(ms: number): void {
    this.owner.suspended.wake(this.taken.id, this.taken.token, ms);
    this.owner.wake();
  }

  abandon(error: Error): void {
    this.#threw(error);
    this.abort(error);
    this.#vacate(false);
  }

  giveUp(error: Error): void {
    if (!this.holdsJob) return;
    // The worker's next reply tells why the attempt has ended, and its handler keeps the job until it returns.
    if (hasCode(error, "Fenced")) return this.taken.isUndoing ? this.abort(error) : this.#run.abort();
    this.#threw(hasCode(error, "InvalidInput") ? new PermanentError(error.message, { cause: error }) : error);
    this.abort(error);
  }

  /** Ends an attempt whose handler has not begun, or will never continue. */
  suspend(next: NextRun, keepsSignal: boolean = false): void {
    const abort = (): void =>
      this.abort(new ViewstampError("Fenced", "the job is suspended, and will continue in another run of its handler"));
    this.#span?.end("sleeping");
    if (next.type === "suspend")
      this.owner.suspended.add(this.taken.id, this.taken.token, keepsSignal ? abort : undefined);
    this.#report({ ok: false, next });
    if (!keepsSignal) abort();
    this.#vacate(false);
  }

  /** Never rejects. The machine finishes the job once no undo is due. */
  async #undo(undoing: UndoRun, handler: (job: DurableJob) => unknown): Promise<void> {
    try {
      await undoing.run(() => handler(this.job));
      this.#span?.end("aborted");
      this.#report({ ok: false, next: { type: "handBack" } });
    } catch (error) {
      this.#threw(error);
    }
    this.abort(fenced(this));
  }

  /** Whatever still runs becomes a straggler, for which a closing worker keeps the job's key. */
  #leaveBehind(): void {
    this.#run.timedOut();
    if (this.isHandlerRunning) this.stragglers.add(this);
  }

  #handlerEnded(): void {
    this.isHandlerRunning = false;
    this.stragglers.delete(this);
    this.#run.handlerEnded();
  }

  #abortSignal(reason: Error): void {
    this.#span?.end("aborted");
    this.#abortReason ??= reason;
    this.#controller?.abort(harmless(this.#abortReason));
  }

  /** Returns a promise, which never rejects, while a large result is on its way. */
  #returned(result: unknown): Promise<void> | void {
    if (this.#state === "ended") return;
    this.#span?.end("done");
    this.#warnOfUnasked();
    this.#result = result;
    if (result === undefined) return this.#report({ ok: true });
    try {
      const maxBytes = Math.min(this.owner.connection.batchBytes, MAX_RESULT_BYTES);
      const { value, buffers, bytes } = captureAny(result, "the result", maxBytes);
      const outcome = { ok: true, result: value, ...(buffers && { buffers }) };
      if (isLarge(value)) return this.#sendLarge(outcome);
      this.#report(outcome, bytes + (buffers?.length ?? 0));
    } catch (thrown) {
      this.#lostResult(thrown);
    }
  }

  async #sendLarge(outcome: Omit<AttemptOutcome, "id" | "token">): Promise<void> {
    const upload = newUpload(this);
    this.stopTimeLimit();
    try {
      const staged = await stagePatiently(this, upload, () => upload.stage(this.owner.queue, outcome, "result"));
      // The machine frees the parts of a report that comes too late.
      if (this.#state === "ended") upload.release();
      else this.#report(staged, MAX_NOTE_LENGTH);
    } catch (error) {
      if (this.isLive && isUnstorable(error)) this.#lostResult(error);
      else this.#report({ ok: false, next: { type: "handBack" } });
    }
  }

  /**
   * Another attempt would repeat work that has succeeded. So a job without steps is done, and the machine fails one
   * with steps for good, which lets a retry finish it.
   */
  #lostResult(thrown: unknown): void {
    const error = textOf(thrown instanceof ViewstampError ? thrown.message : thrown);
    const fails = (this.#run.link?.received ?? 0) > 0 || this.taken.steps !== undefined;
    const { id } = this.taken;
    this.#report({ ok: true, error });
    const reason = fails
      ? new ViewstampError("InvalidInput", RESULT_NOT_STORED + error, { data: { id } })
      : resultNotStored(id, error);
    this.owner.errors.report(reason, this.job, { isLastAttempt: fails });
  }

  #threw(error: unknown): void {
    // The refusal of a commit inside a step reaches the handler as a copy.
    const chain = chainOf(error, originalOf);
    const refusal = this.#calls?.refusal;
    const { isFinal, hint, warning, ...journalFields } = verdictOn(error, this.#run.replay, this);
    const lacksQuota = refusal !== undefined && chain.has(refusal.error);
    // With a small `maxBodyBytes` the report must still fit into a command.
    const maxLength = this.owner.connection.batchBytes / 8;
    const hinted = hint && `${textOf(error).slice(0, SHOWN_ERROR_LENGTH)}; ${hint}`;
    const text = textOf(hinted ?? error).slice(0, maxLength);
    if (warning !== undefined && this.isLive && !lacksQuota)
      this.owner.errors.reportOnce(`${warning[0]} ${this.jobKey}`, warning[1], this.job);
    if (!isFinal && (error instanceof RetryAfter || lacksQuota)) {
      this.#span?.end("postponed");
      if (error instanceof RetryAfter)
        return this.#report({ ok: false, next: { type: "retry", ms: error.ms }, ...journalFields });
      const type = refusal?.isOwnQueue ? "crowded" : "retry";
      const ms = Math.ceil(POSTPONE_MS * (0.5 + this.owner.connection.timers.random() / 2));
      this.owner.refused(refusal?.error);
      return this.#report({ ok: false, error: text, next: { type, ms }, ...journalFields });
    }
    const original = reportedFor(error);
    this.#span?.end("failed", original);
    const detail = detailOf(original, reportedFor)?.slice(0, maxLength);
    const isLastAttempt = this.isLive && this.#isLast(isFinal || hasCode(error, "JobOutOfRoom"));
    const isAtQuota = this.taken.isUndoing && [...chain].some((one) => quotaRefusalIn(one) === "state");
    const next: NextRun | undefined = isFinal ? { type: "fail" } : isAtQuota ? { type: "crowded", ms: 0 } : undefined;
    this.#report({ ok: false, error: text, detail, next, ...journalFields });
    if (this.#abortReason === undefined) this.owner.errors.report(original, this.job, { detail, isLastAttempt });
  }

  /** Only the machine knows when an undo has had its last try, and it reports that itself. */
  #isLast(isFinal: boolean): boolean {
    const { isUndoing, isLast, wasCutOff } = this.taken;
    const { replay } = this.#run;
    const hasRenewed = wasCutOff ? replay?.hasNewStep : replay?.hasRenewed;
    return !isUndoing && (isFinal || (isLast === true && hasRenewed !== true));
  }

  #timeOut(): void {
    const { isLive, timeLimitMs } = this;
    this.#run.timedOut();
    if (isLive && this.#run.stopWaiting()) return;
    if (this.isHandlerRunning) this.stragglers.add(this);
    const message = `${TIME_LIMIT_EXCEEDED} of ${timeLimitMs} ms`;
    const error = new ViewstampError("Timeout", message, { data: { timeLimitMs } });
    this.#span?.end("failed", error);
    const report = (): void => {
      this.abort(error);
      this.#report({ ok: false, error: message, forgets: this.#run.replay?.forgottenBy(new Set()) });
      if (isLive) this.owner.errors.report(error, this.job, { isLastAttempt: this.#isLast(false) });
      this.#vacate(this.isHandlerRunning);
    };
    if (this.#run.replay?.hasUndo !== true) return report();
    if (isLive) this.#state = "stopping";
    this.#abortSignal(error);
    this.#run.stop(report);
  }

  #warnOfUnasked(): void {
    const names = this.#run.replay?.unaskedNames;
    if (!names?.length || !this.isLive) return;
    const error = notAsked(names);
    // A deploy may have renamed a step of many sleeping jobs, so we report each message only once.
    this.owner.errors.reportOnce(error.message, error, this.job);
  }

  #report(fields: Omit<AttemptOutcome, "id" | "token">, resultBytes = 0): void {
    this.#end(this.#reportOf(fields, resultBytes));
  }

  #reportOf({ forgets = [], cleanup = [], ...fields }: Omit<AttemptOutcome, "id" | "token">, resultBytes = 0): Report {
    const { id, token } = this.taken;
    const { error = "", detail = "", next } = fields;
    const characters = id.length + error.length + detail.length + (next ? JSON.stringify(next).length : 0);
    return {
      job: this.job,
      result: this.#result,
      outcome: { id, token, ...fields, ...(forgets.length > 0 && { forgets }), ...(cleanup.length > 0 && { cleanup }) },
      bytes: 64 + 3 * characters + 4 * (forgets.length + cleanup.length) + resultBytes,
    };
  }

  #end(report: Report | undefined): void {
    if (this.#state === "ended") return;
    this.#state = "ended";
    this.#stopLimit?.cancel();
    const late = report && this.stragglers.ended((step) => this.#mustOutwait(step, report.outcome));
    if (late === undefined || this.owner.isClosing) return this.owner.attemptEnded(this, report);
    this.#heldReport = () => {
      this.#heldReport = undefined;
      this.owner.attemptEnded(this, report);
      if (this.#slot !== "taken") this.#vacate(this.#slot === "abandoned");
    };
    void late.then(() => this.stopHolding());
  }

  /**
   * The report lets the next job of the key begin, or the next try of a step or an undo. None of them may overlap a
   * straggler. Without a `step`, that is the handler.
   */
  #mustOutwait(step: string | undefined, { ok, next }: AttemptOutcome): boolean {
    if (this.taken.key !== undefined || this.taken.isUndoing) return true;
    if (step === undefined || ok) return false;
    if (next?.type === "suspend") return this.#run.awaits(step);
    // The undos of a job that has failed for good have waited already.
    return next === undefined ? !this.#isLast(false) : next.type !== "fail";
  }

  #vacate(isAbandoned: boolean): void {
    this.#timeLimit?.cancel();
    this.#slot = isAbandoned ? "abandoned" : "free";
    this.owner.vacate(this, isAbandoned || this.#heldReport !== undefined);
  }

  /** Reading the session checks the clock. A listener of its end can ask before the worker has revoked this attempt. */
  #checkSession(): void {
    if (this.owner.connection.core.session?.id === this.session || this.#state !== "live") return;
    this.abort(
      new ViewstampError("SessionExpired", "the worker's session was lost, so another worker may run the job"),
    );
  }

  #signal(): AbortSignal {
    this.#controller ??= checkedController(() => this.#checkSession());
    this.#checkSession();
    if (this.#abortReason !== undefined) this.#controller.abort(harmless(this.#abortReason));
    return this.#controller.signal;
  }
}

function stopReasonOf(failure: string | undefined): ViewstampError {
  if (failure === undefined) return new ViewstampError("JobCancelled", "the job was cancelled");
  return new ViewstampError(failure.startsWith("JobOutOfRoom") ? "JobOutOfRoom" : "InvalidInput", failure);
}

export function resultNotStored(id: string, reason: string): ViewstampError {
  const message = `job ${JSON.stringify(id)} is done, but its result was not stored: ${reason}`;
  return new ViewstampError("InvalidInput", message, { data: { id } });
}
