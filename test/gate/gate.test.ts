// The gate itself: what it must not believe, and what it must not leave behind.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { HANG_MS } from "../harness/within.ts";
import { getRuntime, thisRuntime } from "../runtimes.ts";
import { CAN_LIST_PROCESSES, type Outcome, runCommand, survivors } from "./process.ts";
import { runJobs } from "./queue.ts";
import { judgeCommand, judgeSuite, Report } from "./report.ts";
import { CENTRAL, filesOf, jobOf, PORTABLE, testJobs } from "./suites.ts";

const gate = suite("the gate");
const quiet: Outcome = { code: 0, output: "", timedOut: false, cpuMs: 1, strays: 0 };
const sh = (script: string, options = {}) => runCommand(["sh", "-c", script], { limitMs: HANG_MS, ...options });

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
  assert.is(judgeSuite({ ...quiet, output, timedOut: true }).failed, 1);
  assert.is(judgeSuite({ ...quiet, output, strays: 1 }).failed, 1);
});

gate("fails on a warning of the runtime, but not on one that viewstamp gives on purpose", async () => {
  const reasonAfter = async (script: string) => {
    const outcome = await runCommand([...thisRuntime().command, "--input-type=module", "-e", script], {
      limitMs: HANG_MS,
    });
    return judgeSuite({ ...outcome, output: outcome.output + counts(1, 1) }).reason;
  };
  assert.is(await reasonAfter("setTimeout(() => {}, -1)"), "the runtime printed a TimeoutNegativeWarning");
  assert.is(await reasonAfter("Buffer(1)"), "the runtime printed a DeprecationWarning");
  assert.is(await reasonAfter('process.emitWarning("viewstamp: keep the data on a local disk")'), "");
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
  const outcome = await runCommand([...thisRuntime().command, "--input-type=module", "-e", script], {
    limitMs: HANG_MS,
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

/** Returns the line that the report prints for each thing that ran, without its CPU time. */
async function linesOf(jobs: object[], lanes = 1): Promise<string[]> {
  const lines: string[] = [];
  await runJobs(jobs, lanes, new Report(false, (text) => lines.push(text.split("\n")[0].replace(/ +[\d.]+ s/, ""))));
  return lines;
}

const job = (name: string, script: string, more = {}) => ({
  name,
  command: ["sh", "-c", script],
  limitMs: HANG_MS,
  ...more,
});

gate("runs a job only after the one that it needs has passed", async () => {
  const [sound, broken] = [job("sound", "true"), job("broken", "false")];
  const jobs = [sound, broken, job("a", "true", { needs: broken }), job("b", "true", { needs: sound })];
  const lines = await linesOf(jobs, 4);
  assert.equal(lines.toSorted(), ["FAIL  broken  0/1  exit code 1", "ok    b  1/1", "ok    sound  1/1"]);
  assert.ok(lines.indexOf("ok    b  1/1") > lines.indexOf("ok    sound  1/1"));
});

gate("gives jobs that overlap different lanes", async () => {
  const jobs = [0, 1].map((lane) => job(`${lane}`, `test $VIEWSTAMP_LANE = ${lane}/2`));
  assert.equal((await linesOf(jobs, 2)).sort(), ["ok    0  1/1", "ok    1  1/1"]);
});

gate("kills a program that hangs, with its children", async () => {
  const { timedOut, output } = await sh("sleep 3600 & echo $PPID; sleep 3600", { limitMs: 300 });
  assert.ok(timedOut);
  // A slow machine may kill the shell before it has printed its group.
  if (output !== "") assert.is(survivors(Number(output)), 0);
});

gate("kills what a program leaves behind, and says so", async () => {
  const { code, strays, output } = await sh("sleep 3600 & echo $PPID", { noticeMs: 0 });
  assert.equal([code, strays, survivors(Number(output))], [0, CAN_LIST_PROCESSES ? 1 : 0, 0]);
});

gate("a program that cannot be started, or that a signal ends, is a failure", async () => {
  assert.is(judgeCommand(await runCommand(["/no/such/program"], { limitMs: HANG_MS })).failed, 1);
  assert.is(judgeCommand(await sh("kill -9 $$")).failed, 1);
});

gate("counts the CPU time of a program's children", async () => {
  const { cpuMs } = await sh(`"${process.execPath}" -e "while (process.cpuUsage().user < 200_000);"; true`);
  assert.ok(cpuMs >= 180, `${cpuMs} ms`);
});

gate("judges each suite of a shared process by itself", async () => {
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-suites-"));
  const verdictsOf = async (...bodies: string[]) => {
    const files = bodies.map((_, index) => join(folder, `${index}.test.ts`));
    const head = `import { test } from "${import.meta.resolve("uvu")}";`;
    for (const [index, body] of bodies.entries()) writeFileSync(files[index], head + body);
    return (await linesOf([jobOf(thisRuntime(), files)])).map((line) => line.split(" ")[0]).join(" ");
  };
  const running = (body: string) => `test("a", () => { ${body} }); test.run();`;
  const [sound, throws] = [running(""), running("throw 1")];
  try {
    assert.is(await verdictsOf(throws, sound, 'test.skip("a"); test.run();'), "FAIL ok skip");
    assert.is(await verdictsOf("test.run();", `${sound} test("late", () => { throw 1; });`, sound), "FAIL FAIL ok");
    assert.is(await verdictsOf(sound, running("process.exit(0)"), sound), "ok FAIL");
    assert.is(await verdictsOf(running('process.on("exit", () => process.exit(3))'), sound), "ok ok FAIL");
  } finally {
    rmSync(folder, { recursive: true });
  }
});

gate("takes a path in any spelling, and refuses a prefix that matches nothing", async () => {
  const run = (...args: string[]) =>
    runCommand([...thisRuntime().command, "test/run.ts", ...args], { limitMs: HANG_MS });
  assert.match((await run("./test/kernel/paxos/acceptor")).output, /\n[1-9]\d* passed, 0 failed\n$/);
  const { code, output } = await run("test/kernel/paxos/", "test/pxos/");
  assert.is(code, 1);
  assert.match(output, 'nothing at this level begins with "test/pxos/"');
});

gate("passes over a Node that is too old and says so, and refuses one that is asked for", async () => {
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-old-node-"));
  const mock = '#!/bin/sh\ncase "$1" in -p) echo "$0";; --version) echo v20.19.0;; *) exit 9;; esac\n';
  writeFileSync(join(folder, "node"), mock, { mode: 0o755 });
  const run = (...args: string[]) =>
    runCommand([...getRuntime("deno").command, "test/run.ts", "test/kernel/util/crc32", ...args], {
      limitMs: HANG_MS,
      env: { PATH: `${folder}${delimiter}${process.env["PATH"]}` },
    });
  try {
    const reason = `node 20.19.0 at ${join(folder, "node")} is too old: the tests need 26 or later`;
    const [passedOver, asked] = await Promise.all([run(), run("--runtime=node")]);
    assert.equal([passedOver.code, asked.code], [0, 1], passedOver.output);
    assert.match(passedOver.output, `passed over, because ${reason}`);
    assert.match(asked.output, reason);
  } finally {
    rmSync(folder, { recursive: true });
  }
});

gate("names only folders and suites that exist", () => {
  const files = filesOf(".test.ts");
  for (const folder of CENTRAL) assert.ok(files.map(dirname).includes(`test/${folder}`), folder);
  for (const prefix of PORTABLE)
    assert.ok(
      files.some((file) => file.startsWith(`test/${prefix}`)),
      prefix,
    );
});

gate("a suite's folder decides its levels and runtimes", () => {
  const runtimes = ["node", "bun"].map((name) => ({ name, command: [name] }));
  const files = ["kernel/paxos/acceptor", "transports/websocket", "house/files"].map((name) => `test/${name}.test.ts`);
  const runs = (level) =>
    testJobs(level, files, runtimes).map(({ suites }) => suites[0].replace(/ +test.(\w+).*/, " $1"));
  assert.equal(runs("short"), ["node kernel"]);
  assert.equal(runs("all"), ["node kernel", "node transports", "node house", "bun transports"]);
  assert.equal(runs("full"), ["node kernel", "node transports", "node house", "bun kernel", "bun transports"]);
});

gate.run();
