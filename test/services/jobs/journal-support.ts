// One job with steps on `openTest`.

import { openTest } from "../../../src/entry/testing.ts";
import { test } from "../../harness/virtual-time.ts";
import type { Loose } from "./support.ts";

export const DAY = 86_400_000;

/** `run` adds the job "j" to the queue "q", lets time pass, and returns what `get` then shows. */
export function rule(name: string, body: (world: Loose) => Promise<void>, options = {}) {
  test(name, async () => {
    await using app = await openTest({ now: 0, ...options });
    const errors: unknown[] = [];
    const reports: unknown[] = [];
    const onError = (error, job) => errors.push(error) && reports.push({ ...job, error });
    const run = async (handler, jobOptions = {}, ms = DAY - 1) => {
      app.jobs.work("q", handler, { onError });
      await app.jobs.add("q", 0, { id: "j", ...jobOptions });
      await app.advance(ms);
      return app.jobs.get("q", "j");
    };
    // Each run has a new worker, which has only the journal's copies of errors.
    const runMoving = async (handler) => {
      const work = () => {
        const worker = app.jobs.work(
          "q",
          (job) => {
            void worker.close();
            work();
            return handler(job);
          },
          { onError },
        );
      };
      work();
      await app.jobs.add("q", 0, { id: "j" });
      await app.advance(DAY - 1);
      return app.jobs.get("q", "j");
    };
    await body({ app, run, runMoving, errors, reports });
  });
}

export function fail(error: unknown): never {
  throw error;
}

export const hang = (_?: unknown) => new Promise(() => {});

/** A step that throws at first, and then returns how often it has run. */
export function flaky(failures: number, error = new Error("declined")) {
  const step = Object.assign(() => (++step.runs > failures ? step.runs : fail(error)), { runs: 0 });
  return step;
}
