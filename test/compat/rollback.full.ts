// Applications go from each release since the floor to this one, back, forward again and through the switch, under
// load. Argument: a part of the titles to run.
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { NEWEST_FEATURE_LEVEL } from "../../src/gateway/system.ts";
import { viewstampJobs } from "../../src/jobs/machine/machine.ts";
import { ROLLBACK_FLOOR } from "../../src/protocol/release.ts";
import { Child } from "../harness/child.ts";
import { freePorts } from "../harness/ports.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";
import { getRuntime, root } from "../runtimes.ts";
import {
  buildCheckout,
  buildRelease,
  isAtLeast,
  RELEASE_NAMES,
  RELEASES,
  type Release,
  type ReleaseName,
} from "./release.ts";

const STEP_MS = 60_000;
const DAY_MS = 86_400_000;
const current = await buildCheckout();
const names = RELEASE_NAMES.filter((name) => isAtLeast(name, ROLLBACK_FLOOR.name));

async function versionsOf(name: ReleaseName) {
  const system = execFileSync("git", ["show", `${RELEASES[name].commit}:src/gateway/system.ts`], { cwd: root });
  const featureLevel = Number(/NEWEST_FEATURE_LEVEL = (\d+)/.exec(String(system))![1]);
  return { name, featureLevel, jobsVersion: (await buildRelease(name)).viewstampJobs.version };
}

const isBehind = ({ featureLevel, jobsVersion }) =>
  featureLevel < NEWEST_FEATURE_LEVEL || jobsVersion < viewstampJobs.version;

test("the floor has the versions of its release", async () => {
  assert.equal(ROLLBACK_FLOOR, await versionsOf(ROLLBACK_FLOOR.name));
});

const cli = (release: Release, ...args: string[]) => String(execFileSync(process.execPath, [release.cli, ...args]));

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

function check(title: string, run: () => Promise<void>) {
  if (title.includes(process.argv[2] ?? "")) test(title, run);
}

const SHAPES = { "one node": ["a"], "a shared directory": ["a", "a"], "three nodes": ["a", "b", "c"] };

/** The first release creates the data. A second one begins a hold, which this release finds running. */
const PATHS = [...names.map((name) => [name]), ...names.slice(1).map((name) => [names[0], name])];

