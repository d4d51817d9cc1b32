/**
 * Estimates how much the state has grown since its size was last measured, so that the memory quota applies between
 * measurements too. Each command is assumed to add its input, plus a *budget* that is learned from the measurements.
 * Each handler has its own budget, so a bulk load does not make cheap commands look expensive.
 * @module
 */
import type { Callee } from "../../protocol/machine-memory.ts";

/**
 * If a measurement finds no growth beyond the inputs, each budget is divided by the number of commands measured, or by
 * this number if it is larger.
 */
const BUDGET_DECAY = 8;

/** A number of entries, and the memory that their inputs take. */
interface Growth {
  commands: number;
  bytes: number;
}

interface Tally extends Growth {
  budget: number;
  /** The part that the running measurement covers. */
  covered: Growth;
}

export class GrowthEstimate {
  /** At most one tally for each command handler of this build, and one for all other entries. */
  readonly #tallies: Map<Callee | undefined, Tally> = new Map();
  /** The budget of a handler that has not run yet. */
  #firstBudget: number;
  /** The number of entries that no finished measurement covers. */
  commands = 0;
  /** The bytes that those entries may have added to machines that do not count their own memory. */
  bytes = 0;

  constructor(firstBudget: number) {
    this.#firstBudget = firstBudget;
  }

  budgetOf(callee: Callee | undefined): number {
    return this.#tallies.get(callee)?.budget ?? this.#firstBudget;
  }

  add(callee: Callee | undefined, commands: number, bytes: number): void {
    let tally = this.#tallies.get(callee);
    if (tally === undefined) {
      tally = { commands: 0, bytes: 0, budget: this.#firstBudget, covered: { commands: 0, bytes: 0 } };
      this.#tallies.set(callee, tally);
    }
    tally.commands += commands;
    tally.bytes += bytes;
    this.commands += commands;
    if (callee?.isCounted !== true) this.bytes += bytes + commands * tally.budget;
  }

  measuring(): void {
    for (const tally of this.#tallies.values()) tally.covered = { commands: tally.commands, bytes: tally.bytes };
  }

  /** Adjusts the budgets: scales them down if their sum was too high, and spreads any excess growth evenly. */
  measured(grownBytes: number): void {
    const ran = [...this.#tallies.values()].filter(({ covered }) => covered.commands > 0);
    const sum = (of: (tally: Tally) => number): number => ran.reduce((total, tally) => total + of(tally), 0);
    const commands = sum(({ covered }) => covered.commands);
    if (commands === 0) return;
    const beyondInputs = grownBytes - sum(({ covered }) => covered.bytes);
    const allowed = sum(({ covered, budget }) => covered.commands * budget);
    const decay = 1 / Math.max(BUDGET_DECAY, commands);
    const factor = beyondInputs >= allowed ? 1 : Math.max(decay, beyondInputs / allowed);
    const excess = Math.max(0, beyondInputs - allowed) / commands;
    for (const tally of ran) tally.budget = Math.floor(tally.budget * factor + excess);
    this.#firstBudget = Math.floor(this.#firstBudget * decay);
    this.#dropCovered();
  }

  /**
   * A first measurement derives the budgets from the whole history. Otherwise a restarted node would assume the
   * largest size for every command.
   */
  measuredFirst(stateBytes: number, entries: number): void {
    if (entries === 0) return;
    const lowered = (budget: number): number =>
      Math.floor(Math.max(Math.min(stateBytes / entries, budget), budget / Math.max(BUDGET_DECAY, entries)));
    for (const tally of this.#tallies.values()) tally.budget = lowered(tally.budget);
    this.#firstBudget = lowered(this.#firstBudget);
    this.#dropCovered();
  }

  #dropCovered(): void {
    this.bytes = 0;
    for (const [callee, tally] of this.#tallies) {
      this.commands -= tally.covered.commands;
      tally.commands -= tally.covered.commands;
      tally.bytes -= tally.covered.bytes;
      if (callee?.isCounted !== true) this.bytes += tally.bytes + tally.commands * tally.budget;
    }
  }
}
