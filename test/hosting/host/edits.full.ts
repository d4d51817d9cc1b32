// The law: after an edit without a new version, old rows stay or the user is told, except for the commands of the last
// moment before a kill. A start with unchanged code reports nothing. VIEWSTAMP_SEEDS sets the number of histories.
import { fork, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { buildCheckout, buildRelease, LAST_RELEASE } from "../../compat/release.ts";
import { until } from "../../harness/until.ts";
import { HANG_MS, within } from "../../harness/within.ts";
import { root } from "../../runtimes.ts";
import { clusterOf, newDirectory } from "./support.ts";

/** Longer than the last moment that the law leaves out. */
const PAUSE_MS = 1500;
const current = await buildCheckout();
const released = await buildRelease(LAST_RELEASE);
const children = [];
test.after.each(() => {
  for (const child of children.splice(0)) child.kill("SIGKILL");
});

async function start(options, build = current) {
  const given = JSON.stringify({ entry: join(build.cli, "../../mod.js"), ...options });
  const child = fork(join(root, "test/hosting/host/shop.mjs"), [given], { execArgv: [] });
  children.push(child);
  const reports = [];
  let answered = (_) => {};
  const answer = () => within("an answer", new Promise((resolve) => (answered = resolve)));
  child.on("message", (message) => {
    if (message.warning === undefined) answered(message.answer);
    else if (/different rows|other results|could not be saved/.test(message.warning)) reports.push(message.warning);
  });
  return {
    reports,
    outcome: await answer(),
    call(...message) {
      child.send(message);
      return answer();
    },
    async end(signal) {
      child.kill(signal);
      await within("the exit", once(child, "exit"));
    },
  };
}

async function history(ids: string[], seed: number) {
  const random = new SeededRandom(seed);
  const pick = <T>(...choices: T[]) => choices[Math.floor(random.next() * choices.length)];
  const cluster = ids.length > 1 ? await clusterOf(...ids) : undefined;
  const places = ids.map((id) => ({ id, cluster, data: newDirectory() }));
  // A large state is not saved at a pause, so a kill leaves commands to replay.
  const isLarge = seed % 2 === 0;
  const showsPrice = cluster === undefined && seed % 4 < 2;
  let cents = 100;
  const startAt = (index, price = cents) => start({ ...places[index], cents: price, showsPrice });
  const nodes = await Promise.all(ids.map((_, index) => startAt(index)));
  const isWhole = async () => {
    const all = await Promise.all(nodes.map((node) => node.call("status")));
    return all.every(({ active, members }) => active && members.length === ids.length);
  };
  await until("all members", isWhole);
  if (isLarge) await nodes[0].call("fill");
  let prices = [];
  for (let round = 0; round < 5; round++) {
    for (let count = pick(1, 3, 20); count > 0; count--) {
      const seat = pick(prices.length, Math.floor(random.next() * prices.length));
      await pick(...nodes).call("book", seat);
      prices[seat] = cents;
    }
    const before = cents;
    cents += pick(0, 1, 1, 1);
    const signal = pick("SIGTERM", "SIGINT", "SIGKILL");
    if (signal !== "SIGTERM" && cents !== before) await sleep(PAUSE_MS);
    const mustStay = signal === "SIGTERM" || !isLarge || cents === before;
    const indexes = [...ids.keys()];
    const what = `round ${round}, ${signal}, ${before} to ${cents}`;
    const groups = pick(
      [indexes],
      indexes.map((index) => [index]),
    );
    // In a rolling restart, the primary still has the old rows, and repairs each node that replays other ones.
    const isRepaired = groups.length > 1;
    for (const group of groups) {
      await Promise.all(group.map((index) => nodes[index].end(signal)));
      await Promise.all(group.map(async (index) => (nodes[index] = await startAt(index))));
      if (showsPrice && !mustStay) {
        assert.is(nodes[0].outcome, "Diverged", what);
        const old = await startAt(0, before);
        await old.end("SIGTERM");
        assert.equal(old.reports, [], what);
        nodes[0] = await startAt(0);
      }
      await until(`all members in ${what}`, isWhole);
    }
    const found = await nodes[0].call("prices");
    const reports = () => nodes.flatMap((node) => node.reports);
    if (mustStay || showsPrice) assert.equal([found, reports()], [prices, []], what);
    else if (isRepaired) assert.equal(found, prices, what);
    else await until(`a report in ${what}`, () => nodes.every((node) => node.reports.length === 1));
    prices = found;
    if (cluster === undefined) continue;
    const verified = spawnSync(process.execPath, [
      current.cli,
      "status",
      "--verify",
      "--timeout-ms",
      `${HANG_MS}`,
      "--cluster",
      cluster.a,
    ]);
    if (mustStay || isRepaired) assert.is(verified.status, 0, `${what}: ${verified.stdout}`);
    // Replicas that were told may differ, which no later round could account for.
    else if (verified.status !== 0) return;
  }
}

for (let seed = 1; seed <= Number(process.env.VIEWSTAMP_SEEDS ?? 4); seed++) {
  test(`a single node keeps old rows or reports, seed ${seed}`, () => history(["a"], seed));
  test(`three nodes keep old rows or report, seed ${seed}`, () => history(["a", "b", "c"], seed));
}

test("the last release and this build take turns on a directory, without a false report", async () => {
  const data = newDirectory();
  const prices = [];
  let cents = 100;
  const run = async (build, signal, reports = 0) => {
    const node = await start({ data, cents }, build);
    assert.equal(await node.call("prices"), prices);
    if (prices.length === 0) await node.call("fill");
    await node.call("book", prices.push(cents) - 1);
    await sleep(PAUSE_MS / 2);
    await node.end(signal);
    assert.is(node.reports.length, reports, node.reports.join());
    if (signal === "SIGTERM") cents++;
  };
  for (const first of ["SIGKILL", "SIGTERM"])
    for (const second of ["SIGTERM", "SIGKILL"]) {
      await run(released, first);
      await run(current, second);
    }
  prices[prices.length - 1] = ++cents;
  await run(current, "SIGTERM", 1);
  assert.ok(existsSync(join(data, "before-edit")) && readdirSync(data).some((name) => name.startsWith("previous-")));
  assert.is(spawnSync(process.execPath, [released.cli, "log", "verify", data]).status, 0);
  await run(released, "SIGKILL");
  await run(current, "SIGTERM");
});

test.run();
