// Needs its own process: only the first calls of `open` wait for modules to load.
// The law of `replace`: of the handles that were opened with it on one directory or cluster, only the last stays open,
// and no other handle closes. The process has one listener for each signal exactly while a handle with `exitOnStop` is
// open.
import process from "node:process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { startCluster } from "../../../mod.ts";
import { kv } from "../../../src/entry/kv.ts";
import { locks } from "../../../src/entry/locks.ts";
import { processWide } from "../../../src/hosting/host/process-wide.ts";
import { fc } from "../../harness/properties.ts";
import { rejection } from "../../harness/rejection.ts";
import { sample } from "../../harness/seeds.ts";
import { counter } from "./counter.ts";
import { closeAll, newDirectory, openedHere as opened } from "./support.ts";

test.after.each(closeAll);

const listeners = () => process.listenerCount("SIGTERM") + process.listenerCount("SIGINT");
const isOpen = (app) =>
  app.kv.get("k").then(
    () => true,
    ({ code }) => code !== "Closed" && code,
  );

// This test must come first.
test("of opens that begin together, the last stays open", async () => {
  await using cluster = await startCluster({ nodes: 1, machines: [kv, locks] });
  const options = { cluster: cluster.urls, transport: cluster.transport, replace: true };
  const apps = await Promise.all(Array.from({ length: 12 }, () => opened(options)));
  assert.equal(await Promise.all(apps.map(isOpen)), [...Array(11).fill(false), true]);
});

test("generated opens and closes leave the handles and listeners of a plain reference", async () => {
  await using cluster = await startCluster({ nodes: 2, machines: [kv, locks] });
  const targets = Object.values(cluster.urls).map((url) => ({ cluster: url, transport: cluster.transport }));
  const before = listeners();
  const opening = fc.record({ target: fc.nat(1), replace: fc.boolean(), exits: fc.boolean() });
  const step = fc.record({ opens: fc.array(opening, { maxLength: 3 }), closes: fc.option(fc.nat()) });
  let calls = 0;
  const law = async (steps) => {
    const all = [];
    for (const { opens, closes } of steps) {
      const closed = closes === null ? undefined : all[closes % all.length];
      if (closed !== undefined) closed.isOpen = false;
      const closing = closed?.app.close();
      const added = opens.map(async ({ target, replace, exits }) => {
        for (const old of all) if (replace && old.replace && old.target === target) old.isOpen = false;
        const one = { target, replace, exits, isOpen: true };
        all.push(one);
        one.app = await opened({ ...targets[target], replace, exitOnStop: exits && (() => calls++) });
      });
      await Promise.all([closing, ...added]);
      for (const one of all) assert.is(await isOpen(one.app), one.isOpen);
      assert.is(listeners() - before, all.some((one) => one.isOpen && one.exits) ? 2 : 0);
    }
    await closeAll();
    assert.is(listeners(), before);
  };
  await fc.assert(fc.property(fc.array(step, { maxLength: 5 }), law), { numRuns: sample(15, 40) });
  assert.is(calls, 0);
  await new Promise((resolve) => setImmediate(resolve));
  assert.is(processWide("replaceable handles", () => undefined).size, 0);
});

test("a running job goes to the new worker at once, without losing its attempt, and nothing is warned of", async () => {
  const data = newDirectory();
  const old = await opened({ data, replace: true });
  await old.jobs.add("q", 0, { id: "j", attempts: 1 });
  const signal = await new Promise((resolve) => old.jobs.work("q", (job) => new Promise(() => resolve(job.signal))));
  const loads = ["skipped", "new"].map(async (code) => {
    const app = await opened({ data: `${data}/.`, replace: true, machines: [Object.freeze({ ...counter })] });
    app.jobs.work("q", () => (code === "new" ? code : new Promise(() => {})));
    return app;
  });
  const [, app] = await Promise.all(loads);
  assert.ok(signal.aborted);
  assert.is(await app.jobs.result("q", "j"), "new");
  assert.is(await app.machines.counter.add(2), 2);
  assert.not.match(JSON.stringify(app.events), /earlier worker|ignores edits/);
});

test("an unknown option leaves the old handle open, and a failed open does not hold up the next", async () => {
  const data = newDirectory();
  const old = await opened({ data, replace: true });
  await rejection(opened({ data, replace: true, exitsOnStop: true }), "InvalidOptions");
  assert.ok(await isOpen(old));
  const failed = rejection(opened({ data, replace: true, suspectMs: -1 }), "InvalidOptions");
  const [app] = await Promise.all([opened({ data, replace: true }), failed]);
  assert.is(await isOpen(app), true);
});

test.run();
