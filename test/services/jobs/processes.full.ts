// Workers that need real processes: beside the last release through an upgrade, blocking, and crashing. It needs
// git history.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectJobs } from "../../../src/entry/jobs.ts";
import { buildRelease, LAST_RELEASE, serve, serving } from "../../compat/release.ts";
import { Child } from "../../harness/child.ts";
import { PATIENT_CLIENT } from "../../harness/patient.ts";
import { freePorts } from "../../harness/ports.ts";
import { until } from "../../harness/until.ts";
import { within } from "../../harness/within.ts";
import { getRuntime, root } from "../../runtimes.ts";
import { IDS, startNodes } from "./processes.ts";

const story = (name: string, body: () => Promise<void>) => test(name, () => within(name, body(), 300_000));
const numbered = (length: number, options = {}) => Array.from({ length }, (_, data) => ({ data, ...options }));

story("new and released workers share queues while the cluster upgrades beneath them", async () => {
  const { cli } = await buildRelease(LAST_RELEASE);
  const released = await import(pathToFileURL(join(cli, "../jobs.js")).href);
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-jobs-"));
  const ports = await freePorts(IDS.length);
  const urls = Object.fromEntries(IDS.map((id, index) => [id, `ws://127.0.0.1:${ports[index]}`]));
  const nodes = IDS.map((id) => serve(cli, id, urls, folder));
  await using _ = {
    async [Symbol.asyncDispose]() {
      for (const node of nodes) node.signal("SIGKILL");
      await Promise.all(nodes.map(({ exited }) => exited));
      rmSync(folder, { recursive: true, force: true });
    },
  };
  await Promise.all(nodes.map(serving));
  const options = { cluster: Object.values(urls), ...PATIENT_CLIENT };
  await using jobs = await connectJobs(options);
  await using old = await released.connectJobs(options);
  const resultsOf = (added) => Promise.all(added.map(({ id }) => old.result("shared", id)));
  const ran: number[] = [];
  let [running, most] = [0, 0];
  for (const [name, client] of Object.entries({ old, new: jobs })) {
    const handler = async ({ data }) => {
      ran.push(data.n);
      most = Math.max(most, ++running);
      await sleep(20);
      running--;
      return name;
    };
    client.work("shared", handler, { concurrency: 2 });
  }
  jobs.work("idle", ({ step, data }) => step("text", () => data.toString()));

  let [count, isUpgraded] = [0, false];
  const load = (async () => {
    const add = (client) =>
      client.add("shared", { n: count++, bytes: Buffer.of(1) }, { key: client === jobs ? "k" : undefined });
    while (!isUpgraded) await resultsOf(await Promise.all([jobs, jobs, jobs, old].map(add)));
  })();
  for (const [index, id] of IDS.entries()) {
    nodes[index]!.signal("SIGTERM");
    await nodes[index]!.exited;
    nodes[index] = serve(join(root, "src/cli/main.ts"), id, urls, folder, ["--upgrade-after", "0"]);
    await serving(nodes[index]!);
  }
  const isNewest = ({ version, able }) => version === able.at(-1);
  await until("the newest versions", async () =>
    (await (await fetch(`http://127.0.0.1:${ports[0]}/status`)).json()).machines.every(isNewest),
  );
  isUpgraded = true;
  await load;
  const keyed = ran.filter((n) => n % 4 !== 3);
  assert.equal([ran.length, new Set(ran).size, keyed], [count, count, keyed.toSorted((a, b) => a - b)]);

  const [limited] = await jobs.addMany("idle", [{ data: Buffer.from("woken"), timeLimitMs: 60_000 }]);
  assert.is(await jobs.result("idle", limited!.id), "woken");
  const workersOf = async (list) => [...new Set(await resultsOf(await jobs.addMany("shared", list)))].sort();
  assert.equal(await workersOf(numbered(20, { timeLimitMs: 60_000 })), ["new", "old"]);
  await jobs.configure("shared", { concurrency: 3 });
  most = 0;
  assert.equal([await workersOf(numbered(60)), most], [["new", "old"], 3]);
});

for (const [queue, name, expected] of [
  ["blocks", "handlers that together block for longer than a session all succeed", []],
  ["crashes", "a job that crashes its process is the only one to fail", [3]],
] as const)
  story(name, async () => {
    await using nodes = await startNodes(["node"]);
    await using jobs = await connectJobs({ cluster: nodes.urls });
    const added = await jobs.addMany(queue, numbered(8, { attempts: queue === "blocks" ? 1 : 3 }));
    const outcomes = Promise.allSettled(added.map(({ id }) => jobs.result(queue, id)));
    for (let isOver = false; !isOver;) {
      const worker = new Child("worker", getRuntime("node"), join(root, "test/services/jobs/faulty-worker.ts"), [
        nodes.urls.join(),
      ]);
      isOver = await Promise.race([outcomes.then(() => true), worker.exited.then(() => false)]);
      worker.signal("SIGKILL");
    }
    assert.equal(
      (await outcomes).flatMap(({ status }, index) => (status === "rejected" ? [index] : [])),
      expected,
    );
  });

test.run();
