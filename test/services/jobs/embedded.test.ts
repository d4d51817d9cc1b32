// A program written before there were jobs embeds a node with `locks` and `kv`, beside nodes of `viewstamp serve`.
import * as assert from "uvu/assert";
import { connect, memoryStorage, startReplica } from "../../../mod.ts";
import { connectJobs, viewstampJobs } from "../../../src/entry/jobs.ts";
import { kv } from "../../../src/entry/kv.ts";
import { locks } from "../../../src/entry/locks.ts";
import { builtInMachines } from "../../../src/hosting/host/machines.ts";
import { memory } from "../../../transports/memory.ts";
import { test, until } from "../../harness/virtual-time.ts";

const embedded = [locks, kv];
const namesOf = async (replica) => (await replica.status()).machines.map(({ name }) => name);

test("by itself it does not add the jobs machine, and does not report it", async () => {
  const options = { cluster: { a: "memory://a" }, transport: memory() };
  await using replica = await startReplica({ ...options, id: "a", machines: embedded, storage: memoryStorage() });
  await using client = await connect({ ...options, machine: kv });
  await client.put({ key: "k", value: "" });
  await using jobs = await connectJobs(options);
  assert.match(await jobs.add("mail", 1).catch(String), /viewstampJobs/);
  assert.equal(await namesOf(replica), ["kv", "locks"]);
  assert.is((await replica.status()).pendingMachines, undefined);
});

test("an embedded node does not claim to run the jobs machine before it knows its cluster", async () => {
  const options = { cluster: { a: "memory://a", b: "memory://b" }, transport: memory() };
  await using replica = await startReplica({ ...options, id: "a", machines: embedded, storage: memoryStorage() });
  assert.equal(await namesOf(replica), ["kv", "locks"]);
});

test("an embedded node opens data in which jobs were added, and keeps them", async () => {
  const options = { cluster: { a: "memory://a" }, transport: memory() };
  const storage = memoryStorage();
  const start = (machines) => startReplica({ ...options, id: "a", machines, storage });
  const first = await start(embedded);
  await until("the cluster has begun", async () => (await first.status()).active);
  await first.stop();
  const served = await start(builtInMachines);
  await until("jobs are added", async () => (await namesOf(served)).includes("viewstampJobs"));
  await using jobs = await connectJobs(options);
  const { id } = await jobs.add("mail", 1);
  await served.stop();
  await using _ = await start(embedded);
  assert.is((await jobs.get("mail", id)).data, 1);
});

test("an embedded node is a member of a cluster that runs jobs", async () => {
  const options = { cluster: { a: "memory://a", b: "memory://b" }, transport: memory() };
  await using _ = await startReplica({ ...options, id: "a", machines: builtInMachines, storage: memoryStorage() });
  await using b = await startReplica({ ...options, id: "b", machines: embedded, storage: memoryStorage() });
  await using jobs = await connectJobs(options);
  assert.ok((await jobs.add("mail", 1)).added);
  assert.equal(await namesOf(b), ["kv", "locks", "viewstampJobs"]);
});

test("equal jobs that precede any worker get keys that differ in more than their date and position", async () => {
  const saltOfNewCluster = async () => {
    const options = { cluster: { a: "memory://a" }, transport: memory() };
    await using _ = await startReplica({ ...options, id: "a", machine: viewstampJobs, storage: memoryStorage() });
    await using jobs = await connectJobs(options);
    await jobs.add("q", 0, { id: "j" });
    jobs.work("q", (job) => job.idempotencyKey.split("-")[0]);
    return await jobs.result("q", "j");
  };
  assert.is.not(await saltOfNewCluster(), await saltOfNewCluster());
});

test.run();
