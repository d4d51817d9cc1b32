// Law: a session ends before its TTL exactly if the kernel shows its process gone, and its note is the original file.

import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret } from "../../mod.ts";
import { dropNotesBeyond, endAbandonedSessions } from "../../src/host/session-notes.ts";
import { equipment, LINUX, needing, SOURCES } from "../harness/needs.ts";
import { commandFor } from "../harness/program.ts";
import { rejection } from "../harness/rejection.ts";
import { until } from "../harness/until.ts";
import { HANG_MS, within } from "../harness/within.ts";
import { root, thisRuntime } from "../runtimes.ts";
import { counter } from "./counter.ts";
import { closeAll, newDirectory, openedHere as opened } from "./support.ts";

const children = [];
test.after.each(async () => {
  for (const child of children.splice(0)) child.kill("SIGKILL");
  await closeAll();
});

async function startHolder(data, role, { prefix = [], mode = "" } = {}) {
  const [binary, ...args] = [...prefix, ...commandFor(thisRuntime(), join(root, "test/host/holder.ts")), data, mode];
  const child = spawn(binary, args, { stdio: ["ignore", "pipe", "inherit"] });
  children.push(child);
  assert.is(`${await within("the holder", once(child.stdout, "data"))}`.trim(), role);
  return async () => {
    child.kill("SIGKILL");
    await once(child, "exit");
  };
}

const machines = [counter];
const notesIn = (data) => readdirSync(data).filter((name) => name.startsWith("session-"));
const isFree = (app, name) => app.locks.request(name, { ifAvailable: true }, (lock) => lock !== null);

async function assertInherits(app) {
  await until("the dead process's lock is free", () => isFree(app, "plain"));
  assert.not(await isFree(app, "delayed"), "lockDelayMs applies");
  app.jobs.work("q", () => "continued");
  assert.is(await app.jobs.result("q", "j"), "continued");
}

async function countExpired(data) {
  let count = 0;
  await endAbandonedSessions(data, readdirSync(data), { hasSession: () => true, expireSession: () => count++ });
  return count;
}

test("a client takes over from a killed owner, keeps its own lock, and gets the owner's", async () => {
  const data = newDirectory();
  const kill = await startHolder(data, "node");
  assert.match((await rejection(opened({ data, machines, dataWaitMs: 0 }), "DataInUse")).message, "shared: true");
  // The owner has no secret, so the session has no ticket. The small quota prevents a hand-over.
  const app = await opened({ data, machines, shared: true, maxStateBytes: 16 << 20, secret: generateSecret() });
  assert.is(app.role, "client");
  assert.is(app.node, undefined);
  const lock = await app.locks.acquire("mine");
  await kill();
  await assertInherits(app);
  assert.is(app.role, "node");
  assert.is((await app.node.status()).role, "primary");
  await app.commit({ holding: [lock], writes: [{ key: "k", value: "v" }] });
});

test("the session of a killed client ends too, and its note is removed", async () => {
  const data = newDirectory();
  const app = await opened({ data, machines, secret: generateSecret() });
  await (await startHolder(data, "client"))();
  await assertInherits(app);
  await until("only the owner's note is left", () => notesIn(data).length === 1);
});

test("a copy, another container and an ended thread prove nothing, but a restart ends the session", async () => {
  const [data, copy] = [newDirectory(), newDirectory()];
  const kill = await startHolder(data, "node");
  const note = join(data, notesIn(data)[0]);
  const text = readFileSync(note, "utf8");
  const edit = (change) => writeFileSync(note, JSON.stringify({ ...JSON.parse(text), ...change }));
  edit({ thread: 1, task: 2 ** 30 });
  assert.is(await countExpired(data), 0, "an ended thread");
  await kill();
  cpSync(data, copy, { recursive: true });
  assert.is(await countExpired(copy), 0, "a copy");
  await dropNotesBeyond(copy, { entries: [] });
  assert.equal(notesIn(copy), [], "a note does not outlive its log");
  edit({ home: "another container" });
  assert.is(await countExpired(data), 0, "another container");
  edit({});
  assert.is(await countExpired(data), 1);
  await assertInherits(await opened({ data, machines }));
});

test("a process that lacks a stored machine stays a client, and its calls wait for the next owner", async () => {
  const data = newDirectory();
  const kill = await startHolder(data, "node");
  const script = await opened({ data, shared: true });
  await kill();
  await until("the refusal", () => script.events.some(({ text }) => /cannot take over.*counter/.test(text)));
  const put = script.kv.put({ key: "k", value: "v" });
  const server = await opened({ data, machines });
  await put;
  assert.is((await server.kv.get("k")).value, "v");
  assert.is(script.role, "client");
});

needing(test, SOURCES)("a client takes over when only the owner's thread ends", async () => {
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
  const command = [...commandFor(thisRuntime(), join(root, "test/host/member.ts")), JSON.stringify({ data })];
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
