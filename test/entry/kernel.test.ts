// What viewstamp/kernel refuses, and how its clusters and its data meet full nodes.
import { cpSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import * as full from "../../mod.ts";
import * as kernel from "../../src/entry/kernel.ts";
import { connectLocks, locks } from "../../src/entry/locks.ts";
import { builtInMachines } from "../../src/hosting/host/machines.ts";
import { heapLimitBytes } from "../../src/hosting/setup/heap-limit.ts";
import { replicated } from "../../src/kernel/machine/replicated.ts";
import { encodeUpgrade } from "../../src/kernel/protocol/codec/upgrade-body.ts";
import { refuseData } from "../../src/kernel/replica/data-versions.ts";
import { launch } from "../../src/kernel/replica/launch.ts";
import { BARE_HOST } from "../../src/kernel/replica/setup/host.ts";
import { coreMemoryDefaults } from "../../src/kernel/replica/setup/memory-defaults.ts";
import { ReplicatedState } from "../../src/kernel/rsm/state/state.ts";
import { fileStorage } from "../../src/kernel/storage/file.ts";
import { systemClock } from "../../src/kernel/time/clock.ts";
import { assemble } from "../../src/services/assembly/machines.ts";
import { viewstampJobs } from "../../src/services/jobs/machine/machine.ts";
import { kv } from "../../src/services/kv/machine.ts";
import { memory } from "../../transports/memory.ts";
import { webSocket } from "../../transports/websocket.ts";
import { cleanUp, folder, freeUrl, PATIENTLY, serve, viewstamp } from "../cli/support.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../harness/patient.ts";
import { rejection } from "../harness/rejection.ts";
import { tally } from "../harness/tally.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";
import { root } from "../runtimes.ts";

onPacedClock(test);

const LACKS_SERVICES = /the services of a full node, which viewstamp\/kernel lacks: start this node with open, serve/;
const TALLY_FILE = join(root, "test/harness/tally.ts");
const ONE = { name: "x", by: 1 };
const opened: AsyncDisposable[] = [];

async function closedLater<Resource extends AsyncDisposable>(opening: Promise<Resource>): Promise<Resource> {
  opened.push(await opening);
  return opening;
}

test.after.each(async () => {
  for (const resource of opened.splice(0).reverse()) await resource[Symbol.asyncDispose]();
  await cleanUp();
});

/** A node as 0.16.0 assembles it, which knows no cluster of the kernel. */
const earlier = {
  startReplica(options) {
    const host = { ...BARE_HOST, assemble: (machines) => ({ ...assemble(machines, []), passive: [] }) };
    return launch(options, { host: async () => host, prepare: async () => ({}) });
  },
};

/** Each node keeps its storage when it starts again, from either entry point. */
class Cluster {
  readonly nodes: Record<string, kernel.Replica> = {};
  readonly events: kernel.ReplicaEvent[] = [];
  readonly storages: Record<string, kernel.Storage> = {};
  readonly reach;

  constructor(ids: string, machines: object[] = [tally]) {
    const cluster = Object.fromEntries([...ids].map((id) => [id, `memory://${id}`]));
    this.reach = { cluster, machines, transport: memory() };
  }

  async start(id: string, entry: typeof earlier, options: object = {}): Promise<kernel.Replica> {
    await this.nodes[id]?.stop();
    const storage = (this.storages[id] ??= kernel.memoryStorage());
    const observer = (event) => void this.events.push(event);
    const starting = entry.startReplica({ ...this.reach, id, storage, observer, ...options });
    this.nodes[id] = await closedLater(starting);
    return this.nodes[id];
  }

  /** Also waits until the node is a member of a view that serves. */
  async join(id: string, entry: typeof earlier, options: object = {}): Promise<void> {
    const node = await this.start(id, entry, options);
    const { vid: before } = await node.status();
    await until(`${id} is a member`, async () => {
      const { role, vid } = await node.status();
      return vid > before && ["primary", "backup"].includes(role);
    });
  }

  connect() {
    return closedLater(kernel.connect({ ...this.reach, ...PATIENT_CLIENT }));
  }

  /** The handle of `open`, as a client. */
  open() {
    const { cluster, transport } = this.reach;
    return closedLater(full.open({ cluster: Object.values(cluster), transport, ...PATIENT_CLIENT }));
  }

  async expectEqualResults(): Promise<void> {
    const statuses = await until("all nodes have executed the same entries", async () => {
      const all = await Promise.all(Object.values(this.nodes).map((node) => node.status()));
      return all.every(({ applied }) => applied === all[0].applied) ? all : undefined;
    });
    for (const { hash, divergence } of statuses) assert.equal([hash, divergence], [statuses[0].hash, undefined]);
  }
}

/** Leaves out the directory's lock and the watermark, which the storage renews before a node can read anything. */
function filesIn(directory: string): Record<string, string> {
  const names = readdirSync(directory).filter((name) => !/^(lock|mutex|mark-)/i.test(name));
  return Object.fromEntries(names.map((name) => [name, readFileSync(join(directory, name), "latin1")]));
}

async function expectUntouched(directory: string, start: () => Promise<unknown>): Promise<void> {
  const before = filesIn(directory);
  assert.match((await rejection(start(), "WrongMachine")).message, LACKS_SERVICES);
  assert.equal(filesIn(directory), before);
}

test("a machine with queues in any version, the jobs machine, a missing transport and fetch are refused", async () => {
  const cluster = new Cluster("a");
  const parts = { name: "mail", init: () => ({}), commands: { none: kernel.command(v.undefined(), () => {}) } };
  const first = kernel.defineMachine({ ...parts, version: 1, queues: ["mail"] });
  const second = kernel.defineMachine({ ...parts, version: 2, previous: first, migrate: () => ({}) });
  for (const machine of [first, second, viewstampJobs]) {
    const { message } = await rejection(cluster.start("a", kernel, { machines: [machine] }), "InvalidOptions");
    assert.match(message, /^machine "\w+" (has queues|is the job queue), which viewstamp\/kernel cannot run: use open/);
  }
  const withoutTransport = { ...cluster.reach, transport: undefined };
  for (const call of [() => cluster.start("a", kernel, withoutTransport), () => kernel.connect(withoutTransport)])
    assert.match((await rejection(call(), "InvalidOptions")).message, /^transport is missing: give one, such as/);
  const node = await cluster.start("a", kernel, { allowAnonymous: true });
  const { message } = await rejection(node.fetch(new Request("http://a/health")), "InvalidOptions");
  assert.match(message, "viewstamp/kernel has no HTTP routes");
});

test("the quota follows this process's heap, and a signal cancels the start", async () => {
  const cluster = new Cluster("a");
  await rejection(cluster.start("a", kernel, { signal: AbortSignal.abort() }), "Closed");
  const node = await cluster.start("a", kernel);
  await (await cluster.connect()).tally.add(ONE);
  const { gauges, memory: uses = [] } = await node.status();
  const { limit } = gauges.find(({ name }) => name === "state_bytes");
  assert.is(limit, coreMemoryDefaults(heapLimitBytes()).maxStateBytes);
  assert.not.match(JSON.stringify([gauges, uses]), "~kernel");
});

test("a reachable port needs a secret, a secret needs credentials, and the data remembers it", async () => {
  const url = await freeUrl();
  const reach = { cluster: { a: url }, machine: tally, transport: webSocket() };
  const start = (options: object) =>
    closedLater(kernel.startReplica({ ...reach, id: "a", storage: fileStorage(join(folder, "a")), ...options }));
  assert.match((await rejection(start({ listen: "ws://0.0.0.0:0" }), "InvalidOptions")).message, /secret/);
  const secret = kernel.generateSecret();
  const node = await start({ secret });
  await rejection(kernel.connect({ ...reach, ...PATIENT_CLIENT }), "Unauthorized");
  const credential = await kernel.issueCredential({ secret, subject: "ada", rights: ["tally:read:*"] });
  const reader = await kernel.connect({ ...reach, ...PATIENT_CLIENT, credential });
  assert.is(await reader.sum("x"), 0);
  await rejection(reader.add(ONE), "Forbidden");
  await reader.close();
  await node.stop();
  assert.match((await rejection(start({}), "InvalidOptions")).message, /secret/);
});

test("the log and the snapshot of a full node are refused and left as they are, though the machines are the same", async () => {
  const cluster = new Cluster("a", [locks]);
  const [stopped, killed] = [join(folder, "stopped"), join(folder, "killed")];
  const node = await cluster.start("a", full, { storage: fileStorage(stopped) });
  const { cluster: urls, transport } = cluster.reach;
  const client = await connectLocks({ cluster: urls, transport, ...PATIENT_CLIENT });
  await client.request("printer", () => {});
  await client.close();
  cpSync(stopped, killed, { recursive: true, filter: (path) => path === stopped || /log-\d+$/.test(path) });
  await node.stop();
  assert.match(readdirSync(stopped).join(), "snapshot-");
  assert.not.match(Object.values(filesIn(stopped)).join(), "~kernel", "a full cluster stores no trace of the kernel");
  for (const directory of [stopped, killed])
    await expectUntouched(directory, () => cluster.start("a", kernel, { storage: fileStorage(directory) }));
});

test("a snapshot or an upgrade entry with the services is refused, though the log began without them", () => {
  const stateOf = (assembleWith: typeof assemble) => {
    const { machines, passive, system } = assembleWith([tally], []);
    return new ReplicatedState(replicated([...machines, ...passive, system]));
  };
  const [alone, moved] = [stateOf(BARE_HOST.assemble), stateOf(assemble)];
  const [from, to] = [alone.versions, moved.versions];
  const restoration = alone.restore(moved.applied);
  const chunks = { [Symbol.iterator]: () => moved.snapshot() };
  assert.throws(() => [...chunks].forEach((chunk) => void restoration.chunk(chunk)), LACKS_SERVICES);
  const entry = { kind: "upgrade", vid: 1, seqno: 1, time: 0, body: encodeUpgrade({ from, to }) };
  const stored = { machines: { origin: from, promised: [] }, entries: [entry] };
  assert.match(refuseData(alone.machine.build, stored, [entry]).message, LACKS_SERVICES);
  assert.throws(() => alone.apply(entry), LACKS_SERVICES);
  assert.equal(alone.versions, from);
});

test("an empty node stops when it meets a full cluster, and can then join as a full node", async () => {
  const cluster = new Cluster("abc");
  for (const id of "abc") await cluster.start(id, full);
  await (await cluster.connect()).tally.add(ONE);
  await cluster.nodes.c.stop();
  delete cluster.storages.c;
  const failure = await within("c stops", (await cluster.start("c", kernel)).stopped);
  assert.is(failure.code, "WrongMachine");
  assert.match(failure.message, LACKS_SERVICES);
  await cluster.join("c", full);
  await cluster.expectEqualResults();
});

for (const [kernelsId, earliersId] of ["ab", "ba"]) {
  test(`node ${kernelsId} of the kernel creates no cluster with a node of an earlier release`, async () => {
    const cluster = new Cluster("ab");
    await cluster.start(earliersId, earlier);
    await cluster.start(kernelsId, kernel);
    const failure = await within("the node that creates the cluster stops", cluster.nodes.a.stopped);
    assert.is(failure.code, "WrongMachine");
    assert.match(failure.message, "viewstamp/kernel");
  });
}

for (const fullId of "ab") {
  test(`a new cluster whose node ${fullId} is full runs only the kernel, and refuses commits`, async () => {
    const cluster = new Cluster("abc", [kv, locks, tally]);
    for (const id of "abc") await cluster.start(id, id === fullId ? full : kernel, { allowAnonymous: true });
    const [client, app] = [await cluster.connect(), await cluster.open()];
    await client.kv.put({ key: "k", value: "1" });
    await app.locks.request("printer", () => client.tally.add(ONE));
    const { message } = await rejection(app.commit({ writes: [{ key: "k", value: "2" }] }), "UnknownCommand");
    assert.match(message, "the cluster runs only viewstamp/kernel");
    const lease = new Request("http://a/v1/locks/printer", {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: "{}",
    });
    const answer = await cluster.nodes[fullId].fetch(lease);
    assert.match(await answer.text(), "the cluster runs only viewstamp/kernel");
    assert.is((await client.kv.get("k")).value, "1");
    await cluster.expectEqualResults();
  });
}

test("a cluster moves to full nodes one at a time, can go back until the last, and not afterwards", async () => {
  const cluster = new Cluster("abc", [locks, tally]);
  const options = { snapshotEveryEntries: 16 };
  const asServe = { ...options, machines: [...builtInMachines, tally] };
  for (const id of "abc") await cluster.start(id, kernel, options);
  const [client, app] = [await cluster.connect(), await cluster.open()];
  const lock = await app.locks.acquire("printer");
  let sum = 0;
  async function restart(id: string, entry: typeof earlier, hasData = true): Promise<void> {
    await cluster.nodes[id].stop();
    if (!hasData) delete cluster.storages[id];
    for (let count = 0; count < 40; count++) assert.is(await client.tally.add(ONE), ++sum);
    await cluster.join(id, entry, entry === full ? asServe : options);
    await cluster.expectEqualResults();
  }
  await restart("a", full);
  // An empty node installs a snapshot of the primary, whichever kind each of them is.
  await restart("b", full, false);
  await restart("a", kernel);
  await restart("c", kernel, false);
  await restart("a", full);
  await restart("c", full);
  await until("the services run", async () => (await cluster.nodes.c.status()).machines.length === 4);
  assert.is((await app.commit({ holding: [lock], writes: [{ key: "k", value: "1" }] })).done, true);
  assert.is((await cluster.nodes.c.status()).hold, undefined);
  await cluster.expectEqualResults();

  assert.match((await rejection(cluster.start("c", kernel), "WrongMachine")).message, LACKS_SERVICES);
  delete cluster.storages.c;
  const late = await cluster.start("c", kernel);
  const refusal = await until("c is refused", () => cluster.events.find(({ event }) => event === "tooOld"));
  assert.match(refusal.text, LACKS_SERVICES);
  assert.is((await late.status()).viewstamp.seqno, 0);
  assert.is((await late.status()).trouble, refusal.text);
  await cluster.join("c", full, asServe);
  assert.is((await cluster.nodes.c.status()).trouble, "");
  await cluster.expectEqualResults();
  await lock.release();
});

test("upgradeAfterMs keeps the way back to the kernel open", async () => {
  const cluster = new Cluster("a");
  for (const [sum, entry] of [kernel, full, kernel].entries()) {
    const node = await cluster.start("a", entry, { upgradeAfterMs: Number.POSITIVE_INFINITY });
    const client = await cluster.connect();
    assert.is(await client.tally.add(ONE), sum + 1);
    const { hold } = await node.status();
    assert.equal(hold, entry === full ? { machines: [{ name: "~system", version: 9 }] } : undefined);
    await client.close();
  }
});

test("status and backups work, and the directory and its backups open whole with the kernel, open and serve", async () => {
  const url = await freeUrl();
  const reach = { cluster: { a: url }, machines: [locks, tally], transport: webSocket() };
  const start = (name: string) =>
    closedLater(kernel.startReplica({ ...reach, ...PATIENT_NODE, id: "a", storage: fileStorage(join(folder, name)) }));
  async function run(...args: string[]): Promise<string> {
    const { code, out, err } = await viewstamp(...args);
    assert.is(code, 0, err);
    assert.not.match(out, "~kernel");
    return out;
  }
  async function addOn(node: kernel.Replica): Promise<number> {
    await using _ = node;
    await using client = await kernel.connect({ ...reach, ...PATIENT_CLIENT });
    const sum = await client.tally.add(ONE);
    assert.match(
      await run("status", "--verify", "--cluster", url),
      "primary a, serving\nthe cluster runs only viewstamp/kernel\n",
    );
    const health = await viewstamp("health", "--cluster", url, ...PATIENTLY);
    assert.is(health.code, 3);
    assert.match(health.out, /viewstamp\/kernel has no probes.*viewstamp status --wait/);
    await run("snapshot", "save", join(folder, `${sum}.backup`), "--cluster", url);
    return sum;
  }
  assert.is(await addOn(await start("first")), 1);
  await run(
    "snapshot",
    "save",
    join(folder, "stopped.backup"),
    "--data",
    join(folder, "first"),
    "--machine",
    TALLY_FILE,
  );
  assert.match(await run("snapshot", "verify", join(folder, "1.backup")), "machines: locks v2, tally v1");
  await run("snapshot", "export", join(folder, "1.backup"), "--sqlite", join(folder, "1.sqlite"));
  await run(
    "snapshot",
    "restore",
    join(folder, "1.backup"),
    "--cluster",
    `a=${url}`,
    "--data",
    `a=${join(folder, "restored")}`,
  );
  assert.is(await addOn(await start("restored")), 2);
  await run("snapshot", "restore", join(folder, "stopped.backup"), "--data", join(folder, "single"));

  for (const name of ["first", "single"]) {
    await using app = await full.open({ data: join(folder, name), machines: [tally], ...PATIENT_CLIENT });
    assert.is(await app.machines.tally.sum("x"), 1);
    assert.is(
      (await app.commit({ writes: [{ key: "k", value: "1" }], jobs: [{ queue: "mail", data: 1 }] })).done,
      true,
    );
  }
  await expectUntouched(join(folder, "first"), () => start("first"));

  const [served] = await serve("--data", join(folder, "restored"), "--machine", TALLY_FILE);
  await run("put", "k", "v", "--cluster", served, ...PATIENTLY);
  assert.is(await run("call", "tally.sum", '"x"', "--cluster", served, ...PATIENTLY), "2");
});

test("an unsent write of kv outlives its session, as with a full client, unless its key is ephemeral", async () => {
  for (const listed of [{ machine: kv }, { machines: [kv, tally] }]) {
    const cluster = new Cluster("a", [kv, tally]);
    const node = await cluster.start("a", kernel);
    const options = { ...cluster.reach, machines: undefined, ...listed, ...PATIENT_CLIENT, sessionTtlMs: 1000 };
    const client = await closedLater(kernel.connect(options));
    const keys = "machine" in listed ? client : client.kv;
    await keys.put({ key: "a", value: "1" });
    await node.stop();
    // The clock is paced, so the client has seen its connection end, and still has its session.
    await new Promise<void>((resolve) => systemClock.setTimer(50, resolve));
    const lasting = keys.put({ key: "b", value: "2" });
    await rejection(keys.put({ key: "c", value: "3", ephemeral: true }), "SessionExpired");
    await cluster.start("a", kernel);
    await lasting;
    assert.is((await keys.get("b")).value, "2");
  }
});

test.run();
