// Law: a takeover never admits unauthenticated clients by accident, and a hand-over loses nothing and is never undone.

import fs, { chownSync, existsSync, lstatSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret } from "../../../mod.ts";
import { guardedStart } from "../../../src/hosting/host/guard.ts";
import { serveDirectory } from "../../../src/hosting/host/local-service.ts";
import { dialDirectory } from "../../../src/hosting/host/local-socket.ts";
import { compare, offerOf } from "../../../src/hosting/host/offer.ts";
import { contactNode } from "../../../src/hosting/host/reach.ts";
import { LOCK_TIMES } from "../../../src/kernel/storage/file/lease.ts";
import { lockDirectory, ownLock } from "../../../src/kernel/storage/file/lock.ts";
import { recordGuard } from "../../../src/kernel/storage/file/secured.ts";
import { callAsync } from "../../../src/kernel/storage/steps.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { LINUX, needing, PATCHABLE_FS, POSIX, ROOT } from "../../harness/needs.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { rejection } from "../../harness/rejection.ts";
import { sample } from "../../harness/seeds.ts";
import { until } from "../../harness/until.ts";
import { children, endAll, startMember } from "./members.ts";
import { closeAll, clusterOf, newDirectory, openedHere as opened, opened as openedAnywhere } from "./support.ts";

const [secret, other] = [generateSecret(), generateSecret()];

onPacedClock(test);
test.after.each(endAll);

test("a worker without the secret opens no port, and hands the node back to the server", async () => {
  const options = { data: newDirectory(), shared: true, listen: (await clusterOf("a")).a };
  await opened({ ...options, secret });
  const worker = await startMember({ ...options, thread: true });
  await closeAll();
  const { role, url, warnings } = await worker();
  assert.equal([role, url], ["node", undefined]);
  assert.match(warnings.join(), "without opening its port");
  const late = await opened(options);
  assert.is(late.role, "client");
  await late.close();
  assert.is((await opened({ ...options, secret })).node.url, options.listen);
  assert.is((await worker()).role, "client");
  await rejection((await opened({ cluster: options.listen })).kv.get("k"), "Unauthorized");
});

test("a larger quota gets the node, but not from a handle without shared", async () => {
  const options = { data: newDirectory(), maxStateBytes: 8 << 20 };
  await opened({ ...options, shared: true });
  await opened(options);
  const { role, warnings } = await (await startMember({ ...options, maxStateBytes: 16 << 20 }))();
  assert.is(role, "client");
  assert.is(warnings.filter((text) => /larger quota.*shared: true/.test(text)).length, 1);
  await closeAll();
  assert.is((await opened({ ...options, maxStateBytes: 32 << 20, shared: true })).role, "node");
});

test("a waiter without shared starts only with a secret, which may be a new one", async () => {
  for (const [start, next] of [[opened], [openedAnywhere], [opened, other]]) {
    const options = { data: newDirectory(), listen: 0, shared: false };
    await (await opened({ ...options, secret })).close();
    const held = await lockDirectory(options.data);
    const observer = ({ text }) => /is in use; waiting/.test(text) && held.release(() => {});
    const starting = start({ ...options, secret: next, observer });
    if (next === undefined) await rejection(starting, "InvalidOptions");
    else assert.ok((await starting).node.url);
  }
});

needing(test, LINUX)(
  "a start beside a surviving worker needs a secret, and that worker outlasts a new secret",
  async () => {
    const options = { data: newDirectory(), shared: true, listen: 0 };
    await opened({ ...options, secret });
    const worker = await startMember({ data: options.data, secret });
    // Deno's `child.kill` sends only the first signal.
    process.kill(children[0].pid, "SIGSTOP");
    await closeAll();
    await rejection(opened(options), "InvalidOptions");
    assert.ok((await opened({ ...options, secret: other })).node.url);
    process.kill(children[0].pid, "SIGCONT");
    assert.is((await worker()).role, "client");
  },
);

test("the directory's own processes are not listed as anonymous clients", async () => {
  const app = await opened({ data: newDirectory(), shared: true, secret, allowAnonymous: true });
  await app.kv.get("k");
  assert.equal((await app.node.status()).anonymous ?? [], []);
});

