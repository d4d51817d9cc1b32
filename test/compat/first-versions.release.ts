// The first versions of the built-in machines replay the logs that users have, so they must compute the bytes of their
// releases. Each log holds generated calls, valid and invalid, with digests of what that release's source gave.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { replicated } from "../../src/kernel/machine/replicated.ts";
import { withSystem } from "../../src/services/assembly/machines.ts";
import { kv } from "../../src/services/kv/machine.ts";
import { locks } from "../../src/services/locks/machine/machine.ts";
import { Replica } from "../services/jobs/support.ts";
import { jobsVersion } from "../services/jobs/versions.ts";
import { jobsStepOf, stepOf } from "./first-versions.ts";
import { digestOf, loadLog, runsIn } from "./recorded-log.ts";

for (const [log, machines, versions] of [
  ["0.1.0-kv", kv, { kv: 1 }],
  ["0.1.0-locks", locks, { locks: 1 }],
  // This log also has calls of later versions.
  ["0.2.0", withSystem([kv, locks]), { kv: 2, locks: 2, "~system": 1 }],
] as const)
  test(`the log ${log} gives the same replies, notices, deadlines and snapshots`, () => {
    for (const [index, run] of runsIn(loadLog(log))) {
      const machine = replicated(machines);
      machine.begin(Object.entries(versions).map(([name, version]) => ({ name, version })));
      for (const [at, entry] of run.entries())
        assert.is(digestOf(stepOf(machine, entry, at + 1)), entry.digest, `run ${index}, entry ${at}: ${entry.kind}`);
    }
  });

test("version 2 of the jobs, on the packed store, gives the replies, notices, account and snapshots of 0.4.0", () => {
  for (const [index, run] of runsIn(loadLog("0.4.0-jobs"))) {
    let replica = new Replica(jobsVersion(2));
    for (const [at, entry] of run.entries()) {
      // A restore also empties the cache of decoded jobs.
      if (at % 25 === 0) replica = replica.restored();
      assert.is(digestOf(jobsStepOf(replica, entry, at)), entry.digest, `run ${index}, entry ${at}: ${entry.args[0]}`);
    }
  }
});

test.run();
