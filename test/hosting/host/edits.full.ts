// The law of replay-law.test.ts, with real signals and clusters: after an edit without a new version, acknowledged rows
// stay, or nothing is served until the old code is back. VIEWSTAMP_SEEDS sets the number of histories.
import { fork, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { buildCheckout, buildRelease, LAST_RELEASE } from "../../compat/release.ts";
import { until } from "../../harness/until.ts";
import { HANG_MS, within } from "../../harness/within.ts";
import { root } from "../../runtimes.ts";
import { clusterOf, newDirectory } from "./support.ts";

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
    else if (/other results|have changed|could not be saved/.test(message.warning)) reports.push(message.warning);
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
  const prices = [];
  for (let round = 0; round < 5; round++) {
    for (let count = pick(1, 3, 20); count > 0; count--) {
      const seat = pick(prices.length, Math.floor(random.next() * prices.length));
      await pick(...nodes).call("book", seat);
      prices[seat] = cents;
    }
    const before = cents;
    cents += pick(0, 1, 1, 1);
    const signal = pick("SIGTERM", "SIGINT", "SIGKILL");
    const mustStart = signal === "SIGTERM" || cents === before;
    const indexes = [...ids.keys()];
    const what = `round ${round}, ${signal}, ${before} to ${cents}`;
    // A backup cannot check the last moments, so after a crash the old primary returns first.
    const { primary } = await nodes[0].call("status");
    const last = Math.max(0, ids.indexOf(primary));
    const isRolling = mustStart && pick(true, false);
    for (const group of isRolling ? indexes.map((index) => [index]) : [indexes]) {
      await Promise.all(group.map((index) => nodes[index].end(signal)));
      for (const index of group.toSorted((a, b) => Number(b === last) - Number(a === last)))
        nodes[index] = await startAt(index);
      const isRefused = () => nodes[last].outcome === "Diverged" || nodes[last].reports.length > 0;
      await until(`all members or a refusal in ${what}`, async () => isRefused() || (await isWhole()));
      if (!isRefused()) continue;
      assert.not(mustStart, `${what}: ${nodes[last].reports}`);
      if (nodes[last].outcome !== "Diverged") await Promise.all(nodes.map((node) => node.end("SIGKILL")));
      const old = await Promise.all(indexes.map((index) => startAt(index, before)));
      assert.equal(await old[0].call("prices"), prices, what);
      nodes.splice(0, nodes.length, ...old);
      await until(`all members with the old code in ${what}`, isWhole);
      await Promise.all(old.map((node) => node.end("SIGTERM")));
      nodes.splice(0, nodes.length, ...(await Promise.all(indexes.map((index) => startAt(index)))));
      await until(`all members after the old code in ${what}`, isWhole);
    }
    assert.equal(await nodes[0].call("prices"), prices, what);
    if (mustStart)
      assert.equal(
        nodes.flatMap((node) => node.reports),
        [],
        what,
      );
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
    assert.is(verified.status, 0, `${what}: ${verified.stdout}`);
  }
}

for (let seed = 1; seed <= Number(process.env.VIEWSTAMP_SEEDS ?? 4); seed++) {
  test(`a single node keeps old rows, seed ${seed}`, () => history(["a"], seed));
  test(`three nodes keep old rows, seed ${seed}`, () => history(["a", "b", "c"], seed));
}

test("the last release and this build take turns on a directory, without a false report", async () => {
  const data = newDirectory();
  const prices = [];
  let cents = 100;
  const run = async (build, signal) => {
    const node = await start({ data, cents }, build);
    assert.equal(await node.call("prices"), prices);
    if (prices.length === 0) await node.call("fill");
    await node.call("book", prices.push(cents) - 1);
    await node.end(signal);
    assert.equal(node.reports, []);
    if (signal === "SIGTERM") cents++;
  };
  for (const first of ["SIGKILL", "SIGTERM"])
    for (const second of ["SIGTERM", "SIGKILL"]) {
      await run(released, first);
      await run(current, second);
    }
  assert.is((await start({ data, cents: cents + 1 })).outcome, "Diverged");
  assert.equal(
    readdirSync(data).filter((name) => /^(progress|row-digests)$/.test(name)),
    ["progress"],
  );
  assert.is(spawnSync(process.execPath, [released.cli, "log", "verify", data]).status, 0);
  await run(released, "SIGKILL");
  await run(current, "SIGTERM");
});

test.run();
