// The gate itself: what it must not believe, and what it must not leave behind.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { CORE_DEFAULTS } from "../../src/protocol/options.ts";
import { bundleFolder } from "../harness/program.ts";
import { getRuntime, root } from "../runtimes.ts";
import { bundleSuites } from "./bundles.ts";
import { alsoRunsOn, suites } from "./checks.ts";
import { CAN_LIST_PROCESSES, type Outcome, runCommand, survivors } from "./process.ts";
import { runJobs } from "./queue.ts";
import { judgeCommand, judgeSuite, Report } from "./report.ts";
import { APART, BATCHES, COSTLY, REAL_TIME, REAL_USES } from "./short.ts";
import { TABLE } from "./table.ts";

const gate = suite("the gate");
const quiet: Outcome = { code: 0, signal: null, output: "", timedOut: false, elapsedMs: 1, strays: 0 };

const SLEEP = "setTimeout(() => {}, 60000)";
const START_CHILD = `console.log(process.pid); child_process.spawn(process.execPath, ["-e", "${SLEEP}"], { stdio: "ignore" })`;

function node(script: string): string[] {
  return [getRuntime("node").command[0]!, "-e", script];
}

function counts(total: number, passed: number): string {
  return `  Total:     ${total}\n  Passed:    ${passed}\n  Skipped:   0\n`;
}

gate("believes a suite only when it ran tests and all of them passed", () => {
  assert.equal(judgeSuite({ ...quiet, output: counts(3, 3) }), { passed: 3, failed: 0, reason: "" });
  assert.is(judgeSuite({ ...quiet, output: counts(3, 2) }).failed, 1);
  assert.is(judgeSuite({ ...quiet, output: counts(0, 0) }).failed, 1);
  assert.is(judgeSuite(quiet).failed, 1);
});

gate("does not believe full counts before a bad end", () => {
  const output = counts(3, 3);
  assert.is(judgeSuite({ ...quiet, output, code: 1 }).failed, 1);
  assert.is(judgeSuite({ ...quiet, output, signal: "SIGKILL" }).failed, 1);
  assert.is(judgeSuite({ ...quiet, output, timedOut: true }).failed, 1);
  assert.is(judgeSuite({ ...quiet, output, strays: 1 }).failed, 1);
});

gate("counts the program's own tests, not those of a child that printed its own", () => {
  assert.is(judgeSuite({ ...quiet, output: counts(9, 9) + counts(2, 1) }).failed, 1);
});

gate("lists skips with their reasons, and a strict run fails on those that are not expected", async () => {
  const script = `import { test } from "uvu";
    import { condition, equipment, needing } from "./test/harness/needs.ts";
    needing(test, condition("Plan 9", false), equipment("a tape drive", false))("mounts");
    needing(test, condition("a computer", true), equipment("a tape drive", false))("rewinds");
    test.skip("forgotten");
    test.run();`;
  const outcome = await runCommand([...getRuntime("node").command, "--input-type=module", "-e", script], {
    limitMs: 60_000,
  });
  const printed = (isStrict: boolean): string => {
    const lines: string[] = [];
    const report = new Report(isStrict, (line) => lines.push(line));
    report.add("tapes", outcome, judgeSuite(outcome));
    report.close();
    return lines.join("\n");
  };
  assert.match(printed(false), /^skip +tapes +0\/0, 3 skipped/);
  assert.match(printed(false), "-- 1 skipped\nneeds Plan 9\n    tapes: mounts\n");
  assert.match(printed(false), /-- 2 NOT TESTED.*\nneeds a tape drive\n +tapes: rewinds\ngives no reason/);
  assert.match(printed(false), /\n0 passed, 0 failed$/);
  assert.match(printed(true), /\n0 passed, 2 failed$/);
});

gate("takes a command's exit code", () => {
  assert.is(judgeCommand(quiet).passed, 1);
  assert.is(judgeCommand({ ...quiet, code: 2 }).failed, 1);
});

/** Runs jobs that print an expression, and returns their names and outputs in the order in which they end. */
async function queued(jobs: object[], options = {}): Promise<string[]> {
  const ended = [];
  const report = {
    add: (name, { output }) => ended.push(`${name} ${output}`.trim()),
    skip: ({ reason }) => ended.push(reason),
  };
  await runJobs(jobs, { report, atOnce: 2, patience: 1, ...options });
  return ended;
}

const job = (name: string, expression = '""', more = {}) => ({
  name,
  command: [process.execPath, "-p", expression],
  limitMs: 20_000,
  seconds: 1,
  ...more,
});

gate("makes its programs as patient as itself", async () => {
  assert.equal(await queued([job("a", "process.env.VIEWSTAMP_PATIENCE")], { patience: 3 }), ["a 3"]);
});

gate("nodes keep their default options up to patience 3, and are patient in the short tier", async () => {
  const script = 'import { PATIENT_NODE } from "./test/harness/patient.ts"; console.log(JSON.stringify(PATIENT_NODE));';
  const command = [...getRuntime("node").command, "--input-type=module", "-e", script];
  const optionsAt = async (patience: string) =>
    JSON.parse((await runCommand(command, { env: { VIEWSTAMP_PATIENCE: patience }, limitMs: 60_000 })).output);
  assert.equal(await optionsAt("3"), {});
  assert.equal(await optionsAt("20"), { suspectMs: 20 * CORE_DEFAULTS.suspectMs, slowNodeMs: 0 });
});

