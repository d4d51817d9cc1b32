// An application with a node in it, which does what backlog.ts asks. Arguments: the package's folder, and the options
// of `open`.
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";

const [folder, options] = process.argv.slice(2);
process.on("disconnect", () => process.exit(1));
const { open } = await import(pathToFileURL(`${folder}/dist/mod.js`));
const app = await open({ ...JSON.parse(options), timeoutMs: 300_000, observer() {} });
const dataOf = (number, bytes) => `${number} `.padEnd(bytes, "x");
const wordOf = (number) => `word ${number} `;

const actions = {
  counts: (queue) => app.jobs.counts(queue),

  /** Fills the quota with keys, deletes a few, and overwrites the others 64 at a time. Returns how many there are. */
  async rewrite({ count, bytes }) {
    const put = (key) => app.kv.put({ key: `${key}`, value: dataOf(key, bytes) });
    let [keys, written] = [0, 0];
    const fill = async () => {
      for (;;) await put(keys++);
    };
    for (const { reason } of await Promise.allSettled(Array.from({ length: 32 }, fill)))
      if (reason.code !== "QuotaExceeded") throw reason;
    for (let left = 64; left > 0; left--) await app.kv.delete(`${--keys}`);
    const overwrite = async () => {
      while (written < count) await put(written++ % keys);
    };
    await Promise.all(Array.from({ length: 64 }, overwrite));
    return keys;
  },

  /** Adds delayed jobs that are due in no particular order. Stops at the quota, and returns how many it has added. */
  async fill({ queue, count = Infinity, bytes, delayMs, hasIds }) {
    const batch = Math.min(500, Math.ceil(100_000 / bytes));
    const jobOf = (number) => ({
      data: dataOf(number, bytes),
      delayMs: delayMs + ((number * 7919) % 10_000),
      ...(hasIds && { id: randomUUID() }),
    });
    for (let added = 0; added < count; added += batch) {
      const jobs = Array.from({ length: Math.min(batch, count - added) }, (_, index) => jobOf(added + index));
      try {
        await app.jobs.addMany(queue, jobs);
      } catch (error) {
        if (error.code !== "QuotaExceeded") throw error;
        return added + (error.data?.added?.length ?? 0);
      }
    }
    return count;
  },

  /** Runs the jobs of `fill`, and returns how many ran exactly once with their own data. */
  async drain({ queue, count, bytes }) {
    const runs = new Uint8Array(count);
    const handler = ({ data }) => {
      const number = Number.parseInt(data, 10);
      if (data === dataOf(number, bytes)) runs[number]++;
    };
    const worker = app.jobs.work(queue, handler, { concurrency: 256 });
    for (let left = count; left > 0; await sleep(200)) {
      const { delayed, waiting, running } = await app.jobs.counts(queue);
      left = delayed + waiting + running;
    }
    await worker.close();
    return runs.filter((times) => times === 1).length;
  },

  /** Adds jobs and runs them, 64 at a time. Returns the longest time in which none ran. */
  async flow({ queue, count, bytes, hasIds }) {
    const ends = new Map();
    let [next, longestMs, lastAt] = [0, 0, performance.now()];
    const worker = app.jobs.work(queue, ({ data }) => ends.get(Number.parseInt(data, 10))(), { concurrency: 64 });
    const lane = async () => {
      while (next < count) {
        const number = next++;
        const ran = new Promise((resolve) => ends.set(number, resolve));
        await Promise.all([app.jobs.add(queue, dataOf(number, bytes), hasIds ? { id: randomUUID() } : {}), ran]);
        ends.delete(number);
        longestMs = Math.max(longestMs, performance.now() - lastAt);
        lastAt = performance.now();
      }
    };
    await Promise.all(Array.from({ length: 64 }, lane));
    await worker.close();
    return longestMs;
  },

  /** Runs jobs that each stream so many short values, 100 at a time. */
  async stream({ queue, count, values }) {
    function* words() {
      for (let number = 0; number < values; number++) yield wordOf(number);
    }
    const worker = app.jobs.work(queue, async (job) => void (await job.stream("words", words)), { concurrency: 100 });
    const run = async (_, id) => app.jobs.result(queue, (await app.jobs.add(queue, 0, { id: `${id}` })).id);
    await Promise.all(Array.from({ length: count }, run));
    await worker.close();
  },

  /** Reads the jobs of `stream`, and returns how many still have all their values. */
  async countWholeStreams({ queue, count, values }) {
    let whole = 0;
    for (let id = 0; id < count; id++)
      try {
        let read = 0;
        for await (const event of app.jobs.read(queue, `${id}`))
          for (const value of event.values) if (value !== wordOf(read++)) throw new Error(`job ${id} has ${value}`);
        if (read === values) whole++;
      } catch (error) {
        if (error.code !== "JobDataDropped" && error.code !== "JobNotFound") throw error;
      }
    return whole;
  },
};

process.on("message", async ([action, input]) => process.send([await actions[action](input)]));
process.send([]);
