// What becomes of an error that `onError` throws. An uncaught one ends the process, so each case has its own.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { commandFor } from "../../harness/program.ts";
import { root, thisRuntime } from "../../runtimes.ts";

function run(onError: string) {
  const [binary, ...args] = commandFor(thisRuntime(), join(root, "test/services/jobs/failing-on-error.ts"));
  return spawnSync(binary, [...args, onError], { encoding: "utf8" });
}

test("a TypeError of onError's own is logged with the job's error, also from an async function", () => {
  for (const onError of ["stringifies", "stringifiesLater"]) {
    const { status, stdout, stderr } = run(onError);
    assert.equal([status, stdout], [0, "lives\n"], stderr);
    assert.match(stderr, /^viewstamp: onError failed with TypeError.*BigInt.*job "1".*TypeError: fetch failed/);
  }
});

test("a promise that onError returns and handles itself is left alone", () => {
  const { status, stderr } = run("handlesItsPromise");
  assert.equal([status, stderr], [0, ""]);
});

test("an onError that rethrows the job's error, or throws another kind, still ends the process", () => {
  for (const onError of ["rethrows", "rethrowsLater", "throwsAnother"]) {
    const { status, stderr } = run(onError);
    assert.is(status, 1, onError);
    assert.match(stderr, /fetch failed|stop/);
  }
});

test.run();
