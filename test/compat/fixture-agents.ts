// Streams, large values, tags, `onEnd` and `job.call` in the fixtures, from 0.15.0 on. They share a directory and a
// backup with the machines of fixture-kinds.ts. Both are in one archive, because large values take megabytes.
import { execFile } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { until } from "../harness/until.ts";
import type { Loose } from "../services/jobs/support.ts";
import { filesIn, saveArchive, unpack } from "./archive.ts";
import { checkKinds, kindMachinesOf, writeKinds } from "./fixture-kinds.ts";

/** The first is written before the directory's snapshot, and the second is only in its log. */
const PARTS = ["snapshot", "tail"];
const WORDS = ["grüße", { bytes: Uint8Array.of(0, 255) }, 1n];
const TAGS = ["customer:acme", "🔒"];

/** Above the 128 KiB that fit into one entry. No two parts are equal, so their order shows. */
const large = (name: string) => Array.from({ length: 140 }, (_, n) => `${name} ${n}`.padEnd(1000)).join();
const isLarge = (value: unknown, name: string) => assert.ok(value === large(name), `the large ${name}`);

/** Takes the API of a release, or the current one. */
export function agentMachinesOf(api: Loose): Loose[] {
  const charge = api.command(v.number(), (state, price) => {
    if (price > state.credits) throw new api.MachineError("NO_CREDIT", { price });
    return (state.credits -= price);
  });
  const queries = { left: api.query(v.undefined(), ({ credits }) => credits) };
  const init = () => ({ credits: 100 });
  const credits = api.defineMachine({ name: "credits", version: 1, init, commands: { charge }, queries });
  return [api.kv, api.locks, api.viewstampJobs, credits, ...kindMachinesOf(api)];
}

export async function connectAgents(api: Loose, machines: Loose[], options: object): Promise<Loose> {
  const clients = { jobs: await api.connectJobs({ ...PATIENT_CLIENT, ...options }) };
  for (const machine of machines.slice(3))
    clients[machine.name] = await api.connect({ ...PATIENT_CLIENT, ...options, machine });
  const close = async () => void (await Promise.all(Object.values(clients).map((client) => client.close())));
  return { ...clients, [Symbol.asyncDispose]: close };
}

/** With `isReplay`, a step that runs again although it was recorded gives another result. */
const agentOf =
  ({ credits }, isReplay: boolean, tried = new Set()) =>
  async (job) => {
    async function* model() {
      if (tried.has(job.id) && !isReplay) return yield* WORDS;
      tried.add(job.id);
      yield "taken back";
      throw Object.assign(new Error("on purpose"), { stack: "    at model (worker.js:1:1)" });
    }
    const words = await job.stream("answer", model, { attempts: 2, backoffMs: 0 });
    const paid = await job.call("pay", credits.charge, 6);
    const refused = await job.call("overdraw", credits.charge, 1000).catch(({ code }) => code);
    if (job.id === "done") return large("result");
    const draft = await job.step("draft", () => (isReplay ? "drafted twice" : large("step")));
    await job.waitFor("approval 1");
    const attachment = await job.waitFor("attachment");
    await job.stream("verdict", () => ["approved"]);
    const intact = [job.data === large("data"), draft === large("step"), attachment === large("message")];
    return { words, paid, refused, intact };
  };

/** Leaves a job that is done, one that is cancelled, the jobs of their ends, and one that waits with a message unread. */
async function writeAgent(clients: Loose, queue: string): Promise<void> {
  const { jobs } = clients;
  await jobs.configure(queue, { onEnd: `${queue}/ended` });
  await jobs.add(queue, null, { id: "cancelled", group: "acme", tags: ["other"] });
  await jobs.cancel(queue, "cancelled");
  await using _worker = jobs.work(queue, agentOf(clients, false), { onError: () => {} });
  await jobs.add(queue, null, { id: "done", tags: TAGS.slice(0, 1) });
  await jobs.result(queue, "done");
  await jobs.add(queue, large("data"), { id: "awaiting", tags: TAGS });
  await until("the job waits", async () => (await jobs.list(queue, { awaits: "approval" })).jobs.length > 0);
  await jobs.send(queue, "awaiting", "attachment", large("message"));
}

