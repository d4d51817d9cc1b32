// Our own client. It is bundled before use, as the package is.
import { open } from "../../../src/entry/app.ts";
import { edgeClient } from "../../../src/entry/edge.ts";
import type { Client } from "./products.ts";

export async function connectViewstamp(cluster: string[]): Promise<Client> {
  const { kv: store, locks, jobs, commit, close } = await open({ cluster, cache: false, onTrouble() {} });
  const threeSteps = async (job) => {
    for (const name of ["a", "b", "c"]) await job.step(name, () => name);
  };
  let worker: unknown;
  const edge = edgeClient({ cluster }).kv;
  const idle: (typeof edge)[] = [];
  const alone = async <Result>(call: (own: typeof edge) => Promise<Result>): Promise<Result> => {
    const own = idle.pop() ?? edgeClient({ cluster }).kv;
    const result = await call(own);
    idle.push(own);
    return result;
  };
  let turn = 0;
  const http = async (key: string, init?: RequestInit) => {
    const response = await fetch(`${cluster[turn++ % 3].replace("ws", "http")}/v1/kv/${key}`, init);
    if (!response.ok) throw new Error(await response.text());
    return response.text();
  };
  return {
    http: { put: (key, body) => http(key, { method: "PUT", body }), get: http },
    edge: { put: (key, value) => edge.put({ key, value }), get: async (key) => (await edge.get(key))?.value },
    edgeAlone: {
      put: (key, value) => alone((own) => own.put({ key, value })),
      get: async (key) => (await alone((own) => own.get(key)))?.value,
    },
    async watch(prefix, onChange) {
      const batches = store.watch({ prefix })[Symbol.asyncIterator]();
      await batches.next();
      void (async () => {
        while (!(await batches.next()).done) onChange();
      })();
    },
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
