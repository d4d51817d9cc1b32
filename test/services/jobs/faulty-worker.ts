// A worker for processes.full.ts, whose handlers block the thread or end the process.
import { setTimeout as sleep } from "node:timers/promises";
import { connectJobs } from "../../../src/entry/jobs.ts";

process.stdin.resume().on("end", () => process.exit());
const jobs = await connectJobs({ cluster: process.argv[2]!, sessionTtlMs: 4000 });
jobs.work("blocks", () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1200), { concurrency: 8 });
jobs.work("crashes", ({ data }) => (data === 3 ? process.exit(1) : sleep(300)), { concurrency: 8 });
