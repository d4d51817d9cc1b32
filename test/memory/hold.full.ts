// A backlog that 0.6.0 has accepted needs hardly more memory during the hold, or in the switch.
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { buildRelease } from "../compat/release.ts";
import { LINUX, needing } from "../harness/needs.ts";
import { until } from "../harness/until.ts";
import { patience } from "../harness/within.ts";
import { applications, buildCurrent, runCli } from "./backlog.ts";

needing(test, LINUX)("neither the hold nor the switch copies a full backlog", async () => {
  const [old, built] = [join((await buildRelease("0.6.0")).cli, "../../.."), buildCurrent()];
  const options = { suspectMs: 3000 * patience };
  await using apps = await applications(1, options);
  await apps.start(old);
  const count = await apps.programs.a.ask("fill", { queue: "mail", bytes: 20_000, delayMs: 0 });
  assert.ok(count > 1000);
  const peakOf = async (build: string, isHeld: boolean) => {
    await apps.kill();
    await apps.start(build);
    const isNewest = ({ version, able }) => version === able.at(-1);
    await until("the versions", async () => (await apps.statuses())[0]?.machines.every(isNewest) === !isHeld);
    // This reads the whole state in slices, so other sliced work gets as far meanwhile.
    await runCli(build, "status", "--verify", "--cluster", apps.cluster);
    return apps.peakMiB();
  };
  const [before, held] = [await peakOf(old, false), await peakOf(built, true)];
  Object.assign(options, { upgradeAfterMs: 0 });
  const switched = await peakOf(built, false);
  const text = `${count} jobs peak at ${before} MiB on 0.6.0, at ${held} in the hold, and at ${switched} in the switch`;
  console.log(text);
  assert.ok(Math.max(held, switched) < 1.3 * before, text);
});

test.run();
