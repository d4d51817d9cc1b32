// Applications go from the last release to this one, back, forward again and through the switch, under load.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { isDeepStrictEqual } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { verifyFile } from "../../src/cli/backup/file.ts";
import { featureLevel, NEWEST_FEATURE_LEVEL, versionOf } from "../../src/kernel/protocol/machine-versions.ts";
import { ROLLBACK_FLOOR } from "../../src/kernel/protocol/release.ts";
import { JOBS_FLOOR } from "../../src/services/jobs/machine/levels.ts";
import { viewstampJobs } from "../../src/services/jobs/machine/machine.ts";
import { Child } from "../harness/child.ts";
import { freePorts } from "../harness/ports.ts";
import { bundleFolder } from "../harness/program.ts";
import { until } from "../harness/until.ts";
import { HANG_MS, within } from "../harness/within.ts";
import { getRuntime, root } from "../runtimes.ts";
import { buildCheckout, buildRelease, LAST_RELEASE, RELEASES, type Release, type ReleaseName } from "./release.ts";
import { restore, runCli } from "./upgrades.ts";

const DAY_MS = 86_400_000;
const [current, previous] = [await buildCheckout(), await buildRelease(LAST_RELEASE)];
const FLOOR = { featureLevel: ROLLBACK_FLOOR.featureLevel, jobsVersion: JOBS_FLOOR };

/** Unlike a status, the backup of a stopped directory tells the feature level. */
async function versionsOf(name: ReleaseName) {
  const file = join(bundleFolder(), "backup");
  await runCli(current.cli, "snapshot", "save", file, "--data", join(RELEASES[name].fixture, "a"));
  const { machines } = (await verifyFile(file)).info;
  return { featureLevel: featureLevel(machines), jobsVersion: versionOf(machines, viewstampJobs.name) };
}

const LAST = await versionsOf(LAST_RELEASE);

const isBehind = ({ featureLevel, jobsVersion }) =>
  featureLevel < NEWEST_FEATURE_LEVEL || jobsVersion < viewstampJobs.version;

function next(app: Child, event: string, since = app.facts.length) {
  const reported = app.waitFor((fact) => fact.event === event, since);
  return within(`${event} from ${app.name}`, reported).catch(({ message }) => {
    throw new Error(`${message}\n${JSON.stringify(app.facts.slice(-8))}\n${app.complaints}`);
  });
}

function ask(app: Child, question = {}) {
  app.say(question);
  return next(app, "answer");
}

function stop(app: Child, signal: NodeJS.Signals) {
  app.signal(signal);
  return within(`${app.name} exits`, app.exited);
}

const SHAPES = { "one node": ["a"], "a shared directory": ["a", "a"], "three nodes": ["a", "b", "c"] };

