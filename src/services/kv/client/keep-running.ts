/**
 * The retry loop of mirrors and registrations. They run in the background, so there is no caller to throw an error to.
 * @module
 */

import { sleep } from "../../../kernel/client/aborts.ts";
import type { ClientCore } from "../../../kernel/client/contract.ts";
import { MAX_RETRY_MS, retryDelayMs } from "../../../kernel/client/retry.ts";
import { hasCode, type ViewstampError } from "../../../kernel/protocol/errors.ts";

/** Repeats `step` until the signal aborts or the client closes. After an error it reports, backs off and goes on. */
export async function keepRunning(
  { environment }: ClientCore,
  signal: AbortSignal,
  report: (error: ViewstampError) => void,
  step: () => Promise<void>,
): Promise<void> {
  // A client that closes does not abort the signal, so the back-off must not keep the process alive.
  const background = { setTimer: (ms: number, run: () => void) => environment.setTimer(ms, run, true) };
  for (let failures = 0; !signal.aborted;) {
    const startedAt = environment.now();
    try {
      await step();
      failures = 0;
    } catch (error) {
      if (signal.aborted || hasCode(error, "Closed")) return;
      report(error as ViewstampError);
      if (environment.now() - startedAt > MAX_RETRY_MS) failures = 0;
      await sleep(background, retryDelayMs(environment, failures++), signal);
    }
  }
}
