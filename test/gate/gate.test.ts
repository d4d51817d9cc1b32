// The gate itself: what it must not believe, and what it must not leave behind.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { getRuntime, root } from "../runtimes.ts";
import { bundleSuites } from "./bundles.ts";
import { type Plan, runJobs } from "./plan.ts";
import { CAN_LIST_PROCESSES, type Outcome, runCommand, survivors } from "./process.ts";
import { judgeCommand, judgeSuite, Report } from "./report.ts";
import { isIn, QUICK } from "./selection.ts";
import { alsoRunsOn, suites } from "./suites.ts";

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

gate("makes its programs as patient as itself", async () => {
  const plan: Plan = { runtimes: [], report: new Report(), match: "", full: false, jobs: 1, patience: 3 };
  const command = node("console.log(process.env.VIEWSTAMP_PATIENCE)");
  const [outcome] = await runJobs(plan, [{ name: "patience", command, limitMs: 20_000 }]);
  assert.is(outcome?.output, "3\n");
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

gate("jobs that overlap have different lanes, and their outcomes keep their order", async () => {
  const plan = { runtimes: [], report: new Report(false, () => {}), match: "", full: false, jobs: 2, patience: 1 };
  const command = [process.execPath, "-p", "process.env.VIEWSTAMP_LANE"];
  const outcomes = await runJobs(plan, Array(2).fill({ name: "lane", command, limitMs: 20_000 }), 2, 6);
  assert.equal(
    outcomes.map(({ output }) => output.trim()),
    ["0/6", "1/6"],
  );
});

gate("a position in a bundle is shown as that in its source", async () => {
  const file = "test/harness/within.ts";
  const bundles = await bundleSuites([file]);
  const lineIn = (path: string) => readFileSync(path, "utf8").split("clearTimeout")[0]!.split("\n").length;
  const frame = `at within (file://${bundles.pathOf(file).replaceAll("\\", "/")}:${lineIn(bundles.pathOf(file))}:5)`;
  assert.is(
    await bundles.withSourceLines(file, frame),
    `at within (${join(root, file)}:${lineIn(join(root, file))}:5)`,
  );
});

gate("selects only suites and scenarios that exist", () => {
  const files = suites(".test.ts", "");
  for (const prefix of [...QUICK.slowSuites, ...QUICK.onNodeOnly, ...QUICK.onNewerNodes])
    assert.ok(
      files.some((file) => isIn([prefix], file)),
      `no suite starts with ${prefix}`,
    );
  for (const [file, titles] of Object.entries(QUICK.scenarios)) {
    const text = readFileSync(join(root, "test", file), "utf8");
    for (const title of titles) assert.match(text, new RegExp(`["\`]${title}`), `${file} has no scenario ${title}`);
  }
});

gate("runs more on Bun and Deno in a full run", () => {
  assert.ok(alsoRunsOn("bun", "test/locks/client/cache.test.ts", false));
  assert.not(alsoRunsOn("deno", "test/paxos/acceptor.test.ts", false));
  assert.ok(alsoRunsOn("deno", "test/paxos/acceptor.test.ts", true));
  assert.not(alsoRunsOn("deno", "test/house/files.test.ts", true));
});

gate.run();
