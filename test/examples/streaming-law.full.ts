// The law of examples/streaming-answer: what a reader shows at the end equals the job's result, whatever reloads,
// retries and kills came between. VIEWSTAMP_SEED chooses the first seed. The timing is real, so a seed replays roughly.
import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { sendEvents } from "../../examples/streaming-answer/events.ts";
import { createOutput } from "../../examples/streaming-answer/output.ts";
import { startCluster, ViewstampError } from "../../mod.ts";
import { open } from "../../src/entry/app.ts";
import { builtInMachines } from "../../src/host/machines.ts";
import { SeededRandom } from "../../src/util/random.ts";
import { MortalTransport } from "../harness/mortal-transport.ts";
import { within } from "../harness/within.ts";
import { Reader } from "./answer-reader.ts";

const FIRST_SEED = Number(process.env["VIEWSTAMP_SEED"] ?? 1);
const LIMIT_MS = 120_000;
const [SEEDS, ANSWERS, KILLS] = [5, 24, 4];
const STEPS = ["plan", "answer"];
/** With the halves of an emoji, and texts that look like the format of the stream. */
const TEXTS = ["a ", "word ", "", "\n\n", "\r", "\ndata: {}\n\n", "id: 7\n", "\u2028", "\ud83d", "\ude00", '"<b>\\'];

class World {
  readonly copies = [];
  readonly counts = { kills: 0, breaks: 0, lostReplies: 0, lateWrites: 0, reloads: 0, resumes: 0, foreignIds: 0 };
  readonly closers = [];
  readonly random: SeededRandom;
  readonly cluster;
  onWriting = () => {};

  constructor(seed: number, cluster) {
    this.random = new SeededRandom(seed);
    this.cluster = cluster;
  }

  below = (limit: number) => Math.floor(this.random.next() * limit);
  pick = (items) => items[this.below(items.length)];

  happens(fault: keyof World["counts"], oneIn: number): boolean {
    if (this.below(oneIn) > 0) return false;
    this.counts[fault]++;
    return true;
  }

  async *generate() {
    this.onWriting();
    for (let left = this.below(25); left > 0; left--) {
      await sleep(this.below(15));
      if (this.happens("breaks", 50)) throw new Error("the model broke off");
      yield this.below(150) === 0 ? "\0".repeat(12_000) : this.pick(TEXTS);
    }
  }

  /** A commit that fails may have happened, or may happen later. */
  async commit(app, request) {
    const unknown = new ViewstampError("Timeout", "no reply", { outcomeUnknown: true });
    if (this.happens("lateWrites", 60)) {
      void sleep(this.below(300)).then(() => app.commit(request).catch(() => {}));
      throw unknown;
    }
    const committed = await app.commit(request);
    if (this.happens("lostReplies", 60)) throw unknown;
    return committed;
  }

  async startCopy() {
    const transport = new MortalTransport(this.cluster.transport);
    const app = await open({ cluster: this.cluster.urls, transport, sessionTtlMs: 1000 });
    const faulty = { kv: app.kv, jobs: app.jobs, commit: (request) => this.commit(app, request) };
    const output = createOutput(faulty, "answer", { everyMs: 10, maxLength: Infinity });
    const handler = async (job) => {
      const step = async (name) => [name, await output.step(job, name, () => this.generate())];
      const [first, second] = STEPS;
      if (job.data.isParallel) return Object.fromEntries(await Promise.all(STEPS.map(step)));
      const plan = await step(first);
      if (job.data.sleeps) await job.sleep("pause", 20);
      return Object.fromEntries([plan, await step(second)]);
    };
    app.jobs.work("answer", handler, { concurrency: 3, onError() {} });
    const server = createServer(({ url }, response) => {
      sendEvents(output, url.slice(1), response, {}).catch(() => response.destroy());
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const kill = () => {
      transport.die();
      server.close().closeAllConnections();
      return app.close({ graceMs: 0 });
    };
    this.closers.push(kill);
    return { url: `http://127.0.0.1:${server.address().port}/`, kill };
  }

  /** Kills a copy and a node, as when a copy runs its own. */
  async killOne(): Promise<void> {
    const [index, node] = [this.below(this.copies.length), this.pick(this.cluster.ids)];
    void this.copies[index].kill();
    await this.cluster.kill(node);
    this.counts.kills++;
    this.copies[index] = await this.startCopy();
    await this.cluster.restart(node);
  }

  /** A browser that keeps losing its connection, and comes back to any copy. */
  async follow(id: string): Promise<Reader> {
    let reader = new Reader();
    while (reader.ending === undefined) {
      if (this.happens("reloads", 5)) reader = new Reader();
      else if (this.happens("foreignIds", 8)) reader.lastEventId = this.pick(["1", "999999999"]);
      else if (reader.lastEventId !== undefined) this.counts.resumes++;
      let left = 2 + this.below(20);
      await reader.read(this.pick(this.copies).url + id, () => --left === 0);
    }
    return reader;
  }
}

async function run(seed: number) {
  await using cluster = await startCluster({ nodes: 3, machines: builtInMachines });
  await using app = await open({ cluster: cluster.urls, transport: cluster.transport });
  const world = new World(seed, cluster);
  try {
    while (world.copies.length < 3) world.copies.push(await world.startCopy());
    const check = async (id: string) => {
      const data = { isParallel: world.below(3) === 0, sleeps: world.below(3) === 0 };
      await app.jobs.add("answer", data, { id, attempts: 100, backoffMs: 1 });
      const readers = await Promise.all([world.follow(id), world.follow(id)]);
      readers.push(await world.follow(id));
      const job = await app.jobs.get("answer", id);
      for (const { ending, shown } of readers) {
        assert.is(ending, "done", `seed ${seed}, answer ${id}: ${ending}, ${job.error}`);
        for (const step of STEPS) assert.ok(shown[step] === job.result[step], `seed ${seed}, ${step} of answer ${id}`);
      }
    };
    for (let round = 0; round < KILLS; round++) {
      const answers = Array.from({ length: ANSWERS / KILLS }, (_, index) => check(`${round}-${index}`));
      const kill = new Promise((resolve) => (world.onWriting = resolve))
        .then(() => sleep(world.below(150)))
        .then(() => world.killOne());
      await within(LIMIT_MS, `the answers of seed ${seed} end`, Promise.all([...answers, kill]));
    }
    return world.counts;
  } finally {
    await Promise.all(world.closers.map((close) => close()));
  }
}

test("every reader ends with the job's result, through reloads, retries and kills", async () => {
  const totals = {};
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++)
    for (const [fault, count] of Object.entries(await run(seed))) totals[fault] = (totals[fault] ?? 0) + count;
  console.log(`${SEEDS * ANSWERS} answers`, JSON.stringify(totals));
  for (const [fault, count] of Object.entries(totals)) assert.ok(count > 0, `no ${fault} were generated`);
});

test.run();
