// Release 0.3.0 held results decoded, and could write more of them than its own heap could load again.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectJobs } from "../../src/entry/jobs.ts";
import { buildRelease } from "../compat/release.ts";
import { smallNodes } from "./nodes.ts";

const JOBS = 450;
const pairs = Array.from({ length: 5000 }, (_, n) => [n, n % 100]);
const old = await buildRelease("0.3.0");

for (const [source, everyBytes] of [
  ["log", "100000000"],
  ["snapshot", "12000000"],
]) {
  test(`a ${source} of 0.3.0 with large results loads and migrates on a heap of 256 MiB`, async () => {
    await using nodes = await smallNodes(["--snapshot-every-bytes", everyBytes]);
    const options = { cluster: nodes.cluster, timeoutMs: 120_000, sessionTtlMs: 120_000 };
    // With a large heap the old nodes write more than they could before they died on a small one.
    await nodes.start(2048, old.cli);
    {
      await using jobs = await old.connectJobs(options);
      await Promise.all(Array.from({ length: JOBS }, (_, n) => jobs.add("pages", n, { id: `${n}` })));
      jobs.work("pages", () => pairs, { concurrency: 4 });
      await nodes.until("all jobs are done", async () => (await jobs.counts("pages")).done === JOBS);
    }
    await nodes.kill();
    await nodes.start(256);
    const isMigrated = (status) =>
      status?.machines.some(({ name, version }) => name === "viewstampJobs" && version > 1);
    await nodes.until("the jobs are migrated", async () => (await nodes.statuses()).every(isMigrated));
    await using jobs = await connectJobs(options);
    assert.is((await jobs.counts("pages")).done, JOBS);
    for (const id of ["0", `${JOBS - 1}`])
      assert.ok(JSON.stringify(await jobs.result("pages", id)) === JSON.stringify(pairs));
    assert.equal(
      (await nodes.statuses()).map(({ divergence }) => divergence),
      [undefined, undefined, undefined],
    );
  });
}

test.run();