gate("runs what others need once and first, and then the longest", async () => {
  const needs = job("build");
  const jobs = [60, 80, 70].map((seconds) => job(`${seconds}`, '""', { seconds, needs }));
  assert.equal(await queued(jobs, { atOnce: 1 }), ["build", "80", "70", "60"]);
});

gate("skips a job that needs a failed one", async () => {
  const needs = job("build", "process.exit(1)");
  assert.equal(await queued([job("a", '""', { needs })]), ["build", "needs build, which failed"]);
});

gate("kills a program that hangs, with its children", async () => {
  const outcome = await runCommand(node(`${START_CHILD}; ${SLEEP}`), { limitMs: 3_000 });
  assert.ok(outcome.timedOut);
  assert.ok(outcome.elapsedMs < 20_000);
  assert.is(survivors(Number(outcome.output)), 0);
});

gate("kills what a program leaves behind, and says so", async () => {
  const outcome = await runCommand(node(`${START_CHILD}.unref()`), { limitMs: 20_000 });
  assert.is(outcome.code, 0);
  assert.is(outcome.strays, CAN_LIST_PROCESSES ? 1 : 0);
  assert.is(survivors(Number(outcome.output)), 0);
});

gate("a program that can't be started is a failure", async () => {
  assert.is(judgeCommand(await runCommand(["/no/such/program"], { limitMs: 1_000 })).failed, 1);
});

gate("jobs that overlap have different lanes, and one that must be alone overlaps with none", async () => {
  const jobs = [..."abcd"].map((name) => job(name, "process.env.VIEWSTAMP_LANE", name < "c" && { alone: "a reason" }));
  assert.equal((await queued(jobs)).sort(), ["a 0/6", "b 0/6", "c 0/6", "d 1/6"]);
});

gate("a position in a bundle is shown as that in its source", async () => {
  const file = "test/harness/within.ts";
  const bundles = await bundleSuites([file]);
  const lineIn = (path: string) => readFileSync(path, "utf8").split("clearTimeout")[0]!.split("\n").length;
  const frame = `at within (file://${bundles.pathOf(file).replaceAll("\\", "/")}:${lineIn(bundles.pathOf(file))}:5)`;
  assert.is(bundles.withSourceLines(frame), `at within (${join(root, file)}:${lineIn(join(root, file))}:5)`);
});

gate("the bundles need no link, which an ordinary Windows account cannot make", async () => {
  const { pathOf } = await bundleSuites(["test/harness/within.ts"]);
  const entries = readdirSync(join(pathOf("any"), ".."), { recursive: true, withFileTypes: true });
  assert.ok(entries.some(({ name }) => name.startsWith("viewstamp-thread.")));
  assert.equal(
    entries.filter((entry) => entry.isSymbolicLink()).map(({ name }) => name),
    [],
  );
});

gate("selects only suites and scenarios that exist", () => {
  const files = suites(".ts", "");
  for (const [prefix, { titles = [] }] of Object.entries(TABLE)) {
    const file = files.find((one) => one.startsWith(`test/${prefix}`));
    assert.ok(file, `no suite starts with ${prefix}`);
    const text = readFileSync(join(root, file), "utf8");
    for (const title of titles) assert.match(text, new RegExp(`["\`]${title}`), `${file} has no scenario ${title}`);
  }
});

gate("the short tier names only suites that exist", () => {
  const files = suites(".ts", "");
  const prefixes = [...Object.values(BATCHES), REAL_TIME, APART, COSTLY, REAL_USES].flat();
  assert.equal(
    prefixes.filter((prefix) => !files.some((file) => file.startsWith(`test/${prefix}`))),
    [],
  );
});

gate("a batch fails if one of its suites fails, has no test, or never runs its tests", async () => {
  const verdictOf = async (...bodies: string[]) => {
    const folder = bundleFolder();
    const list = bodies.map((body, name) => {
      const file = join(folder, `${name}.mjs`);
      writeFileSync(file, `import { test } from "uvu"; ${body}`);
      return { name, url: pathToFileURL(file).href };
    });
    const env = { VIEWSTAMP_BATCH: JSON.stringify({ suites: list }) };
    return judgeSuite(await runCommand([process.execPath, "test/gate/batch.mjs"], { env, limitMs: 60_000 }));
  };
  const sound = 'test("a", () => {}); test.run();';
  assert.equal(await verdictOf(sound, sound), { passed: 2, failed: 0, reason: "" });
  assert.is((await verdictOf('test("a", () => { throw 1; }); test.run();', sound)).failed, 1);
  assert.is((await verdictOf(sound, 'test("a", () => {});')).failed, 1);
  assert.is((await verdictOf(sound, "test.run();")).failed, 1);
  assert.is((await verdictOf("test.run();", sound)).failed, 1);
  assert.is((await verdictOf(sound, 'test.skip("a"); test.run();')).failed, 0);
});

gate("runs more on Bun and Deno in a full run", () => {
  assert.ok(alsoRunsOn("bun", "test/locks/client/cache.test.ts", false));
  assert.not(alsoRunsOn("deno", "test/paxos/acceptor.test.ts", false));
  assert.ok(alsoRunsOn("deno", "test/paxos/acceptor.test.ts", true));
  assert.not(alsoRunsOn("deno", "test/house/files.test.ts", true));
});

gate.run();
