// The law of dead-process.test.ts where only a thread ends, under flock, and across containers.
import { spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { equipment, LINUX, needing } from "../../harness/needs.ts";
import { commandFor } from "../../harness/program.ts";
import { rejection } from "../../harness/rejection.ts";
import { until } from "../../harness/until.ts";
import { HANG_MS } from "../../harness/within.ts";
import { root, thisRuntime } from "../../runtimes.ts";
import { counter } from "./counter.ts";
import { countExpired, isFree, startHolder } from "./holders.ts";
import { endAll } from "./members.ts";
import { newDirectory, openedHere as opened } from "./support.ts";

const machines = [counter];

test.after.each(endAll);

test("a client takes over when only the owner's thread ends", async () => {
  const data = newDirectory();
  await startHolder(data, "node", { mode: "thread" });
  const app = await opened({ data, machines, shared: true });
  await app.machines.counter.endThread("throw");
  await until("the takeover", () => app.role === "node");
  assert.is(await countExpired(data), 0);
  assert.not(await isFree(app, "plain"));
});

needing(
  test,
  LINUX,
  equipment("flock", LINUX.isMet && !spawnSync("flock", ["-h"]).error),
)("a node starts under flock on its own directory", () => {
  const data = newDirectory();
  mkdirSync(data);
  const command = [...commandFor(thisRuntime(), join(root, "test/hosting/host/member.ts")), JSON.stringify({ data })];
  const { stdout, stderr } = spawnSync("flock", [data, ...command], { input: "\n", timeout: HANG_MS });
  assert.match(`${stdout}`, '"role":"node"', `${stderr}`);
});

const CONTAINER = ["unshare", "-Urfpn", "--mount-proc", "--kill-child"];
const hasContainers =
  process.platform === "linux" && spawnSync(CONTAINER[0], [...CONTAINER.slice(1), "true"]).status === 0;
const inContainers = needing(test, equipment("unshare, and the right to use it", hasContainers));

inContainers("an owner in a container, on a bind mount, is joined and succeeded, but keeps its session", async () => {
  const [data, mounted] = [newDirectory(), newDirectory()];
  for (const directory of [data, mounted]) mkdirSync(directory);
  const prefix = [...CONTAINER, "sh", "-c", 'mount --bind "$0" "$1" && shift && exec "$@"', data, mounted];
  const kill = await startHolder(mounted, "node", { prefix });
  await rejection(opened({ data, machines, dataWaitMs: 0 }), "DataInUse");
  const app = await opened({ data, machines, shared: true });
  assert.is(await app.machines.counter.add(1), 1);
  assert.is(app.role, "client");
  await kill();
  assert.is(await app.machines.counter.add(1), 2);
  assert.not(await isFree(app, "plain"));
});

test.run();
