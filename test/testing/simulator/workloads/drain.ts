/**
 * A backlog whose steps would together take several times the quota. The clients add it, and then work it off.
 * @module
 */

import { hasCode, ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import { commit } from "../../../../src/services/commit/client.ts";
import { JobClient } from "../../../../src/services/jobs/client/client.ts";
import type { RunningJob } from "../../../../src/services/jobs/client/work-types.ts";
import type { ClientProcess } from "../../../../src/testing/simulator/workload/contract.ts";
import type { LoadFactory } from "./load.ts";

const QUEUE = "backlog";
const POLL_MS = 1000;
/** Longer than a session's TTL, and than the isolation of a lost attempt. */
const STUCK_MS = 45_000;
/** The quota with its reserves, and the entries that are in flight when a shortage is logged. */
const MAX_SHARE = 1.5;

const SHAPES = [
  // Holding back fresh jobs is enough for these.
  { jobs: 45, steps: 1, stepBytes: 4000, sleepMs: 10, mayFail: false },
  { jobs: 45, steps: 1, stepBytes: 4000, sleepMs: 3000, mayFail: false },
  // Here the begun jobs alone outgrow the reserve.
  { jobs: 15, steps: 4, stepBytes: 4000, sleepMs: 2000, mayFail: true },
];

export const drainLoad: LoadFactory = ({ plan, random, violated }) => {
  const shape = random.pick(SHAPES);
  const data = "d".repeat(random.pick([0, 1000, 2000]));
  const quota = plan.options.maxOutsideBytes ?? plan.options.maxStateBytes!;
  let left = shape.jobs;
  let answered = 0;

  async function handle(job: RunningJob): Promise<void> {
    for (let step = 0; step < shape.steps; step++) {
      await job.step(`step ${step}`, () => "s".repeat(shape.stepBytes));
      await job.sleep(`sleep ${step}`, shape.sleepMs);
    }
  }

  async function lane({ core, sleep }: ClientProcess): Promise<void> {
    const jobs = new JobClient(core, commit);
    while (left > 0)
      await jobs.add(QUEUE, data, { id: `${left--}`, attempts: 1000, backoffMs: 0 }).catch(ignoreRefusal);
    const worker = jobs.work(QUEUE, (job) => handle(job).catch(withoutStack), { concurrency: 1, onError() {} });
    const isWritten = () =>
      core.execute("kv", "put", { key: "drained", value: "yes" }).then(
        () => true,
        (error) => (hasCode(error, "QuotaExceeded") ? false : ignoreRefusal(error)),
      );
    for (let stillMs = 0, last = ""; ; await sleep(POLL_MS)) {
      const [queue] = (await jobs.queues().catch(ignoreRefusal)) ?? [];
      if (queue === undefined) continue;
      answered++;
      const { waiting, running, delayed, failed } = queue.counts;
      const counts = JSON.stringify(queue.counts);
      if (queue.bytes! > MAX_SHARE * quota) violated(39, `jobs take ${queue.bytes} bytes of ${quota}`);
      if (failed > 0 && !shape.mayFail) violated(39, `jobs fail that would have fitted one after the other: ${counts}`);
      const written = waiting + running + delayed === 0 && (await isWritten());
      if (written === true) break;
      // A clock that was ahead can leave a sleep that is not due for long.
      stillMs = counts === last && delayed === 0 && written === false ? stillMs + POLL_MS : 0;
      last = counts;
      if (stillMs > STUCK_MS) violated(39, `the backlog does not drain, or writes stay refused: ${counts}`);
    }
    await worker.close();
  }

  return {
    extraMs: 120_000,
    begin: (client) => [lane(client)],
    get answered() {
      return answered;
    },
  };
};

/** A failure's stack enters the log, and differs between runtimes. */
function withoutStack(error: Error): never {
  throw Object.assign(new Error(error.message), { stack: "    at handler" });
}

function ignoreRefusal(error: unknown): undefined {
  if (!(error instanceof ViewstampError)) throw error;
}
