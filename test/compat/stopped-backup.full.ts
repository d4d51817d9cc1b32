// A backup of a stopped directory is a way back: the release that wrote the directory restores it and runs on it.
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { freePorts } from "../harness/ports.ts";
import { bundleFolder } from "../harness/program.ts";
import { viewstamp } from "../scenarios/program-nodes.ts";
import { buildRelease, isAtLeast, listOf, RELEASE_NAMES, RELEASES, serve, serving } from "./release.ts";

for (const name of RELEASE_NAMES)
  test(`${name} restores a backup of its stopped directory`, async () => {
    const [{ cli, connect, kv, webSocket }, folder] = [await buildRelease(name), bundleFolder()];
    const [file, urls] = [join(folder, "backup"), { a: `ws://127.0.0.1:${await freePorts(1)}` }];
    const { code, err } = await viewstamp("snapshot", "save", file, "--data", join(RELEASES[name].fixture, "a"));
    assert.is(code, 0, err);
    execFileSync(process.execPath, [
      cli,
      "snapshot",
      "restore",
      file,
      "--cluster",
      listOf(urls),
      "--data",
      `a=${join(folder, "a")}`,
    ]);
    const node = serve(cli, "a", urls, folder);
    try {
      await serving(node);
      const store = await connect({ cluster: [urls.a], machine: kv, transport: webSocket() });
      const { entries } = await store.list({ limit: 1000 }).finally(() => store.close());
      // From 0.14.0 on, the days since the fixture was written count against a TTL.
      const lasts = ({ key }) => !(isAtLeast(name, "0.14.0") && key.endsWith("/expiring"));
      const versions = (list) => list.filter(lasts).map(({ key, version }) => [key, version]);
      assert.equal(versions(entries), versions(JSON.parse(readFileSync(RELEASES[name].expected, "utf8")).entries));
    } finally {
      node.signal("SIGKILL");
      await node.exited;
    }
  });

test.run();
