// The backlog that an application holds in a container of 512 MiB. Argument: a part of the titles to run.
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { loadArchive, unpack } from "../compat/archive.ts";
import { recordingOf } from "../compat/upgrades.ts";
import { LINUX, needing } from "../harness/needs.ts";
import { PATIENT_NODE } from "../harness/patient.ts";
import { until } from "../harness/until.ts";
import { applications, buildCurrent, runCli } from "./backlog.ts";

const MAX_RESIDENT_MIB = 384;
const BACKLOGS = [
  { queue: "mail", count: 300_000, bytes: 100, delayMs: 20_000 },
  { queue: "mail", count: 50_000, bytes: 2048, delayMs: 20_000 },
];
const built = buildCurrent();

function check(title: string, run: () => Promise<void>) {
  if (title.includes(process.argv[2] ?? "")) needing(test, LINUX)(title, run);
}

function checkPeak(apps, phase: string) {
  const text = `${apps.peakMiB()} MiB resident ${phase}`;
  console.log(text);
  assert.ok(apps.peakMiB() < MAX_RESIDENT_MIB, text);
}

for (const backlog of BACKLOGS) {
  const { count, bytes } = backlog;
  for (const nodes of [1, 3]) {
    check(`${count} jobs of ${bytes} bytes in a cluster of ${nodes} survive a kill and are worked off`, async () => {
      await using apps = await applications(nodes, PATIENT_NODE);
      await apps.start(built);
      assert.is(await apps.programs.a.ask("fill", backlog), count);
      checkPeak(apps, "while adding");
      await apps.kill();
      await apps.start(built);
      checkPeak(apps, "in the restart");
      assert.is(await apps.programs.a.ask("drain", backlog), count);
      checkPeak(apps, "while working");
    });
  }
}

for (const bytes of [100, 2048, 12_000]) {
  check(`a directory and a backup that 0.4.0 filled with jobs of ${bytes} bytes upgrade on the same heap`, async () => {
    await using apps = await applications(1, PATIENT_NODE);
    const backup = join(apps.folder, "state.backup");
    // The program's `fill` ran on three queues until each was refused, because one cannot take the whole quota.
    const { files, backlogs } = loadArchive(recordingOf(`backlog-0.4.0-${bytes}`));
    unpack(files, apps.folder);

    const upgradeAndDrain = async (source: string) => {
      await apps.start(built);
      const isNew = ({ name, version }) => name === "viewstampJobs" && version >= 3;
      await until("the upgrade", async () => (await apps.statuses())[0]?.machines.some(isNew));
      assert.is(await apps.programs.a.ask("fill", { queue: "new", bytes, delayMs: 0, count: 1000 }), 1000);
      for (const backlog of backlogs) assert.is(await apps.programs.a.ask("drain", backlog), backlog.count);
      checkPeak(apps, `from the ${source}`);
      await apps.kill();
    };
    await upgradeAndDrain("directory");
    apps.wipe("a");
    await runCli(built, "snapshot", "restore", backup, "--cluster", apps.cluster, "--data", `a=${apps.folder}/a`);
    await upgradeAndDrain("backup");
  });
}

test.run();
