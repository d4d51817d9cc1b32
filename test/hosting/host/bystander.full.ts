// Law: load makes calls slower, but starves no kind of call and ends no session. A bystander locks, reads, watches and
// works jobs beside each load, on the packed package. Only counts are judged.
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createMutex, tryKernelLock } from "../../../src/kernel/storage/file/kernel-lock.ts";
import { LOCK_TIMES } from "../../../src/kernel/storage/file/lease.ts";
import { HANG_MS } from "../../harness/within.ts";
import { Project } from "../../package/project.ts";
import { getRuntime, root } from "../../runtimes.ts";

const LOADS = ["hashing", "slices", "commands", "queries", "pages", "waiting"];
const ROUNDS = 4;
/** The first attempt tries the kernel's lock a few times, and so does one that finds a renewal overdue. */
const MAX_SPAWNS = 20;

const project = new Project();
project.installPackage("valibot");
for (const name of ["bystander.mjs", "bystander-shop.mjs"])
  project.write({ [name]: readFileSync(join(root, "test/hosting/host", name), "utf8") });
const newDirectory = () => mkdtempSync(join(project.folder, "data-"));

// This process stands in for an owner in another container.
const occupied = newDirectory();
createMutex(occupied);
const owner = { pid: 1, home: "another container", kernel: tryKernelLock(occupied).scope };
const renew = () => writeFileSync(join(occupied, "lock-1"), JSON.stringify({ ...owner, beat: Date.now() }));
setInterval(renew, LOCK_TIMES.beatMs).unref();
renew();

async function run(runtime, thread, load) {
  const [binary, ...flags] = runtime === "node" ? [process.execPath] : getRuntime(runtime).command;
  const plan = JSON.stringify({ data: newDirectory(), occupied, load, thread, rounds: ROUNDS });
  const options = { cwd: project.folder, env: project.env, timeout: HANG_MS, killSignal: "SIGKILL" };
  const { stdout } = await promisify(execFile)(binary, [...flags, "bystander.mjs", plan], options);
  return { load, ...JSON.parse(stdout) };
}

for (const runtime of ["node", "bun", "deno"])
  for (const thread of ["own", "main"])
    test(`a bystander is served beside every load, on ${runtime} with the node in the ${thread} thread`, async () => {
      for (const result of await Promise.all(LOADS.map((load) => run(runtime, thread, load)))) {
        const [{ where, counts, spawns, failures, isLockLost }, text] = [result, JSON.stringify(result)];
        assert.ok(where.startsWith(thread), text);
        assert.equal([failures, isLockLost], [[], false], text);
        assert.ok(Math.min(...Object.values(counts)) >= Math.max(ROUNDS, counts.writes / 5), text);
        assert.ok(spawns <= MAX_SPAWNS, text);
      }
    });

test.run();
