// The environment of a real process.
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { systemEnvironment } from "../../src/kernel/time/environment.ts";
import { HANG_MS } from "../harness/within.ts";
import { thisRuntime } from "../runtimes.ts";

test("a turn ends after the promises of this turn, and before a timer", async () => {
  const order: string[] = [];
  // After I/O, the event loop ends the turn before it looks at its timers, however late it is.
  await stat(".");
  await new Promise<void>((resolve) => {
    systemEnvironment.setTimer(250, () => {
      order.push("timer");
      resolve();
    });
    systemEnvironment.afterIteration(() => order.push("turn"));
    void Promise.resolve().then(() => order.push("promise"));
    order.push("now");
  });
  assert.equal(order, ["now", "promise", "turn", "timer"]);
});

test("a cancelled timer does not fire", async () => {
  let fired = false;
  const timer = systemEnvironment.setTimer(1, () => {
    fired = true;
  });
  timer.cancel();
  await new Promise<void>((resolve) => void systemEnvironment.setTimer(20, resolve));
  assert.not(fired);
});

test("the clock does not go back, and ids are 16 hex digits that differ", () => {
  const [first, second] = [systemEnvironment.now(), systemEnvironment.now()];
  assert.ok(second >= first);
  const ids = new Set(Array.from({ length: 100 }, () => systemEnvironment.randomId()));
  assert.is(ids.size, 100);
  for (const id of ids) assert.match(id, /^[0-9a-f]{16}$/);
  const fraction = systemEnvironment.random();
  assert.ok(fraction >= 0 && fraction < 1);
});

/** Runs `setUp` in a new process, imports the environment, runs `use`, and returns the lines that were printed. */
function printedBy(setUp: string, use: string): string[] {
  const url = new URL("../../src/kernel/time/environment.ts", import.meta.url);
  const file = join(mkdtempSync(join(tmpdir(), "viewstamp-turn-")), "turn.mts");
  const load = `const { systemEnvironment: { afterIteration, setTimer } } = await import(${JSON.stringify(url.href)});`;
  writeFileSync(file, [setUp, load, use].join("\n"));
  const { command } = thisRuntime();
  const { stdout, status } = spawnSync(command[0]!, [...command.slice(1), file], {
    encoding: "utf8",
    timeout: HANG_MS,
  });
  rmSync(dirname(file), { recursive: true });
  assert.is(status, 0, "the process ends by itself");
  return stdout.trim().split("\n");
}

for (const [situation, setUp] of Object.entries({
  "there is no setImmediate": "delete globalThis.setImmediate;",
  "setImmediate is a mock": "globalThis.setImmediate = function mock() {};",
  "there is no MessageChannel either": "delete globalThis.setImmediate; delete globalThis.MessageChannel;",
})) {
  test(`where ${situation}, callbacks run separately, and one that throws stops no other`, () => {
    const use = `
    process.on("uncaughtException", (error) => console.log(error.message));
    afterIteration(() => { throw new Error("thrown"); });
    afterIteration(() => { console.log("second"); Promise.resolve().then(() => console.log("what follows")); });
    afterIteration(() => console.log("third"));
    setTimeout(() => afterIteration(() => console.log("later")), 20);`;
    assert.equal(printedBy(setUp, use), ["thrown", "second", "what follows", "third", "later"]);
  });
}

test("fake timers that are installed after the import have no effect", () => {
  const use = `globalThis.setTimeout = globalThis.setImmediate = () => {};
    setTimer(1, () => afterIteration(() => console.log("called")));`;
  assert.equal(printedBy("", use), ["called"]);
});

test.run();