export async function writeAgents(release: Loose, url: string, archive: string): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-fixture-"));
  const [data, copy] = [join(folder, "data"), join(folder, "copy")];
  const machines = agentMachinesOf(release);
  const snapshots = () => readdirSync(data).filter((name) => /^snapshot-\d+$/.test(name));
  for (const part of PARTS) {
    const [storage, transport] = [release.fileStorage(data), release.webSocket()];
    // A single node saves a snapshot when it stops.
    const options = { id: "a", cluster: { a: url }, machines, snapshotEveryBytes: 1e8 };
    await using _node = await release.startReplica({ ...options, storage, transport });
    await using clients = await connectAgents(release, machines, { cluster: [url], transport });
    const before = snapshots();
    // A state of up to 4 MiB would also be saved whenever commands pause.
    if (part === "tail") await clients.jobs.add("ballast", "x".repeat(4_300_000));
    await writeAgent(clients, part);
    await writeKinds(clients, part);
    if (part !== "tail") continue;
    unpack(filesIn(data), join(copy, "agents"));
    assert.equal(snapshots(), before, "the tail is only in the log");
    await checkAgents(clients);
    const save = [release.cli, "snapshot", "save", join(copy, "agents.backup"), "--cluster", url];
    await promisify(execFile)(process.execPath, save);
  }
  saveArchive(archive, filesIn(copy));
  rmSync(folder, { recursive: true });
}

async function streamOf(jobs: Loose, queue: string, id: string, length = Infinity): Promise<unknown[]> {
  const shown: unknown[] = [];
  for await (const { keep, values } of jobs.read(queue, id)) {
    shown.splice(keep, Infinity, ...values);
    if (shown.length >= length) break;
  }
  return shown;
}

async function endsOf(jobs: Loose, queue: string): Promise<string[]> {
  const ends = await Promise.all(
    (await jobs.list(`${queue}/ended`)).jobs.map(({ id }) => jobs.get(`${queue}/ended`, id)),
  );
  return ends.map(({ data }) => `${data.queue}: ${data.id} of ${data.group} is ${data.state}`).sort();
}

const endsIn = (queue: string) => [`${queue}: cancelled of acme is cancelled`, `${queue}: done of undefined is done`];

/** Changes nothing. */
export async function checkAgents(clients: Loose): Promise<void> {
  const { jobs, credits } = clients;
  for (const queue of PARTS) {
    const found = async (options) => (await jobs.list(queue, options)).jobs.map(({ id }) => id).sort();
    assert.equal(await found({ tags: TAGS.slice(0, 1) }), ["awaiting", "done"]);
    assert.equal(await found({ tags: TAGS, awaits: "approval" }), ["awaiting"]);
    assert.equal(await found({ tags: ["other"] }), ["cancelled"]);
    const { data, tags } = await jobs.get(queue, "awaiting");
    assert.equal(tags, TAGS);
    isLarge(data, "data");
    isLarge(await jobs.stepResult(queue, "awaiting", "draft"), "step");
    isLarge(await jobs.result(queue, "done"), "result");
    assert.equal(await streamOf(jobs, queue, "done"), WORDS);
    assert.equal(await streamOf(jobs, queue, "awaiting", WORDS.length), WORDS);
    assert.equal(await endsOf(jobs, queue), endsIn(queue));
    await checkKinds(clients, queue);
  }
  assert.is(await credits.left(), 76);
}

/** The waiting jobs go on without a second charge, extend their streams, and add the jobs of their ends. */
export async function finishAgents(clients: Loose): Promise<void> {
  const { jobs, credits } = clients;
  for (const [queue, paid] of Object.entries({ snapshot: 88, tail: 76 })) {
    await using _worker = jobs.work(queue, agentOf(clients, true));
    await jobs.send(queue, "awaiting", "approval 1", null);
    const result = { words: WORDS, paid, refused: "NO_CREDIT", intact: [true, true, true] };
    assert.equal(await jobs.result(queue, "awaiting"), result);
    assert.equal(await streamOf(jobs, queue, "awaiting"), [...WORDS, "approved"]);
    assert.equal(await endsOf(jobs, queue), [`${queue}: awaiting of undefined is done`, ...endsIn(queue)]);
  }
  assert.is(await credits.left(), 76);
}
