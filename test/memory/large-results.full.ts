// Release 0.3.0 held results decoded, and could write more of them than its own heap could load again. With a
// large heap, three of its nodes recorded jobs that each returned `pairs`.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectJobs } from "../../src/entry/jobs.ts";
import { loadArchive, unpack } from "../compat/archive.ts";
import { recordingOf } from "../compat/upgrades.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { smallNodes } from "./nodes.ts";

const JOBS = 450;
const pairs = Array.from({ length: 5000 }, (_, n) => [n, n % 100]);

for (const source of ["log", "snapshot"]) {
  test(`a ${source} of 0.3.0 with large results loads and migrates on a heap of 256 MiB`, async () => {
    await using nodes = await smallNodes();
    const { files, writtenAt } = loadArchive(recordingOf(`results-0.3.0-${source}`));
    unpack(files, nodes.folder);
    // The nodes go on from that date, so that no result has expired.
    nodes.shiftMs = writtenAt - Date.now();
    await nodes.start(256);
    const isMigrated = (status) =>
      status?.machines.some(({ name, version }) => name === "viewstampJobs" && version > 1);
    await nodes.until("the jobs are migrated", async () => (await nodes.statuses()).every(isMigrated));
    await using jobs = await connectJobs({ ...PATIENT_CLIENT, cluster: nodes.cluster });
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
