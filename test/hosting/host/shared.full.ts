// Law: to the processes that survive, a shared directory is one node that never stops. Four processes on the tarball
// work while the owner is killed, paused or closed. VIEWSTAMP_FAULTS and VIEWSTAMP_RUNTIMES ("bun node,deno") shorten
// it.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { LOCK_TIMES } from "../../../src/kernel/storage/file/lease.ts";
import { until } from "../../harness/until.ts";
import { within } from "../../harness/within.ts";
import { Project } from "../../package/project.ts";
import { getRuntime, root } from "../../runtimes.ts";
import { closeAll, opened } from "./support.ts";

const FAULTS = Number(process.env.VIEWSTAMP_FAULTS ?? 50);
const LOADS = ["counted", "added", "locked"];
const project = new Project();
project.installPackage();
copyFileSync(join(root, "test/hosting/host/sharer.mjs"), join(project.folder, "sharer.mjs"));

const sharers = [];
const living = () => sharers.filter(({ child }) => child.exitCode === null && child.signalCode === null);
const owners = () => living().filter(({ role }) => role === "node true");
const killAll = () => sharers.splice(0).map(({ child }) => child.kill("SIGKILL"));
process.on("exit", killAll);
test.after.each(async () => {
  killAll();
  await closeAll();
});

function start(runtime, data) {
  const [binary, ...flags] = getRuntime(runtime).command;
  const name = `p${sharers.length}`;
  const args = [...(runtime === "node" ? [] : flags), "sharer.mjs", data, name];
  const child = spawn(binary, args, { cwd: project.folder, env: project.env, stdio: ["ignore", "pipe", "inherit"] });
  const sharer = { name, runtime, child, ended: once(child, "close"), role: "", counted: 0, added: 0, locked: 0 };
  createInterface(child.stdout).on("line", (line) => {
    const [what, ...rest] = line.split(" ");
    sharer[what] = what === "role" ? rest.join(" ") : Number(rest[0]);
  });
  sharers.push(sharer);
}

/** Resolves to the only owner, once every load of every process has gone on. */
async function progress() {
  const before = living().map((sharer) => ({ ...sharer }));
  const hasGoneOn = () => {
    assert.is(living().length, 4, "a process has failed");
    return living().every((sharer, index) => LOADS.every((load) => sharer[load] > before[index][load] + 2));
  };
  const shown = (all) => JSON.stringify(all, ["name", "runtime", "role", ...LOADS]);
  const what = () => `all processes go on under one owner, from ${shown(before)}; they are at ${shown(living())}`;
  await until(what, () => hasGoneOn() && owners().length === 1);
  return owners()[0];
}

async function close({ name, child, ended }) {
  child.kill("SIGTERM");
  assert.is((await within(`${name} exits by itself`, ended))[0], 0);
}

async function checkData(data) {
  const app = await opened({ data, dataWaitMs: 0 });
  app.jobs.work("q", (job) => job.commit({ writes: [{ key: `done/${job.data}/`, value: "" }] }), { concurrency: 32 });
  const doneBy = async (name) => {
    const rounds = [];
    for (let page = {}; page !== undefined; page = page.next === undefined ? undefined : page) {
      page = await app.kv.list({ prefix: `done/${name}.`, after: page.next, limit: 1000 });
      rounds.push(...page.entries.map(({ key }) => Number(/\.(\d+)\//.exec(key)[1])));
    }
    assert.is(new Set(rounds).size, rounds.length, `a job of ${name} was done twice`);
    return rounds;
  };
  for (const { name, counted, added } of sharers) {
    const unreported = Number((await app.kv.get(`count/${name}`)).value) - counted;
    assert.ok(unreported === 0 || unreported === 1, `the counter of ${name} is off by ${unreported}`);
    const isDone = async () => (await doneBy(name)).filter((round) => round <= added).length === added;
    await until(`the jobs of ${name} are done`, isDone);
  }
  // One scan of the directory ends a dead process's session, and the next removes its note.
  const notes = () => readdirSync(data).filter((name) => name.startsWith("session-"));
  await until("only this process's session has a note", () => notes().length <= 1);
  await app.close();
  const litter = readdirSync(data).filter((name) => /^(local|lock|owner|session)-/.test(name));
  assert.equal(litter, []);
}

for (const mix of (process.env.VIEWSTAMP_RUNTIMES ?? "node bun deno node,bun,deno").split(" ")) {
  test(`four processes on ${mix} lose and double nothing through ${FAULTS} kills and pauses`, async () => {
    const [data, runtimes] = [join(project.folder, mix), mix.split(",")];
    writeFileSync(`${data}.holder`, "0");
    for (let index = 0; index < 4; index++) start(runtimes[index % runtimes.length], data);
    for (let fault = 0; fault < FAULTS; fault++) {
      const owner = await progress();
      if (fault % 5 === 1) {
        owner.child.kill("SIGSTOP");
        await sleep(fault % 25 === 1 ? LOCK_TIMES.watchMs + 1500 : Math.random() * 1000);
        owner.child.kill("SIGCONT");
        assert.is((await progress()).name, owner.name, "a paused owner is waited for");
        await close(owner);
      } else {
        owner.child.kill("SIGKILL");
        await owner.ended;
      }
      start(runtimes[fault % runtimes.length], data);
    }
    await progress();
    await Promise.all(living().map(close));
    await checkData(data);
    console.log(mix, LOADS.map((load) => `${load} ${sharers.reduce((sum, one) => sum + one[load], 0)}`).join(", "));
  });
}

test.run();