export function testRollback(shape: keyof typeof SHAPES): void {
  const ids = SHAPES[shape];
  test(`${shape}: nothing acknowledged is lost from ${LAST_RELEASE} to this release, back, and through the switch`, async () => {
    const folder = mkdtempSync(join(tmpdir(), "viewstamp-rollback-"));
    const [spare, ...urls] = (await freePorts(4)).map((port) => `ws://127.0.0.1:${port}`);
    const cluster = Object.fromEntries(ids.map((id, at) => [id, urls[at]]));
    const place = (id: string) => ({
      data: join(folder, id),
      ...(shape === "three nodes" ? { id, cluster } : { shared: ids.length > 1 }),
    });
    const onData = ["--data", join(folder, "a")];
    const started: Child[] = [];
    /** What the application changes along with the release. */
    let changes = {};
    const launch = (release: Release, given: object) => {
      const label = `run${started.length}`;
      const dist = pathToFileURL(join(release.cli, "../..")).href;
      const options = {
        suspectMs: 2000,
        // The locks and jobs of a killed process wait so long.
        sessionTtlMs: 20_000,
        cache: false,
        timeoutMs: HANG_MS,
        dataWaitMs: HANG_MS,
        snapshotEveryBytes: 50_000,
        ...(release === current && changes),
        ...given,
      };
      const program = join(root, "test/compat/rollback-app.ts");
      started.push(new Child(label, getRuntime("node"), program, [JSON.stringify({ dist, label, options })]));
      return started.at(-1)!;
    };
    const apps = ids.map((id) => launch(previous, place(id)));
    const runs = [...apps];
    const facts = (...events: string[]) =>
      runs.flatMap((app) => app.facts.filter(({ event }) => events.includes(event)));
    const statuses = async () => (await Promise.all(apps.map((app) => ask(app)))).flatMap(({ status }) => status ?? []);
    const inWholeView = () =>
      until("a whole view", async () => {
        const all = await statuses();
        return (
          all.length > 0 && all.every(({ members, active }) => active && members.length === new Set(ids).size) && all
        );
      });
    const works = async (app: Child) => {
      assert.is((await next(app, "opened", 0)).message, undefined);
      for (let count = 0; count < 12; count++) await next(app, "acknowledged");
    };
    const assertWhole = async (app: Child, writes = facts("acknowledged")) =>
      assert.equal((await ask(app, { writes })).lost, []);
    const deploy = async (release: Release, signal: NodeJS.Signals, options = {}) => {
      for (const [at, id] of ids.entries()) {
        await stop(apps[at], signal);
        apps[at] = launch(release, { ...place(id), ...options });
        runs.push(apps[at]);
        await works(apps[at]);
        await inWholeView();
      }
      await assertWhole(apps[0]);
    };
    try {
      await Promise.all(apps.map(works));
      const [{ machines }] = await inWholeView();
      assert.equal(await versionsOf(ROLLBACK_FLOOR.name), FLOOR, "the floor has the versions of its release");
      const isAtFloor = isDeepStrictEqual(LAST, FLOOR);
      // If the built-in machines have nothing to switch to, the application's own machine has.
      if (!isBehind(LAST)) changes = { ledgerVersion: 2, upgradeAfterMs: DAY_MS };

      const arrivedAt = Date.now();
      /** Every node has begun its day between these times. */
      const assertHeld = async (from: number, to: number) => {
        for (const { hold, machines: now } of await inWholeView()) {
          for (const { name, version } of machines) assert.is(versionOf(now, name), version, name);
          assert.ok(hold);
          assert.is(hold.rollbackRelease, isAtFloor ? ROLLBACK_FLOOR.name : undefined);
          for (const { until } of hold.machines) assert.ok(from <= until - DAY_MS && until - DAY_MS <= to);
        }
      };
      await deploy(current, "SIGTERM");
      const restartedAt = Date.now();
      await deploy(current, "SIGKILL");
      await assertHeld(arrivedAt, restartedAt);
      const report = await runCli(current.cli, "status", "--wait", ...onData);
      assert.is(report.includes(`also to viewstamp ${ROLLBACK_FLOOR.name}`), isAtFloor, report);

      const saved = facts("acknowledged");
      const backup = join(folder, "backup");
      await runCli(current.cli, "snapshot", "save", backup, "--timeout-ms", `${HANG_MS}`, ...onData);
      await restore(previous.cli, backup, { a: spare }, join(folder, "restored"));
      for (const release of [current, previous]) {
        const restored = launch(release, { data: join(folder, "restored/a"), id: "a", cluster: { a: spare } });
        await works(restored);
        await assertWhole(restored, saved);
        await stop(restored, "SIGTERM");
      }

      await deploy(previous, "SIGKILL");
      const returnedAt = Date.now();
      await deploy(current, "SIGKILL");
      await assertHeld(returnedAt, Date.now());

      // The wait ends while the last process runs, if this deploy takes about as long as the one before.
      const deployMs = Date.now() - returnedAt;
      await deploy(current, "SIGTERM", { upgradeAfterMs: Date.now() + deployMs - returnedAt });
      const isNewest = ({ hold, machines }) => !hold && machines.every(({ version, able }) => version === able.at(-1));
      await until("the switch", async () => (await inWholeView()).every(isNewest), HANG_MS + deployMs);
      await deploy(current, "SIGKILL");

      const tokens = facts("acknowledged").flatMap(({ kind, result }) => (kind === "lock" ? result : []));
      assert.is(new Set(tokens).size, tokens.length);
      assert.equal(facts("failed", "setAside", "rejected", "tooOld"), []);
      assert.equal(
        facts("warning").filter(({ text }) => /other results/.test(text)),
        [],
      );
      await Promise.all(apps.map((app) => stop(app, "SIGKILL")));
      assert.is((await next(launch(previous, place("a")), "opened")).code, "WrongMachine");
    } finally {
      await Promise.all(started.map((app) => stop(app, "SIGKILL")));
      rmSync(folder, { recursive: true, force: true });
    }
  });
}
