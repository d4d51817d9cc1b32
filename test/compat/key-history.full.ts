// A directory with the file `key-history` goes back to 0.13.0, which ignores it, and forward again. Each node is
// killed.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { freePorts } from "../harness/ports.ts";
import { bundleFolder } from "../harness/program.ts";
import { buildCheckout, buildRelease, type Release, serve, serving } from "./release.ts";

test("0.13.0 opens the directory, and its snapshots make the saved history count as none", async () => {
  const [old, current, folder] = [await buildRelease("0.13.0"), await buildCheckout(), bundleFolder()];
  const urls = { a: `ws://127.0.0.1:${await freePorts(1)}` };
  const versions: number[] = [];
  /** Returns how many changes the node knows after the first one, before it writes `count` more keys. */
  const life = async ({ cli }: Release, count: number): Promise<number | undefined> => {
    const node = serve(cli, "a", urls, folder);
    try {
      await serving(node);
      const store = await old.connect({ cluster: [urls.a], machine: old.kv, transport: old.webSocket() });
      const { entries } = await store.list({ limit: 1000 });
      assert.equal(
        entries.map(({ version }) => version),
        versions,
      );
      const known = await store.changes({ prefix: "", after: versions[0] ?? 0 });
      for (let n = 0; n < count; n++)
        versions.push((await store.put({ key: `${1000 + versions.length}`, value: "v".repeat(100) })).version);
      await store.close();
      return known?.changes.length;
    } finally {
      node.signal("SIGKILL");
      await node.exited;
    }
  };
  await life(old, 1);
  // A snapshot follows about every 60 of these writes.
  await life(current, 95);
  assert.ok(existsSync(join(folder, "a/key-history")));
  assert.is(await life(current, 0), 95);
  assert.is(await life(old, 95), undefined);
  assert.is(await life(current, 0), undefined);
});

test.run();
