/**
 * Executes one machine's ticks, and tells when the next one is due.
 * @module
 */
import type { EntryContext, Notice, Tick, TickNeed } from "../../protocol/machine.ts";

import { DeadlineCheck } from "./deadline-check.ts";
import type { MachineInstance } from "./instance.ts";
import { beginStep, handlersDate, openOutbox, runChangingHook, runReadingHook } from "./steps.ts";

export class Ticks {
  readonly check: DeadlineCheck;
  readonly #machine: MachineInstance;
  /** The replicated time of the last tick entry, due or not. */
  #lastEntryAt = 0;
  /** The replicated time of the last call of `tick`. */
  #tickedAt = 0;
  /** Whether the deadline has been in the past ever since that call. */
  #isBehind = false;

  constructor(machine: MachineInstance) {
    this.#machine = machine;
    this.check = new DeadlineCheck(machine.faults);
  }

  get hasFailed(): boolean {
    return this.#machine.faults.hooks.tickDelayMs !== undefined;
  }

  /** See `Outboxes.whyTicksWait`. */
  get whyHeld(): string | undefined {
    const { parts, machines } = this.#machine;
    return parts.queues && parts.tick && machines.outboxes?.whyTicksWait(machines, parts.queues);
  }

  /** A tick entry reaches every machine, so `due` does nothing unless the deadline of this machine has passed. */
  execute(context: EntryContext, tick: Tick): readonly Notice[] {
    const machine = this.#machine;
    const { parts } = machine;
    this.#lastEntryAt = context.now;
    if (context.viewstamp.seqno === 1) machine.beginAt(handlersDate(context));
    if (tick.kind === "quota") return this.#freeQuota(context, tick.body);
    if (tick.kind === "uptime") parts.countDowntime?.(machine.state, tick.downtimeMs, tick.uptime);
    if (tick.kind === "uptime" && parts.unproved && machine.machines.hasLevel(parts.unproved.since))
      parts.unproved.count(machine.state, tick.unprovedMs ?? 0);
    if (tick.kind !== "due") return [];
    const due = this.#ownDeadline(context.calendarOffset, context);
    if (due === undefined || due > context.now) return [];
    const step = beginStep(machine, context, "");
    this.#tickedAt = context.now;
    const outbox = openOutbox(machine, "tick");
    const notices = runChangingHook(machine, "tick", context, (state) => parts.tick?.(state, step), outbox);
    this.#isBehind = machine.isUsers;
    if (this.#isBehind) this.#presentDeadline(context.calendarOffset);
    return notices;
  }

  /** A tick before each command would make commands wait for a machine's whole backlog, or for its failures. */
  need(now: number, calendarOffset: number | undefined): TickNeed {
    const due = this.#presentDeadline(calendarOffset);
    if (this.hasFailed || this.#isBehind) return "exempt";
    if (due === undefined) return this.whyHeld === undefined ? "notDue" : "exempt";
    return due <= now ? "due" : "notDue";
  }

  /**
   * When the primary should append a tick. While `tick` throws that is later than the deadline, or the log would fill.
   */
  nextDeadline(calendarOffset: number | undefined, minDelayMs: number): number | undefined {
    const { hooks } = this.#machine.faults;
    const due = this.#presentDeadline(calendarOffset);
    const delayMs = hooks.tickDelayMs;
    // A command, or the failed tick itself, has cleared the deadline. No further tick will run, so the reported problem
    // is cleared here.
    if (due === undefined) hooks.succeeded("tick");
    return due !== undefined && delayMs !== undefined && due <= this.#tickedAt
      ? this.#tickedAt + Math.max(delayMs, minDelayMs)
      : due;
  }

  #freeQuota(context: EntryContext, body: object): readonly Notice[] {
    const { account, state, faults } = this.#machine;
    if (account?.onTick === undefined) return [];
    const step = beginStep(this.#machine, context, "");
    faults.guard("drop", context.viewstamp, () => account.onTick?.(state, body, step));
    return step.end();
  }

  /** Reads the deadline between steps, and notes when the machine has caught up. */
  #presentDeadline(calendarOffset: number | undefined): number | undefined {
    const due = this.#ownDeadline(calendarOffset);
    if (due === undefined || due > this.#tickedAt) this.#isBehind = false;
    return due;
  }

  /** The earlier of the machine's two deadlines, in replicated time. */
  #ownDeadline(calendarOffset: number | undefined, context?: EntryContext): number | undefined {
    if (this.#machine.parts.tick === undefined || this.#machine.lacksDate(calendarOffset)) return undefined;
    const due = this.#deadline("deadline", calendarOffset, context);
    const date = this.#deadline("calendarDeadline", calendarOffset, context);
    const first = Math.min(due, date - (calendarOffset ?? 0));
    return first === Number.POSITIVE_INFINITY || this.whyHeld !== undefined ? undefined : first;
  }

  #deadline(
    hook: "deadline" | "calendarDeadline",
    calendarOffset: number | undefined,
    context: EntryContext | undefined,
  ): number {
    const { parts, faults, isUsers, step } = this.#machine;
    const read = (): unknown => runReadingHook(this.#machine, (state) => parts[hook]?.(state), context);
    const time = parts[hook] && faults.guardHook(hook, undefined, read);
    if (isUsers) this.check.saw(hook, time, Math.max(this.#lastEntryAt, step.now), calendarOffset);
    return finiteOrNever(time);
  }
}

function finiteOrNever(time: unknown): number {
  return typeof time === "number" && Number.isFinite(time) ? time : Number.POSITIVE_INFINITY;
}
