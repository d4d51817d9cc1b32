// The law of large values: a value takes effect whole or not at all, whoever dies meanwhile, and leaves nothing behind.
import { isDeepStrictEqual } from "node:util";
import * as assert from "uvu/assert";
import { startCluster } from "../../../mod.ts";
import { connectJobs, viewstampJobs } from "../../../src/entry/jobs.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { MortalTransport } from "../../harness/mortal-transport.ts";
import { sleep, test, until } from "../../harness/virtual-time.ts";
import { HANG_MS } from "../../harness/within.ts";
import { seedsOf } from "./runs.ts";
import type { Loose } from "./support.ts";

const JOBS = 8;
/** Small parts give a kill many places to strike. */
const MAX_BODY_BYTES = 16_384;
const SIZES = [1, 7000, 8192, 12_288, 12_289, 16_384, 40_000, 150_000];

/** The reference: each value follows from its name alone. */
function referenceOf(name: string) {
  const random = new Random(1).fork(name);
  const size = random.pick(SIZES);
  const kind = random.pick(["text", "bytes", "objects"]);
  const content = Buffer.from(Array.from({ length: size }, () => random.integer(0, 255)));
  if (kind === "objects")
    return Array.from({ length: size >> 5 }, (_, at) => ({ at, part: content.subarray(at, at + 9) }));
  return kind === "text" ? content.toString("latin1") : content;
}

async function checkLaw(seed: number): Promise<void> {
  const random = new Random(seed);
  const tuning = { minSessionTtlMs: 100, maxBodyBytes: MAX_BODY_BYTES, snapshotEveryEntries: 40 };
  await using cluster = await startCluster({ nodes: 3, machine: viewstampJobs, ...tuning });
  const wrong: string[] = [];
  const clients: Loose[] = [];
  const check = (name: string, value: unknown) => {
    if (!isDeepStrictEqual(value, referenceOf(`${seed} ${name}`))) wrong.push(name);
  };
  const made = (name: string) => referenceOf(`${seed} ${name}`);
  /** Its process dies after a few frames, unless it is `lasting`. */
  const connect = async (isLasting: boolean) => {
    const mortal = new MortalTransport(cluster.transport);
    let frames = Infinity;
    const death = Promise.withResolvers<void>();
    const dial: MortalTransport["dial"] = (url, handler) =>
      mortal.dial(url, {
        opened: () => handler.opened(),
        closed: (closed) => handler.closed(closed),
        received(frame) {
          if (frames-- > 0) return handler.received(frame);
          mortal.die();
          death.resolve();
        },
      });
    const options = {
      cluster: cluster.urls,
      sessionTtlMs: isLasting ? 10_000 : 1000,
      closeMs: 10,
      timeoutMs: HANG_MS,
    };
    const jobs: Loose = await connectJobs({ ...options, transport: { dial, listen: mortal.listen } });
    clients.push(jobs);
    // Its session tells a client the size of a command.
    await jobs.remove("q", "none").catch((error) => assert.is(error.code, "SessionExpired"));
    if (!isLasting) frames = random.integer(1, 25);
    return { jobs, died: death.promise };
  };
  const work = (jobs) => {
    const options = { concurrency: 3, onError() {} };
    jobs.work("child", ({ id, data }) => check(`${id} data`, data) ?? made(`${id} result`), options);
    const handler = async (job) => {
      const { id } = job;
      check(`${id} data`, job.data);
      check(`${id} step`, await job.step("step", () => made(`${id} step`)));
      const child = `${id} child`;
      check(`${child} result`, await job.child("child", "child", made(`${child} data`), { id: child, attempts: 100 }));
      check(`${id} message`, await job.waitFor("message"));
      if (job.attempt === 1 && id.endsWith("0")) throw new Error("once");
      return made(`${id} result`);
    };
    jobs.work("q", handler, options);
  };
  const { jobs: reader } = await connect(true);
  /** Repeats a call until a sender outlives it. */
  const deliver = async (call: (jobs: Loose) => Promise<unknown>) => {
    for (let isDone = false; !isDone;) {
      const { jobs, died } = await connect(random.chance(0.4));
      const sent = call(jobs).then(
        () => true,
        (error) => assert.ok(["SessionExpired", "Timeout", "Closed"].includes(error.code), error.message),
      );
      isDone = (await Promise.race([sent, died])) === true;
    }
  };
  const run = async (id: string) => {
    const job = { data: made(`${id} data`), id, attempts: 100, backoffMs: 1 };
    const { data, ...options } = job;
    const add = random.pick([(jobs) => jobs.add("q", data, options), (jobs) => jobs.addMany("q", [job, job])]);
    await deliver(add);
    const updates = Array.fromAsync<Loose>(reader.watch("q", id));
    await deliver((jobs) => jobs.send("q", id, "message", made(`${id} message`)));
    check(`${id} result`, await reader.result("q", id));
    check(`${id} result`, (await updates).at(-1).result);
    const { data: stored, result } = await reader.get("q", id);
    check(`${id} data`, stored);
    check(`${id} result`, result);
  };
  const disturb = async () => {
    for (let round = 0; round < 4; round++) {
      const { jobs, died } = await connect(false);
      work(jobs);
      await Promise.race([died, sleep(random.integer(10, 200))]);
      if (round % 2 === 1) continue;
      const { primary } = await cluster.status(cluster.ids[0]!);
      const victim = random.pick([primary, primary, ...cluster.ids]);
      await cluster.kill(victim);
      await cluster.restart(victim);
      await until("all nodes serve", async () => (await cluster.status(victim)).members.length === 3);
    }
    work((await connect(true)).jobs);
  };
  try {
    await Promise.all([disturb(), ...Array.from({ length: JOBS }, (_, number) => run(`job ${number}`))]);
    assert.equal(wrong, []);
    for (const queue of ["q", "child"]) assert.is(await reader.prune(queue, "done"), JOBS);
    for (const id of cluster.ids)
      await until(`node ${id} has freed every value`, async () => {
        const { gauges } = await cluster.status(id);
        return (gauges.find(({ name }) => name === "backlog_bytes")?.value ?? 0) === 0;
      });
    for (const { bytes } of await reader.queues()) assert.ok(bytes < 12_000, `a queue still takes ${bytes} bytes`);
  } finally {
    await Promise.all(clients.map((client) => client.close({ graceMs: 0 })));
  }
}

for (const seed of seedsOf(1, 1))
  test(`values arrive whole through kills, retries and restores, and are freed, seed ${seed}`, () => checkLaw(seed));

test.run();
