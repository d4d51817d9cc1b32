// Storage that fails, fills up, hangs, is corrupted or is lost (scenarios 25 and 33 to 35).
import { closeSync, openSync, readdirSync, readFileSync, readSync, writeSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Cluster } from "../harness/cluster.ts";
import type { DiskFault } from "../harness/control.ts";
import { oneWay, SUSPICIOUS_NODE, scenario } from "../harness/scenario.ts";
import { until } from "../harness/until.ts";
import type { TestClient, Visitors } from "../harness/visitors.ts";
import { within } from "../harness/within.ts";
import { underLoad } from "./load.ts";
import { steadily } from "./steady.ts";

const three = { nodes: 3 };
const suspicious = { ...three, core: SUSPICIOUS_NODE };

function addOne(client: TestClient): () => Promise<number> {
  return () => client.tally.add({ name: "t", by: 1 });
}

function incarnationOf(visitors: Visitors, id: string): Promise<string> {
  return until(`${id} tells its status`, async () => (await visitors.statuses()).get(id)?.incarnation);
}

async function nothingIsLost(client: TestClient, done: number): Promise<void> {
  assert.is(await client.tally.sum("t"), done, "nothing is lost or done twice");
}

for (const [victim, others] of [
  ["p2", ["p0", "p1"]],
  ["p0", ["p1", "p2"]],
] as const) {
  oneWay(`25: ${victim} answers heartbeats, but its disk hangs`, suspicious, async (cluster, visitors) => {
    const client = await visitors.client();
    await underLoad(visitors, async (load) => {
      await load.goesOn();
      const { done } = await steadily(addOne(client), async (goesOn) => {
        await goesOn();
        await cluster.node(victim).disk("hangs");
        await cluster.view(...others);
        await goesOn();
        await load.goesOn();
        assert.ok(cluster.node(victim).isUp);
        await cluster.node(victim).disk(undefined);
        await cluster.view("p0", "p1", "p2");
        await goesOn();
      });
      await nothingIsLost(client, done);
    });
    await visitors.agree("p0", "p1", "p2");
  });
}

const complaints: Readonly<Record<Exclude<DiskFault, "hangs">, RegExp>> = {
  full: /ENOSPC/,
  "fails to sync": /EIO/,
};

async function stopsWith(cluster: Cluster, id: string, complaint: RegExp): Promise<void> {
  const { error } = await cluster.node(id).happened("stopped");
  const { code, text } = error as { code: string; text: string };
  assert.is(code, "StorageFailed");
  assert.match(text, complaint);
}

for (const fault of ["full", "fails to sync"] as const) {
  for (const [where, victim, others] of [
    ["one node", "p2", ["p0", "p1"]],
    ["the primary", "p0", ["p1", "p2"]],
  ] as const) {
    scenario(`35: the disk of ${where} ${fault === "full" ? "is full" : fault}`, three, async (cluster, visitors) => {
      const client = await visitors.client();
      const { done } = await steadily(addOne(client), async (goesOn) => {
        await goesOn();
        await cluster.node(victim).disk(fault);
        await stopsWith(cluster, victim, complaints[fault]);
        await cluster.view(...others);
        await goesOn();
        await cluster.kill(victim);
        await cluster.restart(victim);
        await cluster.view("p0", "p1", "p2");
        await goesOn();
      });
      await nothingIsLost(client, done);
      await visitors.agree("p0", "p1", "p2");
    });
  }
}

scenario("33: a node's data is wiped, and it restarts under the same id", three, async (cluster, visitors) => {
  const client = await visitors.client();
  const before = await incarnationOf(visitors, "p1");
  const { done } = await steadily(addOne(client), async (goesOn) => {
    await goesOn();
    await cluster.kill("p1");
    cluster.wipe("p1");
    await cluster.restart("p1");
    await cluster.view("p0", "p1", "p2");
    await goesOn();
  });
  await nothingIsLost(client, done);
  await visitors.agree("p0", "p1", "p2");
  assert.is.not(await incarnationOf(visitors, "p1"), before, "it is another incarnation");
});

/** In the middle of what was acknowledged long ago. */
function flipOneBit(cluster: Cluster, id: string): void {
  const directory = cluster.dataOf(id);
  const name = readdirSync(directory).find((file) => file.startsWith("log-"))!;
  const path = join(directory, name);
  const at = Math.floor((readFileSync(path).findLastIndex((byte) => byte !== 0) / 2) * (0.5 + Math.random()));
  const file = openSync(path, "r+");
  const byte = new Uint8Array(1);
  readSync(file, byte, 0, 1, at);
  byte[0]! ^= 1 << Math.floor(Math.random() * 8);
  writeSync(file, byte, 0, 1, at);
  closeSync(file);
}

for (const victim of ["p0", "p2"]) {
  scenario(`34: one bit of the log of ${victim} is flipped while it is down`, three, async (cluster, visitors) => {
    const client = await visitors.client();
    for (let round = 0; round < 200; round++) await client.tally.add({ name: "t", by: 1 });
    const before = await incarnationOf(visitors, victim);
    await cluster.kill(victim);
    flipOneBit(cluster, victim);
    await cluster.restart(victim);
    const { reason } = await cluster.node(victim).happened("setAside");
    assert.match(String(reason), /corrupt/);
    await cluster.view("p0", "p1", "p2");
    assert.is(await within("a read", client.tally.sum("t")), 200);
    await client.tally.add({ name: "t", by: 1 });
    await visitors.agree("p0", "p1", "p2");
    assert.is.not(await incarnationOf(visitors, victim), before, "it is another incarnation");
    const quarantined = readdirSync(cluster.dataOf(victim)).filter((file) => file.startsWith("aside-"));
    assert.ok(quarantined.length > 0, "the corrupt data is kept");
  });
}

test.run();
