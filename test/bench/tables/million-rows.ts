// Three nodes with default options hold a million rows through snapshots, a restart, a catch-up and an upgrade that
// adds an index, while payments go on. Prints each phase's longest pause. Fails if a balance is wrong, or if a view
// change concerns another node than the restarted one, so it needs an idle machine.
//
//   node test/bench/tables/million-rows.ts [RUNTIME]
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "../../../mod.ts";
import { Child } from "../../harness/child.ts";
import { textOf } from "../../harness/pause-probe.ts";
import { freePorts } from "../../harness/ports.ts";
import { until } from "../../harness/until.ts";
import { getRuntime, root } from "../../runtimes.ts";
import { BATCH, bank, idOf, upgradedBank } from "./bank.ts";

const ROWS = 1_000_000;
const IDS = ["a", "b", "c"];
const runtime = getRuntime(process.argv[2] ?? "node");
const folder = mkdtempSync(join(tmpdir(), "viewstamp-tables-"));
const cluster = Object.fromEntries((await freePorts(3)).map((port, at) => [IDS[at], `ws://127.0.0.1:${port}`]));
const children: Child[] = [];
const childOf = (id: string) => children.findLast(({ name }) => name === id);
const statusOf = (id: string) =>
  fetch(`${cluster[id].replace("ws", "http")}/status`).then(
    (answer) => answer.json(),
    () => undefined,
  );
const everywhere = (what: string, holds) =>
  until(what, async () => (await Promise.all(IDS.map(statusOf))).every((one) => one && holds(one)));
const whole = () => everywhere("all nodes serve", ({ active, members }) => active && members.length === 3);

/** The number of a node's last complete snapshot. The older one is deleted when the newer one is complete. */
function snapshotOf(id: string) {
  const names = readdirSync(join(folder, id)).filter((name) => name.startsWith("snapshot-"));
  return Number(names.sort()[0]?.slice("snapshot-".length) ?? 1);
}

function start(id: string, version: number) {
  const args = [id, JSON.stringify(cluster), join(folder, id), `${version}`];
  children.push(new Child(id, runtime, join(root, "test/bench/tables/node.ts"), args));
}

async function restart(id: string, signal: NodeJS.Signals, version: number, meanwhile = async () => {}) {
  childOf(id).signal(signal);
  await childOf(id).exited;
  await meanwhile();
  start(id, version);
  await whole();
}

async function phase(title: string, restarted: string | undefined, work: () => Promise<unknown>) {
  const [before, began] = [await statusOf("a"), performance.now()];
  await work();
  const facts = children.flatMap(({ facts }) => facts.splice(0));
  const views = [
    ...new Map(facts.filter(({ view }) => view?.vid > before.vid).map(({ view }) => [view.vid, view])).values(),
  ];
  const pauses = facts.filter(({ event }) => event === "pause").sort((a, b) => b.threadMs - a.threadMs);
  const seconds = Math.round((performance.now() - began) / 1000);
  console.log(
    `${title}: ${seconds} s, ${views.length} view changes, busiest pause ${pauses[0] ? textOf(pauses[0]) : "under 10 ms"}`,
  );
  for (const { text } of facts.filter(({ event }) => event === "warning")) console.log(`  ${text}`);
  for (const { members, primary } of views) {
    const hasOthers = IDS.every((id) => id === restarted || members.some((member) => member.id === id));
    if (restarted !== undefined && hasOthers && [primary, restarted].includes(before.primary)) continue;
    console.log(`  unexpected view of ${members.map(({ id }) => id)} under ${primary}`);
    process.exitCode = 1;
  }
}

try {
  for (const id of IDS) start(id, 1);
  await whole();
  await using client = await connect({ cluster, machine: bank });
  for (const { facts } of children) facts.length = 0;
  await phase("load", undefined, async () => {
    for (let from = 0; from < ROWS; from += BATCH) await client.create(from);
  });

  const cents = new Array(ROWS).fill(1000);
  let [payments, note, isOver] = [0, "", false];
  const payers = Array.from({ length: 4 }, async () => {
    for (; !isOver; payments++) {
      const [from, to] = [0, 1].map(() => Math.floor(Math.random() * ROWS));
      await client.pay({ from: idOf(from), to: idOf(to), note });
      cents[from]--;
      cents[to]++;
    }
  });
  // Otherwise closing the client after a failed phase would hide that phase's error.
  for (const payer of payers) payer.catch((error) => console.log(`a payment failed: ${error.message}`));
  /** Long notes fill the log. */
  const twoSnapshots = async (ids: string[]) => {
    note = "x".repeat(10_000);
    const before = ids.map(snapshotOf);
    await until("two snapshots", () => ids.every((id, at) => snapshotOf(id) >= before[at] + 2));
    note = "";
  };
  const { primary } = await statusOf("a");
  const backup = IDS.find((id) => id !== primary);
  await phase("snapshots", undefined, () => twoSnapshots(IDS));
  await phase("restart after a kill", backup, () => restart(backup, "SIGKILL", 1));
  await phase("catch-up by snapshot", backup, async () => {
    await restart(backup, "SIGKILL", 1, () => twoSnapshots([primary]));
    assert.ok(childOf(backup).facts.some(({ name }) => name === "snapshotInstalled"));
  });
  for (const id of IDS) await phase(`upgrade of ${id}`, id, () => restart(id, "SIGTERM", 2));
  await phase("migration and its snapshot", undefined, async () => {
    await everywhere("version 2", ({ machines }) =>
      machines.some(({ name, version }) => name === "bank" && version === 2),
    );
    await twoSnapshots(IDS);
  });
  isOver = true;
  await Promise.all(payers);

  assert.deepEqual(await client.totals(), [ROWS, payments]);
  for (let from = 0; from < ROWS; from += BATCH)
    assert.deepEqual(await client.cents(from), cents.slice(from, from + BATCH));
  await using upgraded = await connect({ cluster, machine: upgradedBank() });
  assert.equal(await upgraded.poorest(), idOf(cents.indexOf(cents.reduce((a, b) => Math.min(a, b)))));
  console.log(`all balances are right after ${payments} payments`, (await statusOf("a")).memory);
} finally {
  for (const child of children) child.signal("SIGKILL");
  await Promise.all(children.map(({ exited }) => exited));
  rmSync(folder, { recursive: true });
}
