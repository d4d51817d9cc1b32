// Law: at most one process answers from a directory at any time. Processes of all runtimes, in containers and with or
// without the kernel's lock, share one directory while their owner fails. VIEWSTAMP_FAULTS shortens the test.
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, cpSync, existsSync, openSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { LOCK_TIMES } from "../../../src/kernel/storage/file/lease.ts";
import { buildRelease, LAST_RELEASE } from "../../compat/release.ts";
import { equipment, needing } from "../../harness/needs.ts";
import { until } from "../../harness/until.ts";
import { within } from "../../harness/within.ts";
import { Project } from "../../package/project.ts";
import { getRuntime, root } from "../../runtimes.ts";
import { checkRegister } from "../../testing/simulator/checkers/linearizability.ts";
import { closeAll, opened } from "./support.ts";

const FAULTS = Number(process.env.VIEWSTAMP_FAULTS ?? 200);
const CONTAINER = ["unshare", "-Urfpn", "--mount-proc", "--kill-child"];
const WITHOUT_FLOCK = [...CONTAINER, "sh", "-c", 'mount --bind /dev/null "$(command -v flock)" && exec "$@"', "sh"];
const hasContainers = spawnSync(CONTAINER[0], [...CONTAINER.slice(1), "true"]).status === 0;
const [node, bun, deno] = ["node", "bun", "deno"].map((name) => getRuntime(name).command[0]);
const RUNTIMES = { node: [node], bun: [bun], deno: [deno, "run", "-A"] };
const RELEASED_KINDS = Object.entries(RUNTIMES).flatMap(([kind, command]) => [
  { kind, command },
  { kind: `${kind} in a container`, command: [...CONTAINER, ...command] },
]);
const KINDS = [
  ...RELEASED_KINDS,
  { kind: "deno without -A", command: [...CONTAINER, deno, "run", "-RWNES"] },
  { kind: "node without flock", command: [...WITHOUT_FLOCK, node] },
  { kind: "bun without flock", command: [...WITHOUT_FLOCK, bun] },
];

const pick = (list) => list[Math.floor(Math.random() * list.length)];
const isLiving = ({ child }) => child.exitCode === null && child.signalCode === null;
const isCurrent = ({ kind }) => !kind.startsWith(LAST_RELEASE);
const signal = ({ child }, name) => process.kill(-child.pid, name);
const everyone = [];
const killAll = () =>
  everyone
    .splice(0)
    .filter(isLiving)
    .map((one) => signal(one, "SIGKILL"));
process.on("exit", killAll);
test.after(killAll);
test.after(closeAll);

class Run {
  all = [];
  story = [];

  constructor(data, kinds) {
    Object.assign(this, { data, kinds });
    execFileSync("mkfifo", [`${data}.fifo`]);
  }

  get living() {
    return this.all.filter(({ isDismissed }) => !isDismissed);
  }

  start() {
    const { kind, command, dist } = pick(this.kinds());
    const [name, thread] = [`p${this.all.length}`, pick(["main", "own"])];
    const [binary, ...args] = [...command, "contender.mjs", dist, this.data, name, thread];
    const child = spawn(binary, args, {
      cwd: join(this.data, ".."),
      detached: true,
      env: { ...process.env, NO_COLOR: "1" },
    });
    const one = { name, kind, thread, child, ended: once(child, "close"), done: [], errors: "" };
    child.stderr.on("data", (text) => (one.errors = (one.errors + text).slice(-1500)));
    createInterface(child.stdout).on("line", (line) => {
      one.done.push(line.split(" ")[0]);
      one.role = line.split(" ")[1];
    });
    this.all.push(one);
    everyone.push(one);
    return one;
  }

  /** Resolves to the only owner, once every process has read and written again. */
  async progress(loads = ["get", "put", "keep"]) {
    for (const one of this.living) one.done = [];
    const owners = () => this.living.filter(({ role }) => role === "node");
    const shown = () =>
      `${this.story.slice(-4).join("; ")}: ${JSON.stringify(this.living, ["name", "kind", "thread", "role", "errors"], 1)}`;
    const hasGoneOn = () => {
      if (!this.living.every(isLiving)) throw new Error(`a process has failed after ${shown()}`);
      return owners().length === 1 && this.living.every(({ done }) => loads.every((load) => done.includes(load)));
    };
    await until(() => `all go on after ${shown()}`, hasGoneOn);
    return owners()[0];
  }

  async kill(one) {
    one.isDismissed = true;
    signal(one, "SIGKILL");
    await one.ended;
  }

  async close(one) {
    one.isDismissed = true;
    one.child.stdin.write("close\n");
    assert.is((await within(`${one.kind} exits by itself`, one.ended))[0], 0, one.errors);
  }

  deleteLock() {
    for (const name of readdirSync(this.data))
      if (name.startsWith("lock-") || (name === "mutex" && Math.random() < 0.5))
        rmSync(join(this.data, name), { force: true });
    this.start();
  }

