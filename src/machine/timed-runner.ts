/**
 * Runs a machine under the driver's stopwatch, so that a pause can be blamed on the code that caused it.
 * @module
 */
import type { Call } from "../protocol/calls.ts";
import type { Applied, EntryContext, MachineWork, Notice, Stopwatch } from "../protocol/machine.ts";
import type { SessionId } from "../protocol/session.ts";
import type { QueryRequest } from "./interceptor.ts";
import { MachineRunner } from "./runner.ts";

export class TimedRunner extends MachineRunner {
  stopwatch: Stopwatch = { time: (_machine, _work, run) => run() };

  override execute(call: Call, session: SessionId, context: EntryContext): Applied {
    return this.stopwatch.time(this.name, "command", () => super.execute(call, session, context), call.name);
  }

  override ask(call: Call, request: QueryRequest): Uint8Array {
    return this.stopwatch.time(this.name, "query", () => super.ask(call, request), call.name);
  }

  override tick(context: EntryContext): readonly Notice[] {
    return this.stopwatch.time(this.name, "tick", () => super.tick(context));
  }

  override endSession(session: SessionId, isLost: boolean, context: EntryContext): readonly Notice[] {
    return this.stopwatch.time(this.name, "sessionEnded", () => super.endSession(session, isLost, context));
  }

  override migrated(version: number): object | undefined {
    return this.stopwatch.time(this.name, "migrate", () => super.migrated(version));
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
