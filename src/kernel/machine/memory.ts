/**
 * Adds up the memory that the states of all machines take, for the quota and for `status`. A machine with an `Account`
 * counts its own memory as it changes. The others are measured by walking their state.
 * @module
 */
import type { Reserve } from "../protocol/access.ts";
import { calleeOf } from "../protocol/calls.ts";
import {
  type Callee,
  type Counted,
  type MachineMemory,
  type Measured,
  type MemoryUse,
  measureEncoded,
  NOTHING_COUNTED,
  type Overhead,
} from "../protocol/machine-memory.ts";
import { featureLevel, SYSTEM_MACHINE } from "../protocol/machine-versions.ts";
import type { SessionId } from "../protocol/session.ts";
import { tryDecodeCall } from "./contracts/interceptor.ts";
import type { QuotaSource, Services } from "./contracts/services.ts";
import { GUARD_BYTES, PlainState } from "./plain/plain-state.ts";
import type { Router } from "./router.ts";
import { measureState } from "./runner/gauges.ts";

const LISTED_QUEUES = 5;

export class CombinedMemory implements MachineMemory, QuotaSource {
  readonly #router: Router;
  readonly #services: Services;
  readonly #measuredBytes: Map<string, number> = new Map();

  constructor(router: Router, services: Services) {
    this.#services = services;
    this.#router = router;
  }

  *measure(): Generator<Measured, undefined, undefined> {
    for (const runner of this.#router.running) {
      if (runner.account !== undefined) continue;
      const isReserved = runner.reserves.length > 0;
      try {
        let bytes = 0;
        for (const step of measureState(runner)) {
          bytes += step.bytes;
          yield { ...step, isReserved };
        }
        this.#measuredBytes.set(runner.name, bytes);
      } catch {
        // A state that cannot be measured cannot be saved either, and the failed snapshot is reported.
      }
    }
    return undefined;
  }

  counted(): Counted {
    const sum: Record<keyof Counted, number> & Record<string, unknown> = { ...NOTHING_COUNTED };
    for (const { account, state } of this.#router.running) {
      if (account === undefined) continue;
      sum.bytes += account.bytes(state);
      const counted = account.count?.(state);
      for (const name in counted) {
        const figure = counted[name as keyof typeof counted];
        // Of a figure that is no number, the first counts.
        sum[name] = typeof figure === "number" ? Number(sum[name] ?? 0) + figure : (sum[name] ?? figure);
      }
    }
    sum.bytes -= sum.droppableBytes;
    return sum;
  }

  bytes(): number {
    return this.machines().reduce((sum, { bytes }) => sum + bytes, 0);
  }

  calleeOf(command: Uint8Array): Callee | undefined {
    const callee = calleeOf(this.unwrapped(command));
    return callee && this.#router.find(callee.machine)?.callee(callee.name);
  }

  expectedBytes(command: Uint8Array): number {
    const content = this.#contentOf(command);
    if (typeof content === "number") return inputBytes(command, this.#overheadOf(command)) + content;
    // Only one level of wrapping is executed.
    const inner = this.#contentOf(content);
    return (
      inputBytes(command) + inputBytes(content, this.#overheadOf(content)) + (typeof inner === "number" ? inner : 0)
    );
  }

  #overheadOf(command: Uint8Array): Overhead | undefined {
    const callee = calleeOf(command);
    return callee && this.#router.find(callee.machine)?.state instanceof PlainState ? GUARD_BYTES : undefined;
  }

  get featureLevel(): number {
    return featureLevel(this.#router.running);
  }

  get running(): QuotaSource["running"] {
    return this.#router.running;
  }

  unwrapped(command: Uint8Array): Uint8Array {
    const content = calleeOf(command)?.machine === SYSTEM_MACHINE ? this.#contentOf(command) : 0;
    return typeof content === "number" ? command : content;
  }

  hint(command: Uint8Array, name: string, session: SessionId): unknown {
    const callee = calleeOf(command);
    const input = (): unknown => tryDecodeCall(command)?.input;
    return callee && this.#router.find(callee.machine)?.calls.hint(callee.name, name, input, session);
  }

  /** The command that this one wraps, or else its overhead. */
  #contentOf(command: Uint8Array): Uint8Array | number {
    if (calleeOf(command)?.machine === SYSTEM_MACHINE) return this.#services.contentOf(tryDecodeCall(command)?.input);
    return Number(this.hint(command, "overhead", "") ?? 0);
  }

  machines(): MemoryUse[] {
    return this.#router.running.flatMap(({ name: machine, account, state }) => {
      const bytes = account?.bytes(state) ?? this.#measuredBytes.get(machine);
      return bytes === undefined ? [] : { machine, bytes };
    });
  }

  get reserves(): readonly Reserve[] {
    return [...new Set(this.#router.running.flatMap(({ reserves }) => reserves))];
  }

  adviceOf(use: MemoryUse | undefined): string {
    const runner = use && this.#router.find(use.machine);
    return runner?.account?.advice?.(use!.bytes, runner.gauges(0, undefined)) ?? "";
  }

  uses(): MemoryUse[] {
    const queues = this.#router.running.flatMap(({ name: machine, account, state }) =>
      Array.from(account?.parts?.(state) ?? [], ([queue, bytes, isHeldBack]) => ({
        machine,
        queue,
        bytes,
        ...(isHeldBack && { isHeldBack }),
      })),
    );
    const largest = queues.sort(largestFirst).splice(0, LISTED_QUEUES);
    const heldBack = queues.filter(({ isHeldBack }) => isHeldBack).slice(0, LISTED_QUEUES);
    return [...this.machines().sort(largestFirst), ...largest, ...heldBack];
  }
}

function largestFirst(a: MemoryUse, b: MemoryUse): number {
  return b.bytes - a.bytes;
}

function inputBytes(body: Uint8Array, overhead?: Overhead): number {
  try {
    return measureEncoded(body, overhead);
  } catch {
    // A body that does not decode is never executed, and so adds nothing.
    return 0;
  }
}
