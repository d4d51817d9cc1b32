import { utimesSync, writeFileSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { announceMainThread, BUNDLED, watchReloads } from "../../../src/hosting/host/advice.ts";
import { flagsIn } from "../../../src/hosting/host/thread-flags.ts";
import { fc } from "../../harness/properties.ts";
import { counter } from "./counter.ts";
import { closeAll, forgetAdvice, newDirectory, openedHere } from "./support.ts";

const said = [];
const observer = ({ event, text }) => event === "warning" && said.push(text);

function newProcess() {
  said.length = 0;
  forgetAdvice();
}

function watched(opening) {
  const watch = watchReloads({ target: "data", machines: [], modules: [], observer, ...opening });
  watch.opened("node");
  return watch;
}

test.before.each(newProcess);
test.after.each(closeAll);
test.after(forgetAdvice);

test("reloads that leave their handles open are told once of old workers, and once of old machines", async () => {
  const data = newDirectory();
  for (let load = 0; load < 3; load++)
    (await openedHere({ data, machines: [Object.freeze({ ...counter })], observer })).jobs.work("mail", () => load);
  assert.is(said.length, 2);
  assert.match(said[0], "ignores edits");
  assert.match(said[1], 'still takes jobs of "mail"');
});

test("one handle with two handlers for a queue is told that each job goes to one, and of no reload", async () => {
  const { jobs } = await openedHere({ data: newDirectory(), observer });
  jobs.work("signup", () => "mailed");
  jobs.work("signup", () => "counted");
  assert.is(said.length, 1);
  assert.match(said[0], /"signup", and each job goes to only one of them.*guides\/jobs\.md/);
  assert.not.match(said[0], /reload|replace/);
});

test("a reload that closes the old handle gets no warning", async () => {
  const data = newDirectory();
  for (const close of ["close", Symbol.asyncDispose, "close"]) {
    const app = await openedHere({ data, machines: [Object.freeze({ ...counter })], observer });
    await app.jobs.work("mail", () => "replaced")[close]();
    app.jobs.work("mail", () => {});
    await app[close]();
  }
  assert.equal(said, []);
});

test("a second handle gets a warning only after the module of machinesUrl was edited", () => {
  const file = `${newDirectory()}.js`;
  writeFileSync(file, "");
  const opening = { machines: [counter], modules: [pathToFileURL(file).href] };
  watched(opening);
  watched(opening);
  assert.equal(said, []);
  utimesSync(file, 1, 1);
  watched(opening);
  assert.match(said.join(), "ignores edits");
});

test("old workers are reported once a queue has had open workers of two handles, or with two handlers", async () => {
  const handlers = [() => "old", () => "new"];
  const action = fc.constantFrom("work", "work", "close worker", "reopen");
  const step = fc.record({ action, handle: fc.nat(2), queue: fc.constantFrom("a", "b"), code: fc.nat(1) });
  const targets = ["data", "data", "other"];
  const law = (steps) => {
    newProcess();
    const apps = targets.map((target) => watched({ target }));
    let open = [];
    let wasMixed = false;
    for (const { action, handle, queue, code } of steps) {
      if (action === "work") open.push({ handle, queue, code, close: apps[handle].onWork(queue, handlers[code]) });
      else if (action === "close worker") open.shift()?.close();
      else {
        apps[handle].onClose();
        apps[handle] = watched({ target: targets[handle] });
        open = open.filter((one) => one.handle !== handle);
      }
      const distinct = (key) => new Set(open.map((one) => key(one).join())).size;
      wasMixed ||=
        distinct((one) => [one.handle, one.queue, one.code]) > distinct((one) => [targets[one.handle], one.queue]);
      assert.is(said.length, Number(wasMixed));
    }
  };
  await fc.assert(fc.property(fc.array(step), law), { numRuns: 500 });
});

test("a fall-back to the main thread is announced once, with its remedy", () => {
  announceMainThread(BUNDLED, observer);
  announceMainThread(BUNDLED, observer);
  assert.is(said.length, 1);
  assert.match(said[0], "external");
});

test("flags are recognised in each of Node's spellings", () => {
  assert.equal(flagsIn(' -r  "C:\\\\a b\\\\c_d.js" --import="x \\"y"', ["--allow_fs_read", "/a_b", "--watch"]), [
    "--require=C:\\a b\\c_d.js",
    '--import=x "y',
    "--allow-fs-read=/a_b",
    "--watch",
  ]);
});

test.run();
