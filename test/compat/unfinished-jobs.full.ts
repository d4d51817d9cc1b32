// A release leaves jobs asleep, in a backoff and half undone. They go on under this code, and no finished step runs
// again: on a node that has upgraded, and on one that still runs the last release. With `--record`, the last release
// also saves its directory for the releases after the next.
import { existsSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { open } from "../../mod.ts";
import { PermanentError } from "../../src/entry/jobs.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../harness/patient.ts";
import { freePorts } from "../harness/ports.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";
import { newDirectory } from "../hosting/host/support.ts";
import type { Loose } from "../services/jobs/support.ts";
import { filesIn, saveArchive } from "./archive.ts";
import { buildRelease, LAST_RELEASE, RELEASE_NAMES } from "./release.ts";
import { recordingOf, shiftDate, unpackRecording } from "./upgrades.ts";

/** No wait ends until a test moves the date. Nodes run in this thread, so that they see that date. */
const WAIT_MS = 3_600_000;
const NODE = { ...PATIENT_NODE, ...PATIENT_CLIENT, thread: false };
const current = { open, PermanentError };

/** Each handler, its effects under the release, and those that are left. `shaky` throws under the release. */
const JOBS: Record<string, [(tools: Loose) => Promise<unknown>, string[], string[]]> = {
  asleep: [
    async ({ job, step }) => {
      await step("charge");
      await job.sleep("rest", WAIT_MS);
      await step("ship");
    },
    ["charge"],
    ["ship"],
  ],
  "asleep after a caught error": [
    async ({ job, step, shaky }) => {
      await job.step("card", shaky("card")).catch((error) => error.status === 402 && step("invoice"));
      await job.sleep("rest", WAIT_MS);
      await step("ship");
    },
    ["card", "invoice"],
    ["ship"],
  ],
  "asleep on a branch that is now old": [
    async ({ job, step, isNew }) => {
      if (isNew && (await job.version("v", 2)) === 2) return step("subscribe");
      await step("charge");
      await job.sleep("rest", WAIT_MS);
      await step("offer");
    },
    ["charge"],
    ["offer"],
  ],
  "in its backoff": [
    ({ job, step, shaky }) => step("charge").then(() => job.step("ship", shaky("ship"))),
    ["charge", "ship"],
    ["ship"],
  ],
  "in its backoff after a cleanup": [
    async ({ job, step, shaky }) => {
      await job.step("verify", shaky("verify")).catch((error) => step("alert").then(() => Promise.reject(error)));
      await step(`version ${await job.version("v", 2)}`);
    },
    ["verify", "alert"],
    ["verify", "version 2"],
  ],
  "in a step's backoff": [
    ({ job, step, shaky }) =>
      step("charge").then(() => job.step("ship", shaky("ship"), { attempts: 2, backoffMs: WAIT_MS })),
    ["charge", "ship"],
    ["ship"],
  ],
  "half undone": [
    async ({ step, effect, shaky, PermanentError }) => {
      await step("charge", { undo: effect("refund") });
      await step("reserve", { undo: shaky("release"), undoBackoffMs: WAIT_MS });
      await step("pack", { undo: effect("unpack") });
      throw new PermanentError("no van");
    },
    ["charge", "reserve", "pack", "unpack", "release"],
    ["release", "refund"],
  ],
};
const IDS = Object.keys(JOBS);
const expected = (phase: 1 | 2) => Object.fromEntries(IDS.map((id) => [id, JOBS[id]![phase]]));

function work({ jobs }: Loose, code: Loose) {
  const effects = Object.fromEntries(IDS.map((id) => [id, [] as string[]]));
  const isNew = code === current;
  const handler = (job) => {
    const effect = (name) => () => void effects[job.id]!.push(name);
    const shaky = (name) => () => {
      effect(name)();
      if (!isNew) throw Object.assign(new Error("declined"), { status: 402 });
    };
    const step = (name, options) => job.step(name, effect(name), options);
    return JOBS[job.id]![0]({ job, step, effect, shaky, isNew, PermanentError: code.PermanentError });
  };
  return { effects, worker: jobs.work("q", handler, { concurrency: IDS.length, onError() {} }) };
}

async function finish(app: Loose): Promise<void> {
  const { effects } = work(app, current);
  const endOf = (id) =>
    app.jobs.result("q", id).then(
      () => "done",
      ({ data }) => data.error,
    );
  const ends = await within("the jobs end", Promise.all(IDS.map(endOf)));
  assert.equal(ends, [...Array(IDS.length - 1).fill("done"), "PermanentError: no van"]);
  assert.equal(effects, expected(2));
}

async function upgradeAndFinish(data: string): Promise<void> {
  await using app = await open({ ...NODE, data, upgradeAfterMs: 0 });
  const isNewest = ({ version, able }) => version === able.at(-1);
  await until("the switch", async () => (await app.node.status()).machines.every(isNewest));
  await finish(app);
}

for (const name of RELEASE_NAMES.filter((one) => existsSync(recordingOf(`unfinished-${one}`))))
  test(`the recorded jobs of ${name} go on with a new client of an upgraded node`, async () => {
    const data = newDirectory();
    using _date = unpackRecording(`unfinished-${name}`, data, 2 * WAIT_MS);
    await upgradeAndFinish(data);
  });

for (const upgrades of [true, false])
  test(`the jobs of ${LAST_RELEASE} go on with a new client of ${upgrades ? "an upgraded" : "their"} node`, async () => {
    const [released, data]: Loose[] = [await buildRelease(LAST_RELEASE), newDirectory()];
    {
      await using old = await released.open({ ...NODE, data });
      await old.jobs.addMany(
        "q",
        IDS.map((id) => ({ id, data: 0, backoffMs: WAIT_MS })),
      );
      const before = work(old, released);
      await until("the jobs wait", async () => (await old.jobs.counts("q")).delayed === IDS.length);
      await before.worker.close();
      assert.equal(before.effects, expected(1));
    }
    if (upgrades && process.argv.includes("--record"))
      saveArchive(recordingOf(`unfinished-${LAST_RELEASE}`), { files: filesIn(data), writtenAt: Date.now() });
    using _date = shiftDate(2 * WAIT_MS);
    if (upgrades) return await upgradeAndFinish(data);
    const listen = `127.0.0.1:${await freePorts(1)}`;
    await using _old = await released.open({ ...NODE, data, listen });
    await using app = await open({ ...PATIENT_CLIENT, cluster: `ws://${listen}` });
    await finish(app);
  });

test.run();
