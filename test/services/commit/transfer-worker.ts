// A worker for transfers.full.ts. Its commits have no checks, so only the locks and the attempt protect the balances.
import { setTimeout as sleep } from "node:timers/promises";
import { open } from "../../../src/entry/app.ts";

process.stdin.resume().on("end", () => process.exit());
const app = await open({ cluster: process.argv[2]!, sessionTtlMs: 4000 });

async function transfer(job): Promise<void> {
  const { from, to, amount } = job.data;
  await app.locks.requestAll([from, to], async ({ locks }) => {
    const [source, target] = await app.kv.getMany([from, to]);
    await sleep(Math.random() * 20);
    const writes = [
      { key: from, value: `${Number(source?.value ?? 0) - amount}` },
      { key: to, value: `${Number(target?.value ?? 0) + amount}` },
    ];
    await job
      .commit({ holding: locks, writes, jobs: [{ queue: "receipts", data: job.id }], release: true })
      .catch((error) => {
        console.log(JSON.stringify({ event: "refused", code: error.code }));
        throw error;
      });
  });
  if (amount % 50 === 0) throw new Error("a failure after the commit must not repeat the job");
}

app.jobs.work("transfers", transfer, { concurrency: 16, onError: () => {} });