test("among generated processes, the node never returns to an owner, and never loses what it had", () => {
  const [random, data] = [new SeededRandom(1), newDirectory()];
  mkdirSync(data);
  const pick = (...list) => list[Math.floor(random.next() * list.length)];
  const generate = () => ({
    ...{ data, modules: [], listen: pick(undefined, 1, 1, 2), heapBytes: pick(100, 105, 200, 400) << 20 },
    predatesGuard: pick(true, false),
    machines: pick([], [], [{ name: "m", version: pick(1, 2) }]),
    replica: pick({}, { secret: pick([secret], [other], [other, secret]), allowAnonymous: pick(false, false, true) }),
  });
  const rounds = sample(50, 200);
  let moves = 0;
  for (let round = 0; round < rounds; round++) {
    let protection: object | undefined;
    recordGuard(data, undefined);
    const start = (settings, succeeds) => {
      const takeover = succeeds && { predatesGuard: settings.predatesGuard };
      const { guard, listen } = guardedStart({ ...settings, shared: true, takeover }, () => {});
      recordGuard(data, guard);
      const { secret: own = [], allowAnonymous } = settings.replica;
      const isKept = !protection?.secret || protection.allowAnonymous || own.length > 0;
      assert.is(listen, isKept ? settings.listen : undefined);
      const isOutdated = settings.predatesGuard && protection?.allowAnonymous === false;
      const replica = { ...settings.replica, allowAnonymous: allowAnonymous && !isOutdated };
      if (isKept) protection = replica;
      assert.is(guard?.allowAnonymous, protection.allowAnonymous);
      const isShortOfRoom = pick(false, true);
      return { settings, listen, guard, offer: offerOf({ ...settings, listen, replica }), shared: true, isShortOfRoom };
    };
    start(generate());
    const all = Array.from({ length: 6 }, generate);
    for (const { replica, heapBytes } of all)
      replica.maxStateBytes = pick(undefined, offerOf({ ...generate(), heapBytes }).quotaBytes);
    for (const owners = [start(all[0], true)]; ; moves++) {
      const last = owners.at(-1);
      const next = all.find((one) => compare(offerOf(one), last).obstacle === undefined);
      if (next === undefined) break;
      assert.not(owners.some(({ settings }) => settings === next));
      owners.push(start(next, true));
      if (last.listen !== undefined) assert.is(owners.at(-1).listen, last.listen);
      const { secret: had, allowAnonymous } = last.settings.replica;
      const wasExposed = last.listen !== undefined && (had === undefined || allowAnonymous);
      const gainsPort = !last.listen && owners.at(-1).listen && !last.settings.replica.maxStateBytes;
      assert.ok(wasExposed || gainsPort || next.heapBytes >= 0.9 * last.settings.heapBytes);
      if (had && last.listen) assert.equal(next.replica.secret, had, "no revoked secret returns");
      assert.ok((next.machines[0]?.version ?? 0) >= (last.settings.machines[0]?.version ?? 0));
    }
  }
  assert.ok(moves > rounds / 4, `${moves} moves`);
});

test("a secret for an open port outranks the quota, and a heap or a secret alone moves nothing", () => {
  const offer = (more) => offerOf({ listen: 1, replica: {}, heapBytes: 1 << 30, machines: [], modules: [], ...more });
  const moves = (from, to) => compare(offer(to), { offer: offer(from), shared: true }).obstacle === undefined;
  assert.ok(moves({}, { heapBytes: 1 << 28, replica: { secret } }));
  const limited = { replica: { maxStateBytes: 4e6 } };
  assert.not(moves(limited, {}));
  const portless = { listen: undefined };
  assert.ok(moves(portless, limited), "a default quota keeps no server from its port");
  assert.not(moves(portless, { ...portless, heapBytes: 2 ** 32 }));
  assert.not(moves(portless, { ...portless, replica: { secret } }));
  assert.ok(moves({ ...portless, replica: { secret } }, { replica: { secret: other } }), "a server with a new secret");
});

