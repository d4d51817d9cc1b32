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
  type Measured,
  type MemoryUse,
  measureEncoded,
  NOTHING_COUNTED,
  type Overhead,
} from "../protocol/machine-memory.ts";
import { featureLevel, KERNEL_MACHINE, SYSTEM_MACHINE } from "../protocol/machine-versions.ts";
import type { MachineMemory, QuotaPolicy } from "../protocol/quota.ts";
import type { SessionId } from "../protocol/session.ts";
import type { PickHint } from "./contracts/hints.ts";
import { tryDecodeCall } from "./contracts/interceptor.ts";
import type { QuotaSource, Services } from "./contracts/services.ts";
import { GUARD_BYTES, PlainState } from "./plain/plain-state.ts";
import type { Router } from "./router.ts";
import { measureState } from "./runner/gauges.ts";

const OVERHEAD: PickHint<number> = (hints) => hints.overhead;
const FREE_IN_SESSION: PickHint<number> = (hints) => hints.freeInSession;

export class CombinedMemory implements MachineMemory, QuotaSource {
  readonly policy: QuotaPolicy;
  readonly #router: Router;
  readonly #services: Services;
  readonly #measuredBytes: Map<string, number> = new Map();

  constructor(router: Router, services: Services) {
    this.#services = services;
    this.#router = router;
    this.policy = services.quota(this);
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
    const sum = { ...NOTHING_COUNTED };
    for (const { account, state } of this.#router.running) {
      const counted = account?.count?.(state);
      sum.bytes += counted?.bytes ?? account?.bytes(state) ?? 0;
      sum.reservedBytes += counted?.reservedBytes ?? 0;
      sum.outsideBytes += counted?.outsideBytes ?? 0;
      sum.valueBytes += counted?.valueBytes ?? 0;
    }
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
    const inner = this.unwrapped(command);
    const callee = calleeOf(inner);
    const isGuarded = callee !== undefined && this.#router.find(callee.machine)?.state instanceof PlainState;
    const bytes = inputBytes(inner, isGuarded ? GUARD_BYTES : undefined) + (this.hint(inner, OVERHEAD) ?? 0);
    return inner === command ? bytes : bytes + inputBytes(command);
  }

  freeInSession(command: Uint8Array, session: SessionId): number | undefined {
    return this.hint(command, FREE_IN_SESSION, session);
  }

  get featureLevel(): number {
    return featureLevel(this.#router.running);
  }

  get running(): QuotaSource["running"] {
    return this.#router.running;
  }

  /** Unwraps one level only, because a wrapper inside a wrapper is never executed. */
  unwrapped(command: Uint8Array): Uint8Array {
    const callee = calleeOf(command);
    if (callee?.machine !== SYSTEM_MACHINE || !this.#services.systemCommands[callee.name]?.wraps) return command;
    const { body } = Object(tryDecodeCall(command)?.input);
    return body instanceof Uint8Array ? body : command;
  }

  hint<Value>(command: Uint8Array, pick: PickHint<Value>, session: SessionId = ""): Value | undefined {
    const callee = calleeOf(command);
    const runner = callee && this.#router.find(callee.machine);
    if (callee === undefined || runner === undefined) return undefined;
    const { machine, name } = callee;
    const hints = (machine === SYSTEM_MACHINE ? this.#services.systemCommands : runner.parts.commands)[name];
    const hint = hints && pick(hints);
    return (
      hint && runner.faults.guard(name, undefined, () => hint(runner.view(), tryDecodeCall(command)?.input, session))
    );
  }

  machines(): MemoryUse[] {
    return this.#router.running.flatMap(({ name: machine, account, state }) => {
      const bytes = account?.bytes(state) ?? this.#measuredBytes.get(machine);
      return bytes === undefined || machine === KERNEL_MACHINE ? [] : { machine, bytes };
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
    return [...this.machines().sort((a, b) => b.bytes - a.bytes), ...(this.policy.parts?.() ?? [])];
  }
}

function inputBytes(body: Uint8Array, overhead?: Overhead): number {
  try {
    return measureEncoded(body, overhead);
  } catch {
    // A body that does not decode is never executed, and so adds nothing.
    return 0;
  }
}
