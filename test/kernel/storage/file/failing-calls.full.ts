// The law: whichever call of the file system fails during a start, the start succeeds or rejects with a typed error
// that names the directory, and the next start finds the data.
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { defineMachine, generateSecret, open, startReplica, ViewstampError } from "../../../../mod.ts";
import { builtInMachines } from "../../../../src/hosting/host/machines.ts";
import { fileStorage } from "../../../../src/kernel/storage/file.ts";
import { memory } from "../../../../transports/memory.ts";
import { LINUX, needing, PATCHABLE_FS } from "../../../harness/needs.ts";
import { rejection } from "../../../harness/rejection.ts";

const folder = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), "viewstamp-failing-")));
const CALLS =
  "open read write fstat fsync fdatasync ftruncate stat lstat statfs mkdir readdir readFile writeFile realpath readlink rename rm unlink utimes";

/** Replaces the calls on paths under `root`, and on their descriptors. Returns the function that puts them back. */
function failCalls(root, fails) {
  const descriptors = new Set();
  const errorIn = (name, [target]) =>
    (descriptors.has(target) || String(target).startsWith(root)) && fails()
      ? Object.assign(new Error(`ESTALE: made up, ${name}`), { code: "ESTALE" })
      : undefined;
  const opened = (path, descriptor) => descriptors[String(path).startsWith(root) ? "add" : "delete"](descriptor);
  const undo = [];
  const replace = (owner, name, call) => {
    const real = owner[name];
    if (real === undefined) return;
    owner[name] = Object.assign((...args) => call(real, args, errorIn(name, args)), real);
    undo.push(() => (owner[name] = real));
  };
  for (const name of CALLS.split(" ")) {
    replace(fs.promises, name, (real, args, error) => (error ? Promise.reject(error) : real(...args)));
    replace(fs, `${name}Sync`, (real, args, error) => {
      if (error) throw error;
      const result = real(...args);
      if (name === "open") opened(args[0], result);
      return result;
    });
    replace(fs, name, (real, args, error) => {
      const done = args.pop();
      if (error) return void setImmediate(done, error);
      real(...args, (...results) => {
        if (name === "open") opened(args[0], results[1]);
        done(...results);
      });
    });
  }
  syncBuiltinESMExports();
  return () => {
    for (const one of undo) one();
    syncBuiltinESMExports();
  };
}

// A machine without `machinesUrl` keeps the node in this thread, where the calls are replaced.
const machines = [defineMachine({ name: "none", version: 1, init: () => ({}), commands: {} })];
const opener = (options) => (data) => open({ data, machines, closeMs: 100, observer() {}, ...options });
const STARTS = {
  open: opener({}),
  "open with shared, a secret and create: false": opener({ shared: true, secret: generateSecret(), create: false }),
  async startReplica(data) {
    const options = { id: "single", cluster: { single: "memory://a" }, machines: [...builtInMachines, ...machines] };
    const replica = await startReplica({ ...options, storage: fileStorage(data), transport: memory(), observer() {} });
    return { close: () => replica.stop() };
  },
};

const original = join(folder, "original");
test.before(async () => {
  await using app = await STARTS.open(original);
  await app.kv.put({ key: "k", value: "v" });
});
test.after(() => fs.rmSync(folder, { recursive: true }));

let made = 0;
function copyOfOriginal() {
  const data = join(folder, `data-${++made}`);
  fs.cpSync(original, data, { recursive: true });
  return data;
}

async function assertOpens(data, context) {
  await using app = await STARTS.open(data);
  assert.is((await app.kv.get("k"))?.value, "v", context);
}

for (const [title, start] of Object.entries(STARTS))
  needing(test, PATCHABLE_FS)(`${title} reports each failed call with the directory, or does without it`, async () => {
    let refusals = 0;
    for (let step = 1, calls = 0; calls >= step - 1; step++) {
      const data = copyOfOriginal();
      calls = 0;
      const restore = failCalls(data, () => ++calls === step);
      const outcome = await start(data)
        .catch((error) => error)
        .finally(restore);
      if (outcome instanceof Error) {
        refusals++;
        assert.instance(outcome, ViewstampError, outcome.stack);
        assert.is(outcome.code, "StorageFailed", outcome.stack);
        assert.match(outcome.message, data);
      } else await outcome.close();
      await assertOpens(data, `after call ${step}`);
    }
    assert.ok(refusals > 20, `${refusals} starts failed`);
  });

const inThread = (data) => open({ data, observer() {} });
for (const [title, start] of Object.entries({ "open in a thread": inThread, startReplica: STARTS.startReplica }))
  needing(test, LINUX)(
    `${title} refuses a single node's log that fails with EIO, and opens it afterwards`,
    async () => {
      const data = copyOfOriginal();
      const log = join(data, "log-00000001");
      fs.renameSync(log, `${data}.log`);
      // The first page of a process is never mapped.
      fs.symlinkSync("/proc/self/mem", log);
      assert.match((await rejection(start(data), "StorageFailed")).message, "try again");
      fs.renameSync(`${data}.log`, log);
      await assertOpens(data);
    },
  );

test.run();