for (const [shape, ids, path] of PATHS.flatMap((path) => Object.entries(SHAPES).map((shape) => [...shape, path])))
  check(
    `${shape}: nothing acknowledged is lost from ${path.join(" through ")} to this release, back, and through the switch`,
    async () => {
      const [previous, between] = await Promise.all(path.map((name) => buildRelease(name)));
      const [stored, ofBetween] = await Promise.all(path.map(versionsOf));
      const hasSwitch = isBehind(stored);
      const isAtFloor = stored.name === ROLLBACK_FLOOR.name;
      const sharesHold = between !== undefined && !isBehind(ofBetween);
      const folder = mkdtempSync(join(tmpdir(), "viewstamp-rollback-"));
      const [spare, ...urls] = (await freePorts(4)).map((port) => `ws://127.0.0.1:${port}`);
      const cluster = Object.fromEntries(ids.map((id, at) => [id, urls[at]]));
      const place = (id: string) => ({
        data: join(folder, id),
        ...(shape === "three nodes" ? { id, cluster } : { shared: ids.length > 1 }),
      });
      const onData = ["--data", join(folder, "a")];
      const started: Child[] = [];
      const launch = (release: Release, given: object) => {
        const label = `run${started.length}`;
        const dist = pathToFileURL(join(release.cli, "../..")).href;
        const options = {
          suspectMs: 2000,
          sessionTtlMs: 20_000,
          timeoutMs: STEP_MS,
          dataWaitMs: STEP_MS,
          snapshotEveryBytes: 50_000,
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
      const statuses = async () =>
        (await Promise.all(apps.map((app) => ask(app)))).flatMap(({ status }) => status ?? []);
      const works = async (app: Child) => {
        assert.is((await next(app, "opened", 0)).message, undefined);
        for (let count = 0; count < 20; count++) await next(app, "acknowledged");
      };
      const assertWhole = async (app: Child, writes = facts("acknowledged")) =>
        assert.equal((await ask(app, { writes })).lost, []);
      const deploy = async (release: Release, signal: NodeJS.Signals, options = {}) => {
        for (const [at, id] of ids.entries()) {
          await stop(apps[at], signal);
          apps[at] = launch(release, { ...place(id), ...options });
          runs.push(apps[at]);
          await works(apps[at]);
          const isWhole = ({ members, active }) => active && members.length === new Set(ids).size;
          await until("a whole view", async () => (await statuses()).every(isWhole));
        }
        await assertWhole(apps[0]);
      };
      /** Every node has begun its day between these times. */
      const assertHeld = async (from: number, to: number) => {
        const all = await statuses();
        assert.ok(all.length > 0);
        for (const { hold, machines } of all) {
          assert.is(machines.find(({ name }) => name === viewstampJobs.name).version, stored.jobsVersion);
          assert.is(hold !== undefined, hasSwitch);
          assert.is(hold?.rollbackRelease, isAtFloor ? ROLLBACK_FLOOR.name : undefined);
          for (const { until } of hold?.machines ?? []) assert.ok(from <= until - DAY_MS && until - DAY_MS <= to);
        }
      };
      try {
        await Promise.all(apps.map(works));
        const upgradedAt = Date.now();
        if (between) await deploy(between, "SIGTERM");
        const arrivedAt = Date.now();
        await deploy(current, "SIGTERM");
        const restartedAt = Date.now();
        await deploy(current, "SIGKILL");
        await (sharesHold ? assertHeld(upgradedAt, arrivedAt) : assertHeld(arrivedAt, restartedAt));
        const report = cli(current, "status", ...onData);
        assert.is(report.includes(`also to viewstamp ${ROLLBACK_FLOOR.name}`), isAtFloor, report);

        const saved = facts("acknowledged");
        const backup = join(folder, "backup");
        cli(current, "snapshot", "save", backup, ...onData);
        const data = join(folder, "restored");
        cli(previous, "snapshot", "restore", backup, "--cluster", `a=${spare}`, "--data", `a=${data}`);
        for (const release of [current, previous]) {
          const restored = launch(release, { data, id: "a", cluster: { a: spare } });
          await works(restored);
          await assertWhole(restored, saved);
          await stop(restored, "SIGTERM");
        }

        if (between) await deploy(between, "SIGKILL");
        if (sharesHold) await assertHeld(upgradedAt, arrivedAt);
        await deploy(previous, "SIGKILL");
        const returnedAt = Date.now();
        await deploy(current, "SIGKILL");
        await assertHeld(returnedAt, Date.now());

        // The wait ends while the last process runs, if this deploy takes about as long as the one before.
        await deploy(current, "SIGTERM", { upgradeAfterMs: 2 * (Date.now() - returnedAt) });
        const isNewest = ({ hold, machines }) =>
          !hold && machines.every(({ version, able }) => version === able.at(-1));
        await until("the switch", async () => (await statuses()).every(isNewest));
        await deploy(current, "SIGKILL");
        if (sharesHold) await deploy(between, "SIGTERM");
        if (!hasSwitch) await deploy(previous, "SIGTERM");

        const tokens = facts("acknowledged").flatMap(({ kind, result }) => (kind === "lock" ? result : []));
        assert.is(new Set(tokens).size, tokens.length);
        assert.equal(facts("failed", "setAside", "rejected", "tooOld"), []);
        assert.equal(
          facts("warning").filter(({ text }) => /other results/.test(text)),
          [],
        );
        await Promise.all(apps.map((app) => stop(app, "SIGKILL")));
        if (hasSwitch) assert.is((await next(launch(previous, place("a")), "opened")).code, "WrongMachine");
      } finally {
        await Promise.all(started.map((app) => stop(app, "SIGKILL")));
        rmSync(folder, { recursive: true, force: true });
      }
    },
  );

test.run();
