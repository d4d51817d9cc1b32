// A worker for sagas.full.ts, of this checkout or of a release. It appends each effect to a ledger outside the cluster.
import { appendFileSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import * as current from "../../../src/entry/jobs.ts";

const [cluster, folder, release] = process.argv.slice(2);
const { connectJobs, PermanentError } = release === undefined ? current : await import(release);
process.stdin.resume().on("end", () => process.exit());
const jobs = await connectJobs({ cluster, sessionTtlMs: 4000, lazy: true, onTrouble() {} });

const isFirst = (what: string) => mkdirSync(join(folder, "seen", what), { recursive: true }) !== undefined;

async function saga(job) {
  const { number, isDeclined, isUndeliverable, isFlaky } = job.data;
  // A step fails only at its first call, so a failure that the journal forgets sends the saga down the other branch.
  const step = (name: string, failsOnce = false, options?) => {
    const run = async () => {
      const fails = failsOnce && isFirst(`${name}-${number}`);
      appendFileSync(join(folder, "ledger"), `${number} ${job.token} ${name} ${fails ? "fails" : "passes"}\n`);
      await sleep(Math.random() * 20);
      if (fails) throw Object.assign(new Error(name), { code: "Declined" });
      return `${name} ${number}`;
    };
    return job.step(name, run, options);
  };
  const finish = (outcome: string, values: unknown[]) =>
    job.commit({ jobs: [{ queue: outcome, data: number }], result: { outcome, values } });

  const reservation = await step("reserve");
  await job.sleep("cool off", 100);
  const approval = await job.waitFor("approved");
  let values: unknown[];
  try {
    const charge = await step("charge", isDeclined);
    const parcels = [0, 1].map((n) =>
      job.child(
        `parcel ${n}`,
        "parcels",
        { label: `${number}/${n}`, fails: isUndeliverable && n === 1 },
        { attempts: 100, backoffMs: 20 },
      ),
    );
    values = [charge, ...(await Promise.all(parcels))];
  } catch (error) {
    if (error.code !== "Declined" && error.code !== "JobFailed") throw error;
    await step("compensate", isFlaky, { attempts: 3, backoffMs: 50 });
    await job.sleep("before the apology", 100);
    return finish("compensated", [reservation, approval, error.code]);
  }
  await step("complete", isFlaky);
  await job.sleep("before the receipt", 100);
  return finish("completed", [reservation, approval, ...values]);
}

async function parcel({ data }) {
  await sleep(Math.random() * 20);
  if (data.fails) throw new PermanentError("no such address");
  return data.label;
}

const onError = (error) =>
  console.log(JSON.stringify({ event: "error", code: error.code ?? error.name, text: error.message }));
jobs.work("sagas", saga, { concurrency: 16, onError });
jobs.work("parcels", parcel, { concurrency: 16, onError });