test("a process that arrives during a hand-over gets the description first", async () => {
  const [data, frames] = [newDirectory(), []];
  mkdirSync(data);
  const held = await lockDirectory(data);
  let isAsked = false;
  const replica = { httpNode: () => ({}), stop: () => (isAsked = true) };
  const node = {
    settings: { data, replica: {} },
    address: { clusterId: "c" },
    terms: () => ({ shared: true, offer: { isLimit: true } }),
  };
  const end = await serveDirectory({ ...node, replica, lock: ownLock(data), maxClients: 2, active: Promise.resolve() });
  (await contactNode(data)).askForNode();
  await until("the request", () => isAsked);
  dialDirectory(data, "about", {
    opened() {},
    closed() {},
    received: (frame) => frames.push(JSON.parse(Buffer.from(frame))),
  });
  await until("both frames", () => frames.length === 2);
  await Promise.all([end(), callAsync(held.release)]);
  assert.is(frames[0].clusterId, "c");
});

test("a member of a cluster does not take over without a secret, also if the record is torn", () => {
  const settings = { data: newDirectory(), cluster: [], replica: {}, takeover: {} };
  mkdirSync(settings.data);
  writeFileSync(join(settings.data, "secured"), "");
  assert.throws(() => guardedStart(settings, assert.unreachable), /last ran with a secret/);
});

needing(test, PATCHABLE_FS)(
  "a node whose lease has run out answers no read until it has renewed the lease",
  async () => {
    const app = await opened({ data: newDirectory() });
    await app.kv.put({ key: "k", value: "v" });
    const [{ readFile, readFileSync }, stalled] = [fs, []];
    try {
      fs.readFile = (...args) => stalled.push(args);
      // On a busy machine the lease tries a blocking renewal too, which must not succeed either.
      fs.readFileSync = (path, ...rest) =>
        /lock-\d+$/.test(path) ? assert.unreachable() : readFileSync(path, ...rest);
      syncBuiltinESMExports();
      await until("a renewal hangs", () => stalled.length > 0);
      await new Promise((resolve) => setTimeout(resolve, LOCK_TIMES.trustMs));
      await rejection(app.kv.get("k", { timeoutMs: 200 }));
    } finally {
      Object.assign(fs, { readFile, readFileSync });
      syncBuiltinESMExports();
    }
    for (const args of stalled) readFile(...args);
    assert.is((await app.kv.get("k")).value, "v");
  },
);

needing(
  test,
  POSIX,
  ROOT,
)("every file of root's node belongs to the directory's user, and a deleted socket returns", async () => {
  const home = newDirectory();
  const data = join(home, "new/data");
  mkdirSync(home);
  chownSync(home, 4242, 4242);
  const app = await opened({ data, secret });
  await app.locks.acquire("held");
  const local = join(
    data,
    readdirSync(data)
      .find((name) => name.startsWith("lock-"))
      .replace("lock", "local"),
  );
  writeFileSync(`${local}-wanted`, "");
  await until("the socket", () => existsSync(`${local}-socket`));
  for (const suffix of ["wanted", "socket"]) rmSync(`${local}-${suffix}`);
  await until("the socket again", () => existsSync(`${local}-socket`));
  const ofRoot = () =>
    readdirSync(data).filter((name) => lstatSync(join(data, name), { throwIfNoEntry: false })?.uid === 0);
  await until(
    () => `root keeps none of ${ofRoot()}`,
    () => ofRoot().length === 0,
  );
  await app.close();
  assert.equal(ofRoot(), []);
});

test("create: false refuses a directory without a node's data, and leaves it as it is", async () => {
  const data = newDirectory();
  await rejection(opened({ data, create: "no" }), "InvalidOptions");
  await rejection(opened({ data, create: false }), "StorageFailed");
  assert.not(existsSync(data));
  mkdirSync(join(data, "lost+found"), { recursive: true });
  await rejection(opened({ data, create: false, shared: true }), "StorageFailed");
  assert.equal(readdirSync(data), ["lost+found"]);
  await (await opened({ data })).kv.put({ key: "k", value: "v" });
  await closeAll();
  assert.is((await (await opened({ data, create: false })).kv.get("k")).value, "v");
});

test.run();
