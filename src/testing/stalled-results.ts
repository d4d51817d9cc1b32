/**
 * Tells a test that it awaits a job for which time must pass first.
 * @module
 */

import type { Environment } from "../kernel/protocol/environment.ts";
import { printable } from "../kernel/util/printable.ts";
import type { JobClient } from "../services/jobs/client/client.ts";

/** Below the 5 s after which most test runners give up. */
const WARN_AFTER_MS = 3000;

/** Returns `jobs.result` with a warning, which each handle gives at most once. */
export function resultWithWarning(jobs: JobClient, real: Environment, clock: Environment): JobClient["result"] {
  const result = jobs.result.bind(jobs);
  let hasWarned = false;
  return (queue, id, options) => {
    const askedAt = clock.wallNow();
    const timer = real.setTimer(WARN_AFTER_MS, async () => {
      const job = await jobs.get(queue, id).catch(() => undefined);
      if (hasWarned || job?.state !== "delayed" || clock.wallNow() !== askedAt) return;
      hasWarned = true;
      console.warn(
        `viewstamp: jobs.result waits for the delayed job ${printable(JSON.stringify(id))}, but the clock of openTest stands ` +
          "still. Call `await app.advance(ms)` first, or send the message that the job awaits",
      );
    });
    return result(queue, id, options).finally(() => timer.cancel());
  };
}
