// Whole clusters in this process: what users test their own machines with.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import type { ReplicaEvent } from "../../mod.ts";
import {
  command,
  defineMachine,
  issueCredential,
  MachineError,
  query,
  startCluster,
  ViewstampError,
} from "../../mod.ts";
import { kv } from "../../src/entry/kv.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../harness/patient.ts";
import { until } from "../harness/until.ts";

const stock = defineMachine({
  name: "stock",
  version: 1,
  init: () => new Map<string, number>(),
  commands: {
    add: command(v.object({ sku: v.string(), by: v.number() }), (state, { sku, by }) => {
      const next = (state.get(sku) ?? 0) + by;
      if (next < 0) throw new MachineError("OUT_OF_STOCK", { sku });
      state.set(sku, next);
      return next;
    }),
  },
  queries: {
    count: query(v.string(), (state, sku) => state.get(sku) ?? 0),
  },
});

async function codeOf(work: Promise<unknown>): Promise<string> {
  try {
    await work;
  } catch (error) {
    return (error as { code: string }).code;
  }
  throw new Error("it did not fail");
}

test("a cluster serves, survives the loss of its primary, and takes it back", async () => {
  const active: string[] = [];
  const observer = (id: string, { event }: ReplicaEvent) => void (event === "active" && active.push(id));
  await using cluster = await startCluster({ nodes: 3, machine: stock, observer });
  const client = await cluster.connect(PATIENT_CLIENT);
  assert.is(await client.add({ sku: "bolt", by: 3 }), 3);
  assert.is(await codeOf(client.add({ sku: "bolt", by: -4 })), "OUT_OF_STOCK");
  assert.is(active[0], "a");
  await cluster.kill("a");
  assert.is(await client.add({ sku: "bolt", by: 1 }), 4);
  assert.is(await codeOf(cluster.status("a")), "Closed");
  await cluster.restart("a");
  await until("a is a member again", async () => {
    const { active, members } = await cluster.status("a");
    return active && members.map(({ id }) => id).join() === "a,b,c";
  });
  assert.is(await client.count("bolt"), 4);
});

test("a primary that is stopped hands over first", async () => {
  await using cluster = await startCluster({ machines: [stock, kv], ...PATIENT_NODE });
  const client = await cluster.connect(PATIENT_CLIENT);
  await client.kv.put({ key: "k", value: "v" });
  await cluster.stop("a");
  await client.stock.add({ sku: "nut", by: 1 });
  assert.is((await client.kv.get("k"))?.value, "v");
  assert.is((await cluster.status("b")).primary, "b");
});

test("all nodes may be killed and come back with what was acknowledged", async () => {
  await using cluster = await startCluster({ machine: stock });
  const client = await cluster.connect(PATIENT_CLIENT);
  await client.add({ sku: "bolt", by: 7 });
  await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
  await Promise.all(cluster.ids.map((id) => cluster.restart(id)));
  assert.is(await client.count("bolt"), 7);
});

test("one node is a cluster too", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: stock });
  const client = await cluster.connect(PATIENT_CLIENT);
  assert.is(await client.add({ sku: "bolt", by: 1 }), 1);
});

test("what cannot be is refused", async () => {
  assert.is(await codeOf(startCluster({ nodes: 0, machine: stock })), "InvalidOptions");
  const text = await startCluster({ nodes: "3" as never, machine: stock }).catch((error) => error.message);
  assert.is(text, 'nodes must be a whole number from 1 to 9, not "3" (a string)');
  assert.is(await codeOf(startCluster({ nodes: 3, machine: stock, suspectMs: 100 })), "InvalidOptions");
  const unknown = { nodes: 3, machine: stock, size: 3 };
  assert.is(await codeOf(startCluster(unknown)), "InvalidOptions");
  await using cluster = await startCluster({ nodes: 1, machine: stock });
  assert.is(await codeOf(cluster.kill("z")), "InvalidOptions");
  assert.is(await codeOf(cluster.restart("a")), "InvalidOptions");
  await cluster.close();
  assert.instance(await cluster.status("a").catch((error: unknown) => error), ViewstampError);
});

test("a node that is killed while it starts does not run", async () => {
  await using cluster = await startCluster({ nodes: 3, machine: stock });
  await cluster.kill("c");
  const restarted = cluster.restart("c");
  assert.is(await codeOf(cluster.restart("c")), "InvalidOptions", "it is being started");
  await cluster.kill("c");
  await restarted;
  assert.is(await codeOf(cluster.status("c")), "Closed");
  await cluster.restart("c");
});

test("a client that connects while its cluster closes is closed, too", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: stock });
  const client = await cluster.connect(PATIENT_CLIENT);
  await client.add({ sku: "bolt", by: 1 });
  const late = codeOf(cluster.connect());
  await cluster.close();
  assert.is(await late, "Closed");
});

test("an async observer that fails ends nothing", async () => {
  let unheard = 0;
  const count = (): void => void unheard++;
  process.on("unhandledRejection", count);
  using _ = { [Symbol.dispose]: () => process.off("unhandledRejection", count) };
  const observer = (): Promise<never> => Promise.reject(new Error("its disk is full"));
  await using cluster = await startCluster({ nodes: 1, machine: stock, observer });
  const client = await cluster.connect(PATIENT_CLIENT);
  assert.is(await client.add({ sku: "bolt", by: 1 }), 1);
  await cluster.close();
  assert.is(unheard, 0);
});

test("a closed cluster stays closed, also for a node that was about to start", async () => {
  await using cluster = await startCluster({ nodes: 1, machine: stock });
  await cluster.kill("a");
  const underWay = codeOf(cluster.restart("a"));
  await cluster.close();
  assert.is(await underWay, "Closed");
  assert.is(await codeOf(cluster.restart("a")), "Closed");
  assert.is(await codeOf(cluster.connect()), "Closed");
  assert.is(await codeOf(cluster.status("a")), "Closed");
});

test("options of a replica apply to every node, and options of a client go to connect", async () => {
  const secret = "s".repeat(43);
  await using cluster = await startCluster({ nodes: 3, machine: kv, secret, maxClients: 10 });
  assert.is(await codeOf(cluster.connect()), "Unauthorized");
  const credential = await issueCredential({ secret, subject: "test", rights: ["kv:write:a/*"], ttlMs: 3_600_000 });
  const client = await cluster.connect({ credential, ...PATIENT_CLIENT });
  await client.put({ key: "a/1", value: "v" });
  assert.is(await codeOf(client.put({ key: "b/1", value: "v" })), "Forbidden");
  for (const misplaced of [{ credential: "c" }, { id: "a" }, { listen: "memory://a" }, { secret: "short" }])
    assert.is(await codeOf(startCluster({ machine: kv, ...misplaced })), "InvalidOptions");
});

test.run();
