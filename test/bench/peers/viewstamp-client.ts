// Our own client. It is bundled before use, because the TypeScript loader makes closures slower than those of the built
// package.
import { open } from "../../../src/entry/app.ts";
import type { Client } from "./products.ts";

export async function connectViewstamp(cluster: string[]): Promise<Client> {
  const { kv: store, locks, jobs, commit, close } = await open({ cluster, cache: false, onTrouble() {} });
  const threeSteps = async (job) => {
    for (const name of ["a", "b", "c"]) await job.step(name, () => name);
  };
  let worker: unknown;
  return {
    put: (key, value) => store.put({ key, value }),
    get: async (key) => (await store.get(key))?.value,
    async lock(name) {
      const lock = await locks.acquire(name);
      return () => lock.release();
    },
    async task(name, key, value) {
      const holding = [await locks.acquire(name)];
      await commit({ holding, writes: [{ key, value }], jobs: [{ queue: "tasks", data: value }], release: true });
    },
    async job(data) {
      if (worker === undefined) worker = jobs.work("steps", threeSteps, { concurrency: 256 });
      await jobs.result("steps", (await jobs.add("steps", data)).id);
    },
    close,
  };
}
