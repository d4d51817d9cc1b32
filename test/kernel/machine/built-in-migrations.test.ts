// Nodes skip the dry run of the built-in migrations, so it runs here, on the data of each release.

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { salvage } from "../../../src/cli/offline/salvage.ts";
import { builtInMachines } from "../../../src/hosting/host/machines.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { newestCommon, sameVersions, withoutSystem } from "../../../src/kernel/protocol/machine-versions.ts";
import { ReplicatedState } from "../../../src/kernel/rsm/state/state.ts";
import { viewstampOfState } from "../../../src/kernel/rsm/state/state-chunks.ts";
import { fileDisk } from "../../../src/kernel/storage/file/disk.ts";
import { readChunk } from "../../../src/kernel/storage/snapshot-reader.ts";
import { runAsync } from "../../../src/kernel/storage/steps.ts";
import { withSystem } from "../../../src/services/assembly/machines.ts";
import { RELEASES } from "../../compat/release.ts";

/** A copy counts as a user's machine. */
const copies = builtInMachines.map((one) => Object.freeze(Object.create(null, Object.getOwnPropertyDescriptors(one))));

async function loaded(fixture, machines) {
  const found = await runAsync(salvage(fileDisk(join(fixture, "a")), viewstampOfState));
  const faults = [];
  const machine = replicated(withSystem(machines), { trace: (fault) => faults.push(fault) });
  const state = new ReplicatedState(machine);
  const restoration = state.restore(found.base);
  for (let index = 0; index < found.snapshot.note.chunks; index++)
    restoration.chunk(await runAsync(readChunk(found.disk, found.snapshot, index)));
  restoration.finish();
  for (const entry of found.entries) state.apply(entry);
  return { machine, faults };
}

for (const [release, { fixture }] of Object.entries(RELEASES)) {
  test(`the data of ${release} passes the dry run and the switch`, async () => {
    const { machine, faults } = await loaded(fixture, copies);
    const newest = newestCommon([machine.build.supported]);
    const dryRun = machine.dryRunMigration();
    let step = dryRun.next();
    assert.is(step.done, sameVersions(withoutSystem(machine.versions), withoutSystem(newest)));
    while (!step.done) step = dryRun.next();
    assert.equal([step.value, machine.upgrade(newest), faults], [true, true, []]);
  });

  test(`a node copies nothing of the data of ${release} before the switch`, async () => {
    const { machine } = await loaded(fixture, builtInMachines);
    assert.equal(machine.dryRunMigration().next(), { done: true, value: true });
  });
}

test.run();
