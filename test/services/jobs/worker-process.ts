// A worker for survival.full.ts. It prints when each attempt began, and the last moment at which it was trusted.
import { setTimeout as sleep } from "node:timers/promises";
import { connectJobs } from "../../../src/entry/jobs.ts";

const print = (fact: object): void => console.log(JSON.stringify(fact));
/** Linux has one monotonic clock for all processes. */
const now = (): number => Number(process.hrtime.bigint() / 1000n);

process.stdin.resume().on("end", () => process.exit());
const jobs = await connectJobs({ cluster: process.argv[2]!, sessionTtlMs: 4000, lazy: true, onTrouble: () => {} });
/** Attempts are meant to fail, but no worker may be refused. */
const onError = (error, job) => job === undefined && console.error(error);
jobs.work(
  "work",
  async ({ id, data, attempt, token, signal }) => {
    const facts = { id, token: `${token}` };
    print({ event: "began", ...facts, at: now() });
    await sleep(data.ms);
    const at = now();
    signal.throwIfAborted();
    const fails = attempt <= data.failures;
    print({ event: "trusted", ...facts, at, fails });
    if (fails) throw new Error("planned");
    return `${token}`;
  },
  { concurrency: 16, onError },
);
jobs.work("slots", () => {}, { onError });
await jobs.schedule("tick", { queue: "slots", cron: "* * * * * *", attempts: 100 });
