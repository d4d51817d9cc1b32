// Our own client. It is bundled before use, because the TypeScript loader makes closures slower than those of the built package.
import { connect } from "../../../src/entry/client.ts";
import { kv } from "../../../src/entry/kv.ts";
import { connectLocks } from "../../../src/entry/locks.ts";
import type { Client } from "./products.ts";

export async function connectViewstamp(cluster: string[]): Promise<Client> {
  const store = await connect({ cluster, machine: kv });
  const locks = await connectLocks({ cluster, cache: false });
  return {
    put: (key, value) => store.put({ key, value }),
    get: async (key) => (await store.get(key))?.value,
    async lock(name) {
      const lock = await locks.acquire(name);
      return () => lock.release();
    },
    close: () => Promise.all([store.close(), locks.close()]),
  };
}
