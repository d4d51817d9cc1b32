// 2,000 sagas keep the law of undo through an upgrade, cancels, time limits, and kills of workers and nodes.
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

const ENDS = ["commits", "commits", "throws", "stepLimit", "jobLimit", "sleeps", "races"];
const SAGAS = Array.from({ length: 2000 }, (_, number) => ({ number, end: ENDS[number % ENDS.length] }));
const BATCH = 200;
const random = new SeededRandom(SEED);
const STEPS = ["charge", "pack", "ship"];

/** Each saga's effects, in the order of the runs that had them. An effect that was repeated at once counts once. */
function effectsIn(ledger: string) {
  const lines = readFileSync(ledger, "utf8")
    .trimEnd()
    .split("\n")
    .map((line) => line.split(" "));
  const effects = SAGAS.map((): string[] => []);
  for (const [number, , name] of lines.sort((a, b) => Number(BigInt(a[1]) - BigInt(b[1]))))
    if (effects[number].at(-1) !== name) effects[number].push(name);
  const distinct = (from: number, to: number) => new Set(lines.map((line) => line.slice(from, to).join())).size;
  assert.equal([distinct(4, 5), distinct(3, 5)], [distinct(3, 4), distinct(3, 4)], "each job has one key of its own");
  return { effects, repeated: lines.length - effects.flat().length };
}

test("each saga is done with nothing undone, or has undone each recorded step, newest first", async () => {
  const old = await buildRelease(LAST_RELEASE);
  await using nodes = await startNodes(["node"], ["--suspect-ms", "1500", "--snapshot-every-bytes", "300000"], old.cli);
  mkdirSync(join(nodes.folder, "seen"));
  await using jobs = await connectJobs({ cluster: nodes.urls, onTrouble() {} });

  const workers: Child[] = [];
  const startWorker = (name: "old" | "new") => {
    const release = name === "old" ? [pathToFileURL(join(old.cli, "../jobs.js")).href] : [];
    workers.push(
      new Child(name, getRuntime("node"), join(root, "test/services/jobs/undo-worker.ts"), [
        nodes.urls.join(","),
        nodes.folder,
        ...release,
      ]),
    );
  };
  const killWorker = async () => {
    const worker = workers.find(({ name, ended }) => name === "new" && !ended)!;
    worker.signal("SIGKILL");
    await worker.exited;
    startWorker("new");
  };
  const killPrimary = async () => nodes.restart(await nodes.primary());
  const faults = [
    killWorker,
    killPrimary,
    killWorker,
    () => nodes.restart(...IDS),
    () => Promise.all([killWorker(), killPrimary()]),
  ];
  const reaches = async (count: number, ...states: string[]) => {
    let found = {};
    const hasReached = async () => {
      found = await retried(() => jobs.counts("orders"));
      return states.reduce((sum, state) => sum + found[state], 0) >= count;
    };
    await until(() => `${count} are ${states}: ${JSON.stringify(found)}`, hasReached);
  };
  const batchOf = (index: number) => SAGAS.slice(index * BATCH, (index + 1) * BATCH);
  const jobOf = (data) => ({
    data,
    id: `${data.number}`,
    attempts: 1 + (data.number % 3),
    backoffMs: 20,
    timeLimitMs: data.end === "jobLimit" ? 1000 : undefined,
  });
  const add = (index: number) => retried(() => jobs.addMany("orders", batchOf(index).map(jobOf)));
  const drive = async ({ number, end }) => {
    await retried(() => jobs.send("orders", `${number}`, "approved"));
    if (end !== "sleeps" && end !== "races") return;
    await sleep(random.next() * 3000);
    await retried(() => jobs.cancel("orders", `${number}`));
  };

  try {
    // The last release leaves the first batch asleep. Three more begin during the upgrade, on workers of both releases.
    startWorker("old");
    await add(0);
    await reaches(BATCH, "delayed", "failed");
    for (const _ of [1, 2]) startWorker("new");
    nodes.cli = CURRENT_CLI;
    for (const [index, id] of ["b", "a", "c"].entries()) await add(1 + index).then(() => nodes.restart(id));
    await nodes.upgraded(viewstampJobs);
    for (const [index, fault] of [...faults, ...faults].entries()) {
      await add(index);
      await Promise.all([...batchOf(index).map(drive), sleep(300 + random.next() * 2000).then<unknown>(fault)]);
      await reaches((index + 1) * BATCH, "done", "failed", "cancelled");
    }
  } finally {
    for (const worker of workers) worker.signal("SIGKILL");
  }

  const { effects, repeated } = effectsIn(join(nodes.folder, "ledger"));
  const totals = { done: 0, failed: 0, cancelled: 0, undos: 0, named: 0, repeated };
  for (const { number } of SAGAS) {
    const { state, error = "", timeline = [] } = (await jobs.get("orders", `${number}`))!;
    const story = `saga ${number} is ${state} (${error}), and did ${effects[number]}`;
    const ran = STEPS.filter((name) => state === "done" || effects[number].includes(name));
    const named = STEPS.filter((name) => error.includes(`"${name}" (in doubt)`));
    const undone = state === "done" ? [] : ran.filter((name) => !named.includes(name)).reverse();
    assert.equal(effects[number], [...ran, ...undone.map((name) => `-${name}`)], story);
    assert.not(
      timeline.some(({ name, state }) => state === "done" && named.includes(name)),
      story,
    );
    totals[state]++;
    totals.undos += undone.length;
    totals.named += named.length;
  }
  console.log(totals);
  assert.is((await jobs.counts("completed")).waiting, totals.done);
  assert.ok(Math.min(totals.done, totals.failed, totals.cancelled) > 200 && totals.undos > 1000, "all ends are common");
  assert.ok(repeated + totals.named > 0, "some kills struck a running step");
});

test.run();