  /** Only a new process tries the lock of a stalled owner. It first waits for a greeting, and then for the lease. */
  async tempt() {
    if (Math.random() < 0.5) this.deleteLock();
    else this.start();
    await sleep(pick([0.5, 1.5, 2.5]) * LOCK_TIMES.watchMs);
  }

  async pause(owner) {
    signal(owner, "SIGSTOP");
    await this.tempt();
    signal(owner, "SIGCONT");
  }

  async fillPool(owner) {
    owner.child.stdin.write("fill\n");
    await this.tempt();
    const writer = openSync(`${this.data}.fifo`, "r+");
    await this.progress();
    closeSync(writer);
  }

  replenish() {
    while (this.living.length < 3) this.start();
  }

  async suffer(faults, total) {
    for (let count = 0; count < total; count++) {
      this.replenish();
      const owner = await this.progress(count % 10 === 9 ? ["put", "lock"] : undefined);
      if (this.living.length > 3) await this.close(this.living.find((one) => one !== owner));
      const fault = faults[count % faults.length];
      this.story.push(`${fault} ${owner.name} (${owner.kind}, ${owner.thread} thread)`);
      await this[fault](owner);
    }
    this.replenish();
    await this.progress();
    for (const one of this.living) await this.kill(one);
    const logs = this.all.map(({ name }) => `${this.data}.${name}.log`).filter((path) => existsSync(path));
    const facts = logs.flatMap((path) =>
      readFileSync(path, "utf8")
        .split("\n")
        .slice(0, -1)
        .map((line) => JSON.parse(line)),
    );
    console.log(
      `${faults}: ${await checkKept(this.data, facts)} writes kept, ${checkRegisters(facts)} calls on registers, ${checkLocks(facts)} grants; errors: ${[...new Set(facts.flatMap(({ failed }) => failed ?? []))]}`,
    );
  }
}

async function checkKept(data, facts) {
  const app = await opened({ data });
  const keys = facts.flatMap(({ kept }) => kept ?? []);
  for (const key of keys) assert.ok(await app.kv.get(key), `${key} is lost`);
  return keys.length;
}

function checkRegisters(facts) {
  const [calls, registers] = [new Map(), {}];
  for (const fact of facts) if (fact.id) calls.set(fact.id, { client: 0, ...calls.get(fact.id), ...fact });
  for (const call of calls.values()) {
    registers[call.key] ??= [];
    if (call.end !== undefined || call.op.type === "put") registers[call.key].push(call);
  }
  for (const history of Object.values(registers))
    assert.is(checkRegister(history), "linearizable", JSON.stringify(history));
  return calls.size;
}

/** No holder trusts its lock after a holder with a higher token has, and no token is granted twice. */
function checkLocks(facts) {
  const holds = facts.filter(({ token }) => token).sort((a, b) => Number(BigInt(a.token) - BigInt(b.token)));
  for (const [index, { token, heldAt }] of holds.entries()) {
    assert.ok(heldAt >= (holds[index - 1]?.heldAt ?? 0), `two holders at ${heldAt}`);
    assert.is.not(token, holds[index - 2]?.token);
  }
  return new Set(holds.map(({ token }) => token)).size;
}

needing(test, equipment("unshare, and the right to use it", hasContainers))(
  `a directory is linearizable through ${FAULTS} faults, and through as many kills and closes beside ${LAST_RELEASE}`,
  async () => {
    const project = new Project();
    project.installPackage();
    project.write({ "contender.mjs": readFileSync(join(root, "test/hosting/host/contender.mjs"), "utf8") });
    const current = KINDS.map((one) => ({ ...one, dist: join(project.folder, "node_modules/viewstamp/dist") }));
    const dist = join(project.folder, "node_modules/released/dist");
    const built = join((await buildRelease(LAST_RELEASE)).cli, "../../..");
    for (const name of ["dist", "package.json"]) cpSync(join(built, name), join(dist, "..", name), { recursive: true });
    const released = RELEASED_KINDS.map(({ kind, command }) => ({ kind: `${LAST_RELEASE} on ${kind}`, command, dist }));
    const besideRelease = async (first) => {
      // A node of this release may upgrade the data for good, so each round begins with a directory of the last one.
      for (let round = first; round < FAULTS / 10; round += 2) {
        const run = new Run(join(project.folder, `mixed-${round}`), () => released);
        run.start();
        await run.progress();
        run.kinds = () => (run.living.some(isCurrent) ? [...released, ...released, ...current] : current);
        await run.suffer(["kill", "close"], 10);
      }
    };
    await Promise.all([
      new Run(join(project.folder, "current"), () => current).suffer(
        ["kill", "pause", "deleteLock", "kill", "fillPool"],
        FAULTS,
      ),
      besideRelease(0),
      besideRelease(1),
    ]);
  },
);

test.run();
