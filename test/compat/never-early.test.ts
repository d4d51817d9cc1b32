// A key that serves as a lock needs `neverEarly` from the switch on, so such a write must work before the switch too.
import { cpSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { open, startReplica, type Transport } from "../../mod.ts";
import { edgeClient } from "../../src/entry/edge.ts";
import { builtInMachines } from "../../src/host/machines.ts";
import { fileStorage } from "../../src/storage/file.ts";
import { memory } from "../../transports/memory.ts";
import { Api } from "../http/api.ts";
import { afterwards, cleanUp } from "../transports/recorder.ts";
import { RELEASES } from "./release.ts";

test.after.each(cleanUp);

/** The nodes of the last release's fixture, in their day's wait. Their stored addresses are served in memory. */
async function upgradedCluster() {
  const { fixture, expected } = RELEASES["0.13.0"];
  const cluster: Record<string, string> = JSON.parse(readFileSync(expected, "utf8")).urls;
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-compat-"));
  cpSync(fixture, folder, { recursive: true });
  const network = memory();
  const mapped = (url: string) => `memory://port-${new URL(url).port}`;
  const transport: Transport = {
    dial: (url, handler) => network.dial(mapped(url), handler),
    listen: async (url, accept) => {
      const listener = await network.listen(mapped(url), accept);
      return { url, close: () => listener.close() };
    },
  };
  const options = { cluster, machines: builtInMachines, transport, allowAnonymous: true, observer() {} };
  const replicas = await Promise.all(
    Object.keys(cluster).map((id) => startReplica({ ...options, id, storage: fileStorage(join(folder, id)) })),
  );
  for (const replica of replicas) afterwards(() => replica.stop());
  afterwards(() => rmSync(folder, { recursive: true, force: true }));
  const fetch = (url, init) => replicas[0]!.fetch(new Request(url, init));
  return { cluster, transport, fetch };
}

test("before feature level 6, every client writes a key with neverEarly, and does so once", async () => {
  const { cluster, transport, fetch } = await upgradedCluster();
  await using app = await open({ cluster, transport });
  const url = Object.values(cluster)[0]!.replace("ws:", "http:");
  const lock = { value: "mine", ttlMs: 600_000, neverEarly: true };

  for (const [name, client] of Object.entries({ app, edge: edgeClient({ cluster: url, fetch }) })) {
    const ways = {
      compareAndSet: (write) => client.kv.compareAndSet({ ...write, version: 0 }),
      transact: (write) => client.kv.transact({ checks: [{ key: write.key, version: 0 }], writes: [write] }),
      commit: (write) => client.commit({ checks: [{ key: write.key, version: 0 }], writes: [write] }),
    };
    for (const [way, send] of Object.entries(ways)) {
      const key = `never-early/${name}/${way}`;
      const refusal = (write) => send({ key, ...write }).catch(({ message }) => message);
      assert.match(await refusal({ ...lock, keep: true }), "keep: this field needs feature level 6");
      assert.match(await refusal({ ...lock, neverEarly: "yes" }), "neverEarly");
      assert.equal([(await send({ key, ...lock })).done, (await send({ key, ...lock })).done], [true, false]);
      assert.ok((await app.kv.getWithTtl(key))!.expiresInMs! > 0);
    }
  }

  const api = Object.assign(new Api(url), { fetch });
  for (const [at, route] of ["POST /v1/machines/kv/transact", "POST /v1/commit"].entries()) {
    const key = `never-early/repeated/${at}`;
    const body = { checks: [{ key, version: 0 }], writes: [{ key, ...lock }] };
    const send = () => api.ok(route, { body, headers: { "Idempotency-Key": key } });
    const first = await send();
    assert.is((await app.kv.get(key))?.value, "mine");
    assert.equal(await send(), first);
  }
});

test.run();
