// A released client can have more uses of cached locks than its session may hold. The node refuses to settle them all.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectLocks } from "../../src/entry/locks.ts";
import { Cluster } from "../http/cluster.ts";
import { afterwards, cleanUp } from "../transports/recorder.ts";
import { buildRelease, RELEASE_NAMES } from "./release.ts";

test.after.each(cleanUp);

const NAMES = ["1", "2", "3", "4", "5"];
const USES = 4000;

for (const release of RELEASE_NAMES) {
  const old = await buildRelease(release);
  test(`a ${release} client tells the holders of the refused lock, and no lock stays held`, async () => {
    const { urls: cluster } = await Cluster.ready(["a"]);
    const cache = { idleMs: 600_000, ...(release !== "0.1.0" && { minReuses: 0 }) };
    const caching = await old.connectLocks({ cluster, cache, sessionTtlMs: 600_000 });
    const other = await connectLocks({ cluster });
    afterwards(() => Promise.all([caching.close(), other.close()]));
    const held = [];
    for (const name of NAMES) {
      await caching.request(name, { mode: "shared" }, () => {});
      for (let count = 0; count < USES; count++) held.push(await caching.acquire(name, { mode: "shared" }));
    }
    const available = [];
    for (const name of NAMES) available.push(await other.request(name, { ifAvailable: true }, (lock) => lock !== null));
    assert.equal(available, [false, false, false, false, true]);
    assert.equal([...new Set(held.filter(({ signal }) => signal.aborted).map(({ name }) => name))], ["5"]);
    await Promise.allSettled(held.map((lock) => lock.release()));
    for (const name of NAMES) await other.request(name, { timeoutMs: 30_000 }, () => {});
  });
}

test.run();
