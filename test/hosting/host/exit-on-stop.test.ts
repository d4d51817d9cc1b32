// `exitOnStop` in a service with a running job. exit-on-stop.release.ts has the other cases.
import { once } from "node:events";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { open as openClient } from "../../../src/entry/app.ts";
import { needing, POSIX } from "../../harness/needs.ts";
import { rejection } from "../../harness/rejection.ts";
import { sample } from "../../harness/seeds.ts";
import { within } from "../../harness/within.ts";
import { endAll, PROGRAM, started } from "./service.ts";
import { newDirectory, openedHere as opened } from "./support.ts";

const withSignals = needing(test, POSIX);

test.after.each(endAll);

for (const signal of ["SIGTERM", "SIGINT"].slice(0, sample(1, 2)))
  withSignals(`${signal} lets the running job finish, closes the handle and exits with 0`, async () => {
    const service = await started("true");
    service.child.signal(signal);
    await service.assertClosedWithJobDone();
  });

withSignals("no handle closes before the function has ended, and the exit waits for all handles", async () => {
  const service = await started("two handles");
  service.child.signal("SIGTERM");
  await service.assertClosedWithJobDone();
  assert.equal(service.events(), ["working", "stopping", "used the other handle"], service.child.complaints);
});

withSignals("a node that fails calls the function, and ends the process with 1", async () => {
  const service = await started("plain");
  service.failNode();
  assert.is(await service.exitCode(), 1);
  assert.equal(service.events(), ["working", "stopping"]);
});

test("an open that fails leaves no signal listener", async () => {
  const data = join(PROGRAM, "is no directory");
  const other = () => {};
  process.on("SIGTERM", other);
  const before = process.listenerCount("SIGTERM");
  try {
    await rejection(opened({ data, exitOnStop: true }));
    assert.is(process.listenerCount("SIGTERM"), before);
  } finally {
    process.off("SIGTERM", other);
  }
});

withSignals("a worker thread is refused the option", async () => {
  const worker = new Worker(PROGRAM, { workerData: newDirectory() });
  const [{ code, message }] = await within("the refusal", once(worker, "message"));
  await worker.terminate();
  assert.is(code, "InvalidOptions");
  assert.match(message, "needs the main thread");
});

test("other values are refused, and so are both options in the entry point for browsers", async () => {
  for (const option of ["exitOnStop", "replace"]) {
    for (const value of ["yes", 1, null, Promise.resolve()])
      assert.is(
        (await rejection(opened({ data: newDirectory(), [option]: value }), "InvalidOptions")).data.option,
        option,
      );
    assert.match((await rejection(openClient({ cluster: "a:1", [option]: true }))).message, 'the open of "viewstamp"');
  }
});

test.run();
