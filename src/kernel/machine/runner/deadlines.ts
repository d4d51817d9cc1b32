/**
 * Calls a machine's hooks `deadline` and `calendarDeadline`, which say when its next `tick` is due. Every command needs
 * their results, so these are cached if the state has tables. A write to anything that a hook has read invalidates its
 * result.
 * @module
 */
import type { EntryContext } from "../../protocol/machine.ts";
import type { Parts } from "../definitions/parts.ts";
import type { HandlerRules } from "../handlers/rules.ts";
import { TableReadIndex } from "../read-sets/read-index.ts";
import type { MachineInstance } from "./instance.ts";
import { occasionOf, runReadingHook } from "./steps.ts";

export type DeadlineHook = "deadline" | "calendarDeadline";

interface Cached {
  readonly parts: Parts;
  readonly rules: HandlerRules;
  readonly result: unknown;
}

export class DeadlineCache {
  readonly #machine: MachineInstance;
  readonly #cached: Map<DeadlineHook, Cached> = new Map();
  /** Tracks what the hooks have read. A table can have only one watcher, so the primary's live queries share this. */
  #reads: TableReadIndex<unknown> | undefined;

  constructor(machine: MachineInstance) {
    this.#machine = machine;
  }

  /** See `MachineUpdates.readIndex`. */
  openReadIndex<Query>(): TableReadIndex<Query> {
    this.#reads?.close();
    const reads = new TableReadIndex<Query>(this.#machine);
    this.#reads = reads as TableReadIndex<unknown>;
    return reads;
  }

  /** Drops the reference to the old state. A backup would otherwise keep that state in memory until its next tick. */
  stateReplaced(): void {
    if (this.#reads?.isClosed === false) this.#reads.follow();
  }

  /** Returns the hook's result. Execution depends on it, so the cache must be exact. @throws what the hook throws */
  result(hook: DeadlineHook, context: EntryContext | undefined): unknown {
    const machine = this.#machine;
    const { parts, rules } = machine;
    const call = (state: object): unknown => parts[hook]?.(state);
    // At older feature levels a library could read the clock undetected, so the result cannot be cached.
    if (machine.tables === undefined || !rules.reachesLibraries) return runReadingHook(machine, call, context);
    const reads = this.#reads?.isClosed === false ? this.#reads : this.openReadIndex();
    const cached = this.#cached.get(hook);
    if (reads.isCurrent(hook) && cached?.parts === parts && cached.rules === rules) return cached.result;
    this.#cached.delete(hook);
    let isPure = true;
    const occasion = { ...(context && occasionOf(machine, context)), onImpure: () => void (isPure = false) };
    const result = reads.recordHook(hook, () => runReadingHook(machine, call, occasion));
    if (isPure && reads.hasTables && Object(result) !== result) this.#cached.set(hook, { parts, rules, result });
    return result;
  }
}
