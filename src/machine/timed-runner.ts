/**
 * Runs a machine under the driver's stopwatch, so that a pause can be blamed on the code that caused it.
 * @module
 */
import type { Call } from "../protocol/calls.ts";
import type { Applied, EntryContext, Gauge, MachineWork, Notice, Stopwatch, Tick } from "../protocol/machine.ts";
import type { SessionId } from "../protocol/session.ts";
import type { Rules } from "./handler-run.ts";
import type { QueryRequest } from "./interceptor.ts";
import { MachineRunner } from "./runner.ts";

/** A tick that throws is repeated no sooner than after this many times its duration. */
const TICK_SPACING = 20;

export class TimedRunner extends MachineRunner {
  stopwatch: Stopwatch = { spentMs: 0, time: (_machine, _work, run) => run() };
  #lastTickMs = 0;

  override execute(call: Call, session: SessionId, context: EntryContext): Applied {
    return this.stopwatch.time(this.name, "command", () => super.execute(call, session, context), call.name);
  }

  override ask(call: Call, request: QueryRequest): Uint8Array {
    return this.stopwatch.time(this.name, "query", () => super.ask(call, request), call.name);
  }

  override tick(context: EntryContext, tick: Tick): readonly Notice[] {
    const before = this.stopwatch.spentMs;
    const notices = this.stopwatch.time(this.name, "tick", () => super.tick(context, tick));
    if (tick.kind === "due") this.#lastTickMs = this.stopwatch.spentMs - before;
    return notices;
  }

  override nextDeadline(calendarOffset: number | undefined): number | undefined {
    const minDelayMs = Math.floor(TICK_SPACING * this.#lastTickMs);
    return this.stopwatch.time(this.name, "hook", () => super.nextDeadline(calendarOffset, minDelayMs), "deadline");
  }

  override gauges(now: number, calendarOffset: number | undefined): readonly Gauge[] {
    return this.stopwatch.time(this.name, "hook", () => super.gauges(now, calendarOffset), "gauges");
  }

  override outstanding(session: SessionId): readonly Uint8Array[] {
    return this.stopwatch.time(this.name, "hook", () => super.outstanding(session), "notices");
  }

  override changedNames(after: number): readonly string[] | undefined {
    return this.stopwatch.time(this.name, "hook", () => super.changedNames(after), "changedNames");
  }

  override endSession(session: SessionId, isLost: boolean, context: EntryContext): readonly Notice[] {
    return this.stopwatch.time(this.name, "sessionEnded", () => super.endSession(session, isLost, context));
  }

  override migrated(version: number, rules: Rules, context?: EntryContext): object | undefined {
    return this.stopwatch.time(this.name, "migrate", () => super.migrated(version, rules, context));
  }

  override dryRun(): Generator<number, boolean> {
    return this.#timeSteps("migrate", super.dryRun());
  }

  override snapshot(): Iterator<Uint8Array> {
    const values = this.stopwatch.time(this.name, "snapshot", () => super.snapshot());
    return this.#timeSteps("snapshot", values);
  }

  #timeSteps<Steps extends Iterator<unknown>>(work: MachineWork, steps: Steps): Steps {
    const next = steps.next.bind(steps);
    return Object.assign(steps, { next: () => this.stopwatch.time(this.name, work, next) });
  }
}
