// 2,000 sagas with compensation and children run through an upgrade, and through kills of workers and nodes.
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectJobs, viewstampJobs } from "../../../src/entry/jobs.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { buildRelease, LAST_RELEASE } from "../../compat/release.ts";
import { Child } from "../../harness/child.ts";
import { SEED } from "../../harness/seeds.ts";
import { until } from "../../harness/until.ts";
import { getRuntime, root } from "../../runtimes.ts";
import { CURRENT_CLI, IDS, retried, startNodes } from "./processes.ts";

// The sagas run on the newest version, which would otherwise wait a day.
process.env["VIEWSTAMP_UPGRADE_AFTER"] = "0";

const SAGAS = Array.from({ length: 2000 }, (_, number) => ({
  number,
  isDeclined: number % 3 === 0,
  isUndeliverable: number % 5 === 0,
  isFlaky: number % 7 === 0,
}));
const BATCH = 200;
const random = new SeededRandom(SEED);

/** Each saga's effects, in the order of the runs that had them. */
function effectsIn(ledger: string) {
  const lines = readFileSync(ledger, "utf8")
    .trimEnd()
    .split("\n")
    .map((line) => line.split(" "));
  const effects = SAGAS.map(() => []);
  for (const [number, , name, end] of lines.sort((a, b) => Number(BigInt(a[1]) - BigInt(b[1]))))
    effects[number].push({ name, end });
  return effects;
}

test("each saga is either completed or compensated, and never goes back to an earlier step", async () => {
  const old = await buildRelease(LAST_RELEASE);
  await using nodes = await startNodes(["node"], ["--suspect-ms", "1500", "--snapshot-every-bytes", "300000"], old.cli);
  mkdirSync(join(nodes.folder, "seen"));
  await using jobs = await connectJobs({ cluster: nodes.urls, onTrouble() {} });

  const workers: Child[] = [];
  const startWorker = (name: "old" | "new") => {
    const release = name === "old" ? [pathToFileURL(join(old.cli, "../jobs.js")).href] : [];
    const args = [nodes.urls.join(","), nodes.folder, ...release];
    workers.push(new Child(name, getRuntime("node"), join(root, "test/services/jobs/saga-worker.ts"), args));
  };
  const replaceWorker = async (name: "old" | "new") => {
    const worker = workers.find((one) => one.name === name && !one.ended)!;
    worker.signal("SIGKILL");
    await worker.exited;
    startWorker("new");
  };
  const { restart, primary } = nodes;
  const counts = (queue: string) => retried(() => jobs.counts(queue));
  const reaches = async (state: string, count: number, queue = "sagas") => {
    let found = await counts(queue);
    const hasReached = async () => (found = await counts(queue))[state] + found.failed >= count;
    await until(() => `${count} ${queue} are ${state}: ${JSON.stringify(found)}`, hasReached);
  };
  const batchOf = (index: number) => SAGAS.slice(index * BATCH, (index + 1) * BATCH);
  const add = (index: number) =>
    retried(() =>
      jobs.addMany(
        "sagas",
        batchOf(index).map((data) => ({ data, id: `${data.number}`, attempts: 100, backoffMs: 20 })),
      ),
    );
  const approve = (index: number) =>
    Promise.all(
      batchOf(index).map(({ number }) => retried(() => jobs.send("sagas", `${number}`, "approved", -number - 1))),
    );

  try {
    // The last release leaves the first batch asleep. Three more begin during the upgrade, on workers of both releases.
    for (const name of ["old", "old"] as const) startWorker(name);
    await add(0);
    await reaches("delayed", BATCH);
    startWorker("new");
    nodes.cli = CURRENT_CLI;
    for (const [index, id] of ["b", "a", "c"].entries()) {
      await add(1 + index);
      await restart(id);
    }
    await nodes.upgraded(viewstampJobs);

    // Each fault gets a batch of its own, so that it strikes while sagas are running. One old worker stays to the end.
    const killOldWorker = () => replaceWorker("old");
    const killWorker = () => replaceWorker("new");
    const killPrimary = async () => restart(await primary());
    const killAllNodes = () => restart(...IDS);
    const killBoth = () => Promise.all([killWorker(), killPrimary()]);
    const faults = [
      killWorker,
      killOldWorker,
      killPrimary,
      killWorker,
      killAllNodes,
      killWorker,
      killBoth,
      killWorker,
      killPrimary,
      killWorker,
    ];
    for (const [index, fault] of faults.entries()) {
      await add(index);
      await approve(index);
      await sleep(random.next() * 500);
      console.log(`${fault.name} at ${JSON.stringify(await counts("sagas"))}`);
      await fault();
      await reaches("done", (index + 0.5) * BATCH);
    }
    await reaches("done", SAGAS.length);
  } finally {
    for (const worker of workers) worker.signal("SIGKILL");
  }

  const effects = effectsIn(join(nodes.folder, "ledger"));
  const totals = { completed: 0, compensated: 0, parcels: 0, cutShort: 0 };
  const results = await Promise.all(SAGAS.map(({ number }) => jobs.result("sagas", `${number}`)));
  for (const { number, isDeclined, isUndeliverable, isFlaky } of SAGAS) {
    const own = effects[number].map(({ name }) => name);
    // A charge that was cut short is called again, and then passes.
    const isCharged = !isDeclined || effects[number].some(({ name, end }) => name === "charge" && end === "passes");
    const isCompleted = isCharged && !isUndeliverable;
    const outcome = isCompleted ? "completed" : "compensated";
    const story = `saga ${number} did ${own.join(", ")}`;
    assert.equal(
      own.filter((name, at) => name !== own[at - 1]),
      ["reserve", "charge", isCompleted ? "complete" : "compensate"],
      story,
    );
    const rest = isCompleted
      ? [`charge ${number}`, `${number}/0`, `${number}/1`]
      : [isCharged ? "JobFailed" : "Declined"];
    assert.equal(results[number], { outcome, values: [`reserve ${number}`, -number - 1, ...rest] }, story);
    totals[outcome]++;
    totals.parcels += isCharged ? 2 : 0;
    totals.cutShort += own.length - (isFlaky ? 4 : 3);
  }
  for (const queue of ["completed", "compensated", "parcels"]) {
    const added = Object.values(await counts(queue)).reduce((sum, count) => sum + count);
    assert.is(added, totals[queue], `the jobs added to ${queue}`);
  }
  const expected = ["Declined", "PermanentError", "SessionExpired", "Fenced"];
  assert.equal(
    workers
      .flatMap(({ facts }) => facts)
      .filter(({ code }) => !expected.includes(code))
      .slice(0, 5),
    [],
  );
  assert.ok(totals.cutShort > 0, "some kills struck a running step");
  console.log(totals);
});

test.run();
