/**
 * The memory of a cluster's machines. A machine with an `Account` counts its own, and the others are measured.
 * @module
 */
import type { Counted, MachineMemory, Measured, MemoryUse } from "../protocol/machine-memory.ts";
import type { Router } from "./router.ts";

const LISTED_QUEUES = 5;

export class CombinedMemory implements MachineMemory {
  readonly #router: Router;
  readonly #measuredBytes: Map<string, number> = new Map();

  constructor(router: Router) {
    this.#router = router;
  }

  *measure(): Generator<Measured, undefined, undefined> {
    for (const runner of this.#router.running) {
      if (runner.account !== undefined) continue;
      const isLocks = runner.chain.some(({ commands }) => Object.values(commands).some(({ reserve }) => reserve));
      try {
        let bytes = 0;
        for (const step of runner.measure()) {
          bytes += step.bytes;
          yield { ...step, isLocks };
        }
        this.#measuredBytes.set(runner.name, bytes);
      } catch {
        // A state that cannot be measured cannot be saved either, and the failed snapshot is reported.
      }
    }
    return undefined;
  }

  counted(): Counted {
    const sum = { bytes: 0, lockBytes: 0, droppableBytes: 0, backlogBytes: 0 };
    for (const { account, state } of this.#router.running) {
      if (account === undefined) continue;
      const droppableBytes = account.droppableBytes?.(state) ?? 0;
      sum.bytes += account.bytes(state) - droppableBytes;
      sum.droppableBytes += droppableBytes;
      sum.lockBytes += account.lockBytes?.(state) ?? 0;
      sum.backlogBytes += account.backlogBytes?.(state) ?? 0;
    }
    return sum;
  }

  backlogOf(queue: string): number {
    return this.#router.running.reduce(
      (sum, { account, state }) => sum + (account?.backlogBytes?.(state, queue) ?? 0),
      0,
    );
  }

  machines(): MemoryUse[] {
    return this.#router.running.flatMap(({ name: machine, account, state }) => {
      const bytes = account?.bytes(state) ?? this.#measuredBytes.get(machine);
      return bytes === undefined ? [] : { machine, bytes };
    });
  }

  uses(): MemoryUse[] {
    const queues = this.#router.running.flatMap(({ name: machine, account, state }) =>
      Array.from(account?.parts?.(state) ?? [], ([queue, bytes]) => ({ machine, queue, bytes })),
    );
    return [...this.machines().sort(largestFirst), ...queues.sort(largestFirst).slice(0, LISTED_QUEUES)];
  }
}

function largestFirst(a: MemoryUse, b: MemoryUse): number {
  return b.bytes - a.bytes;
}
