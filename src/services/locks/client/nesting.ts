/**
 * Warns of a request that waits for the callback from which it was made. Such a request is legal, since the callback
 * need not await it. Following every callback through its awaits would slow down all promises (client/scopes.ts), so
 * in a process that runs no jobs, only requests before the callback's first `await` are noticed.
 * @module
 */

import type { Environment } from "../../../kernel/protocol/environment.ts";
import { currentScopes, type Scope } from "../../common/scopes.ts";
import { describeLocks } from "./errors.ts";
import type { LockSpec } from "./options.ts";
import type { Work } from "./shutdown.ts";

export interface LockScope extends Scope {
  /** `name` is absent for a group of locks. */
  readonly held?: { readonly name?: string; readonly uses: readonly Work[] };
}

const WARN_AFTER_MS = 3000;

/** The callback that is on the stack. */
export const running: { scope: LockScope | undefined } = { scope: undefined };
let hasWarned = false;

export function warnIfNested(
  request: { readonly spec: LockSpec; readonly isOver: boolean },
  timers: Environment,
): void {
  const { name, timeoutMs, permits } = request.spec;
  if (hasWarned || timeoutMs !== undefined || permits > 0) return;
  const outer = [running.scope, ...currentScopes()].find((scope?: LockScope) => scope?.held?.name === name);
  if (outer === undefined) return;
  const check = (): void => {
    if (hasWarned || request.isOver || !outer.isOpen) return;
    hasWarned = true;
    console.warn(
      `viewstamp: ${describeLocks([name])} was requested inside its own callback, and still waits. Locks are not ` +
        "reentrant: if the callback awaits that request, neither ends. Pass the held lock down instead",
    );
  };
  timers.setTimer(WARN_AFTER_MS, check, true);
}
