// One of the processes of shared.full.ts. It prints what was acknowledged, and exits at the first broken promise.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync, writeSync } from "node:fs";
import process from "node:process";
import { open } from "viewstamp";

const [data, name] = process.argv.slice(2);
const say = (...words) => writeSync(1, `${words.join(" ")}\n`);
// No test waits for as long as this TTL, so a dead process's lock must be freed early.
const ms = 600_000;
const app = await open({ data, shared: true, sessionTtlMs: ms, dataWaitMs: ms, timeoutMs: ms, onTrouble() {} });
const lifelong = await app.locks.acquire(`life/${name}`);
const reporter = setInterval(() => say("role", app.role, app.node !== undefined), 20);
let isStopping = false;
process.once("SIGTERM", () => (isStopping = true));

function isRunning(pid) {
  try {
    return !/\) [ZX] /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return false;
  }
}

// The file shows the lock's holder without any help from the node.
const holder = () => Number(readFileSync(`${data}.holder`, "utf8"));
const setHolder = (pid) => writeFileSync(`${data}.holder`, `${pid}`.padEnd(10), { flag: "r+" });

const loads = {
  async counted(round) {
    await app.kv.increment({ key: `count/${name}` });
    assert.equal(Number((await app.kv.get(`count/${name}`)).value), round);
  },
  added: (round) => app.jobs.add("q", `${name}.${round}`, { attempts: 100 }),
  locked: () =>
    app.locks.request("contended", async () => {
      assert.ok(!isRunning(holder()), "the lock has two holders");
      setHolder(process.pid);
      await app.commit({ holding: [lifelong], writes: [{ key: "last", value: name }] });
      assert.equal(holder(), process.pid);
      setHolder(0);
    }),
};

app.jobs.work("q", (job) => job.commit({ writes: [{ key: `done/${job.data}/${Math.random()}`, value: "" }] }), {
  concurrency: 8,
});
await Promise.all(
  Object.entries(loads).map(async ([what, load]) => {
    for (let round = 1; !isStopping; round++) {
      await load(round);
      say(what, round);
      await new Promise((resolve) => setTimeout(resolve, 2));
    }
  }),
);
clearInterval(reporter);
await app.close();
