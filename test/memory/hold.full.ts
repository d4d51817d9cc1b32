// A backlog that 0.6.0 has accepted needs hardly more memory during the hold, or in the switch, than one of today.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { JOBS_FLOOR } from "../../src/services/jobs/machine/levels.ts";
import { loadArchive, unpack } from "../compat/archive.ts";
import { recordingOf } from "../compat/upgrades.ts";
import { LINUX, needing } from "../harness/needs.ts";
import { PATIENT_NODE } from "../harness/patient.ts";
import { until } from "../harness/until.ts";
import { HANG_MS } from "../harness/within.ts";
import { applications, buildCurrent, runCli } from "./backlog.ts";

needing(test, LINUX)("neither the hold nor the switch copies a full backlog", async () => {
  const [built, options] = [buildCurrent(), { ...PATIENT_NODE }];
  // The same `fill` ran on 0.6.0 until it was refused.
  const { files, count } = loadArchive(recordingOf("backlog-0.6.0"));
  await using apps = await applications(1, options);
  await apps.start(built);
  await apps.programs.a.ask("fill", { queue: "mail", bytes: 20_000, delayMs: 0, count });
  const peakOf = async (isHeld: boolean) => {
    await apps.start(built);
    // Old data switches to the floor at once, and the floor may be the newest version.
    const isReached = ({ name, version, able }) =>
      version === (isHeld && name === "viewstampJobs" ? JOBS_FLOOR : able.at(-1));
    await until("the versions", async () => (await apps.statuses())[0]?.machines.every(isReached));
    // This reads the whole state in slices, so other sliced work gets as far meanwhile.
    await runCli(built, "status", "--verify", "--timeout-ms", `${HANG_MS}`, "--cluster", apps.cluster);
    const peak = apps.peakMiB();
    await apps.kill();
    return peak;
  };
  await apps.kill();
  const plain = await peakOf(false);
  apps.wipe("a");
  unpack(files, apps.folder);
  const held = await peakOf(true);
  Object.assign(options, { upgradeAfterMs: 0 });
  const switched = await peakOf(false);
  const text = `${count} jobs peak at ${plain} MiB, at ${held} in the hold, and at ${switched} in the switch`;
  console.log(text);
  const copyMiB = (count * 20_000) / 2 ** 20;
  assert.ok(Math.max(held, switched) < plain + copyMiB / 2, text);
});

test.run();
