import { open } from "viewstamp";

export const range = (count) => Array.from({ length: count }, (_, n) => n);
export const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);

/** Calls `work` for the numbers below `count`, with so many calls in flight, and returns their results. */
export async function inFlight(width, count, work) {
  const results = [];
  let next = 0;
  const lane = async () => {
    for (let n = next++; n < count; n = next++) results[n] = await work(n);
  };
  await Promise.all(range(width).map(lane));
  return results;
}

export const repeated = async (count, work) => (await inFlight(1, count, work)).at(-1);

/** Adds one job and waits for its result. */
export const runJob = async ({ jobs }, queue, data, options) =>
  jobs.result(queue, (await jobs.add(queue, data, options)).id, { timeoutMs: 240_000 });

/** Opens a node with the machine of this folder that has the name, and fills it with so many entries. */
export async function openWith(name, entries) {
  const machinesUrl = new URL(`./${name}.mjs`, import.meta.url);
  const app = await open({ data: "./data", machines: [(await import(machinesUrl)).default], machinesUrl });
  await repeated(entries / 1000, () => app.machines[name].fill(1000));
  return app;
}
