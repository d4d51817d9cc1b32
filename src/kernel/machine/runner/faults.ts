/**
 * Catches the exceptions of one machine's code, so that a user's bug cannot stop the node, and reports them to the
 * node's log.
 * @module
 */
import { ViewstampError } from "../../protocol/errors.ts";
import type { Viewstamp } from "../../protocol/view.ts";
import { isThenable } from "../checks/thenable.ts";
import type { MachineHooks } from "../definitions/parts.ts";
import { type Hook, HookFailures } from "./hook-failures.ts";

export class Faults {
  readonly hooks: HookFailures = new HookFailures();
  readonly #machine: string;
  /** How often each call's schema, `names` or `grows` has thrown. The definition bounds the size of this map. */
  readonly #declarations: Map<string, number> = new Map();
  /** The causes that `reportOnce` has reported. The definition bounds the size of this set. */
  readonly #reported: Set<string> = new Set();
  readonly #trace: MachineHooks["trace"];

  constructor(machine: string, trace: MachineHooks["trace"]) {
    this.#machine = machine;
    this.#trace = trace;
  }

  /** Runs user code that has no reply. An exception is reported, and the result is then `undefined`. */
  guard<Result>(where: string, viewstamp: Viewstamp | undefined, part: () => Result): Result | undefined {
    try {
      return synchronous(where, part());
    } catch (error) {
      this.report(where, viewstamp, error);
      return undefined;
    }
  }

  /** Like `guard`, but `status` reports the failure until the hook next returns normally. */
  guardHook<Result>(hook: Hook, viewstamp: Viewstamp | undefined, part: () => Result): Result | undefined {
    try {
      const result = synchronous(hook, part());
      this.hooks.succeeded(hook);
      return result;
    } catch (error) {
      if (this.hooks.failed(hook, error)) this.report(hook, viewstamp, error);
      return undefined;
    }
  }

  /** Runs user code whose failure the caller must handle. @throws {ViewstampError} `MachineFailed` */
  must<Result>(where: string, part: () => Result): Result {
    try {
      return part();
    } catch (cause) {
      this.report(where, undefined, cause);
      const why = cause instanceof Error ? `: ${cause.message}` : "";
      throw new ViewstampError("MachineFailed", `${where} of machine "${this.#machine}" failed${why}`, { cause });
    }
  }

  /** Reports only the 1st, 2nd, 4th, 8th, … failure, because a client could otherwise flood the node's log. */
  declarationFailed(where: string, error: unknown): void {
    const count = (this.#declarations.get(where) ?? 0) + 1;
    this.#declarations.set(where, count);
    if (Number.isInteger(Math.log2(count))) this.report(where, undefined, error);
  }

  /** For what a restore finds. During a deploy, an updated node may restore many snapshots of the old code. */
  reportOnce(where: string, text: string, cause: string = text): void {
    if (!this.#reported.has(cause)) this.report(where, undefined, text);
    this.#reported.add(cause);
  }

  report(where: string, viewstamp: Viewstamp | undefined, error: unknown): void {
    try {
      this.#trace?.({ machine: this.#machine, where, viewstamp, error });
    } catch {
      // A listener that fails must not make this replica differ from the others.
    }
  }
}

/** @throws {TypeError} if the result is a promise */
export function synchronous<Result>(where: string, result: Result): Result {
  if (isThenable(result)) throw new TypeError(`${where} returned a promise, but machines must be synchronous`);
  return result;
}
