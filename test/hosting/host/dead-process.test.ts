// Law: a session ends before its TTL exactly if the kernel shows its process gone, and its note is the original file.

import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret } from "../../../mod.ts";
import { dropNotesBeyond } from "../../../src/hosting/host/session-notes.ts";
import { rejection } from "../../harness/rejection.ts";
import { until } from "../../harness/until.ts";
import { counter } from "./counter.ts";
import { countExpired, isFree, startHolder } from "./holders.ts";
import { endAll } from "./members.ts";
import { newDirectory, openedHere as opened } from "./support.ts";

const machines = [counter];
const notesIn = (data) => readdirSync(data).filter((name) => name.startsWith("session-"));

async function assertInherits(app) {
  await until("the dead process's lock is free", () => isFree(app, "plain"));
  assert.not(await isFree(app, "delayed"), "lockDelayMs applies");
  app.jobs.work("q", () => "continued");
  assert.is(await app.jobs.result("q", "j"), "continued");
}

test.after.each(endAll);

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

test.run();
