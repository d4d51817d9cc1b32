// `viewstamp tables` while a cluster has nodes and clients of releases without it.
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { cleanUp, folder, freeUrl, saysOnly, viewstamp } from "../cli/support.ts";
import { shop } from "../harness/shop.ts";
import { Cluster } from "../http/cluster.ts";
import { closeAll } from "../http/dashboard/rig.ts";
import { buildRelease, serve, serving } from "./release.ts";

for (const name of ["0.1.0", "0.6.0"] as const)
  test(`a node of ${name} refuses with advice, and keeps serving`, async () => {
    const url = await freeUrl();
    const node = serve((await buildRelease(name)).cli, "a", { a: url }, join(folder, name));
    try {
      await serving(node);
      saysOnly(await viewstamp("tables", "--cluster", url), 7, /upgrade the nodes/);
      assert.is((await viewstamp("put", "k", "v", "--cluster", url)).code, 0);
    } finally {
      node.signal("SIGKILL");
      await node.exited;
    }
  });

test("a client of 0.6.0 calls a machine that draws a warning, and finds its node healthy", async () => {
  const { cli } = await buildRelease("0.6.0");
  const { urls } = await Cluster.ready(["a"], { machines: [shop], suspectMs: 20_000 });
  const old = (...args) =>
    promisify(execFile)(process.execPath, [cli, ...args, "--cluster", urls[0]], { timeout: 60_000 });
  assert.is((await old("call", "shop.glance")).stderr, "");
  assert.match((await old("status", "--wait")).stdout, "shop");
});

test.after(closeAll);
test.after(cleanUp);
test.run();
