/**
 * The memory of a cluster's machines. A machine with an `Account` counts its own, and the others are measured.
 * @module
 */
import { calleeOf } from "../protocol/calls.ts";
import type { Gauge } from "../protocol/machine.ts";
import {
  type Callee,
  type Claim,
  type Counted,
  type MachineMemory,
  type Measured,
  type MemoryUse,
  measureEncoded,
  NOTHING_COUNTED,
  type Overhead,
  type SetAside,
} from "../protocol/machine-memory.ts";
import type { SessionId } from "../protocol/session.ts";
import { type InterceptingMachine, tryDecodeCall } from "./interceptor.ts";
import { GUARD_BYTES, PlainState } from "./plain/plain-state.ts";
import type { Router } from "./router.ts";
import { measureState } from "./runner/gauges.ts";

type Figure = Exclude<keyof Counted, "bytes" | "work">;

const LISTED_QUEUES = 5;
/** The largest command that may use the reserve for an undo. */
const MAX_UNDO_WRITE_BYTES = 1024;

export class CombinedMemory implements MachineMemory {
  readonly #router: Router;
  readonly #intercepting: InterceptingMachine | undefined;
  readonly #measuredBytes: Map<string, number> = new Map();

  constructor(router: Router, intercepting: InterceptingMachine | undefined) {
    this.#intercepting = intercepting;
    this.#router = router;
  }

  *measure(): Generator<Measured, undefined, undefined> {
    for (const runner of this.#router.running) {
      if (runner.account !== undefined) continue;
      const isLocks = runner.chain.some(({ commands }) => Object.values(commands).some(({ reserve }) => reserve));
      try {
        let bytes = 0;
        for (const step of measureState(runner)) {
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
    const sum = { ...NOTHING_COUNTED };
    for (const { account, state } of this.#router.running) {
      if (account === undefined) continue;
      sum.bytes += account.bytes(state);
      const counted = account.count?.(state);
      sum.work ??= counted?.work;
      for (const name in counted) if (name !== "work") sum[name as Figure] += counted[name as Figure] ?? 0;
    }
    sum.bytes -= sum.droppableBytes;
    return sum;
  }

  bytes(): number {
    return this.machines().reduce((sum, { bytes }) => sum + bytes, 0);
  }

  calleeOf(command: Uint8Array): Callee | undefined {
    const outer = calleeOf(command);
    const content = outer?.machine === this.#intercepting?.name ? this.#contentOf(command) : 0;
    const callee = typeof content === "number" ? outer : calleeOf(content);
    return callee && this.#router.find(callee.machine)?.callee(callee.name);
  }

  backlogOf(queue: string): number {
    return this.#router.running.reduce((sum, { account, state }) => sum + (account?.backlogOf?.(state, queue) ?? 0), 0);
  }

  idBytesOf(queue: string): number {
    return this.#router.running.reduce((sum, { account, state }) => sum + (account?.idBytesOf?.(state, queue) ?? 0), 0);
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

  claimOf(command: Uint8Array, session: SessionId): Claim | undefined {
    const content = this.#contentOf(command);
    const body = typeof content === "number" ? command : content;
    const callee = calleeOf(body);
    const input = (): unknown => tryDecodeCall(body)?.input;
    const claim = callee && this.#router.find(callee.machine)?.calls.hint(callee.name, "claim", input, session);
    if (claim !== undefined || body.length > MAX_UNDO_WRITE_BYTES) return claim as Claim | undefined;
    return this.#router.running.some(({ account, state }) => account?.runsUndo?.(state, session)) ? "undo" : undefined;
  }

  setAsideBy(command: Uint8Array): SetAside | undefined {
    const content = calleeOf(command)?.machine === this.#intercepting?.name ? this.#contentOf(command) : 0;
    const body = typeof content === "number" ? command : content;
    const callee = calleeOf(body);
    const input = (): unknown => tryDecodeCall(body)?.input;
    return callee && (this.#router.find(callee.machine)?.calls.hint(callee.name, "setsAside", input, "") as SetAside);
  }

  /** The command that this one wraps, or else its overhead. */
  #contentOf(command: Uint8Array): Uint8Array | number {
    const callee = calleeOf(command);
    if (callee === undefined) return 0;
    const input = (): unknown => tryDecodeCall(command)?.input;
    if (callee.machine === this.#intercepting?.name) return this.#intercepting.contentOf(input());
    return Number(this.#router.find(callee.machine)?.calls.hint(callee.name, "overhead", input, "") ?? 0);
  }

  machines(): MemoryUse[] {
    return this.#router.running.flatMap(({ name: machine, account, state }) => {
      const bytes = account?.bytes(state) ?? this.#measuredBytes.get(machine);
      return bytes === undefined ? [] : { machine, bytes };
    });
  }

  kvGauges(): readonly Gauge[] {
    return this.#router.find("kv")?.gauges(0, undefined) ?? [];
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
