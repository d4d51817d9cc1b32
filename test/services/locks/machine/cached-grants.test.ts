// What the lock machine does about locks that clients keep after use.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ListPage } from "../../../../src/services/locks/machine/messages.ts";
import { LockLog } from "../lock-log.ts";
import { acquire, block, kept, list, release, settle, throwsCode, tokenOf, toldIn } from "./support.ts";

test("a caching client gets a block of tokens, unless others wait", () => {
  const log = new LockLog();
  assert.equal(acquire(log, "1.1", { keep: true }), { status: "granted", token: block, keep: 1 << 24 });
  acquire(log, "1.2", { keep: true });
  acquire(log, "1.3", { keep: true });
  release(log, "1.1", block);
  assert.equal(
    log.told.map(({ notice }) => notice),
    [{ type: "granted", name: "x", xid: 1, token: 4n * block, keep: 0 }],
  );
  release(log, "1.2", 4n * block);
  assert.equal(
    log.told.map(({ notice }) => notice),
    [{ type: "granted", name: "x", xid: 1, token: 5n * block, keep: 1 << 24 }],
  );
});

test("shared requests granted together split the entry's tokens, and are not cached", () => {
  const log = new LockLog();
  const token = tokenOf(acquire(log, "1.1"));
  for (const session of ["1.2", "1.3", "1.4"]) acquire(log, session, { mode: "shared", keep: true });
  release(log, "1.1", token);
  const third = Math.floor((1 << 24) / 3);
  assert.equal(
    log.told.map(({ notice }) => notice),
    [0, 1, 2].map((n) => ({ type: "granted", name: "x", xid: 1, token: 5n * block + BigInt(n * third), keep: 0 })),
  );
});

test("no token repeats when an ifAvailable request is declined between two grants of one entry", () => {
  const log = new LockLog();
  const token = kept(log, "1.1");
  acquire(log, "1.2", { mode: "shared", how: "ifAvailable" });
  acquire(log, "1.3", { how: "ifAvailable" });
  acquire(log, "1.4", { mode: "shared" });
  release(log, "1.1", token);
  assert.equal(toldIn(log).sort(), ["1.2 granted", "1.3 declined", "1.4 granted"]);
  const half = 1n << 23n;
  assert.equal(
    log.told.flatMap(({ notice }) => (notice.type === "granted" ? [notice.token] : [])),
    [5n * block, 5n * block + half],
  );
});

test("a cached grant is revoked once when others wait, and again by every new primary", () => {
  const log = new LockLog();
  const token = kept(log, "1.1");
  assert.equal(log.outstanding("1.1"), []);
  acquire(log, "1.2");
  const notice = { type: "revoke", name: "x", xid: 1, token, answer: false, isWanted: true };
  assert.equal(log.told, [{ session: "1.1", notice }]);
  acquire(log, "1.3");
  assert.equal(log.told, []);
  assert.equal(log.restored(log.snapshot()).outstanding("1.1"), [notice]);
  release(log, "1.1", token);
  assert.equal(toldIn(log), ["1.2 granted"]);
  assert.equal(log.outstanding("1.1"), []);
});

test("a hand-off is one command: the release of one is the grant of the next", () => {
  const log = new LockLog();
  const token = kept(log, "1.1");
  acquire(log, "1.2", { keep: true });
  release(log, "1.1", token);
  assert.equal(list(log), ["x 1.2 exclusive holds"]);
});

test("at most one client caches a shared lock, so that tokens rise from use to use", () => {
  const log = new LockLog();
  const token = kept(log, "1.1", { mode: "shared" });
  assert.is(acquire(log, "1.2", { mode: "shared", keep: true }).status, "queued");
  assert.equal(toldIn(log), ["1.1 revoke"]);
  settle(log, "1.1", token, [{ xid: 2, token: token + 9n, mode: "shared", ageMs: 0 }]);
  assert.equal(
    log.told.map(({ notice }) => notice),
    [{ type: "granted", name: "x", xid: 1, token: 3n * block, keep: 0 }],
  );
  assert.equal(acquire(log, "1.3", { mode: "shared", keep: true }), { status: "granted", token: 4n * block, keep: 0 });
});

test("ifAvailable waits for the caching client's answer, and is granted if the lock was idle", () => {
  const log = new LockLog();
  const token = kept(log, "1.1");
  assert.is(acquire(log, "1.2", { how: "ifAvailable" }).status, "queued");
  assert.equal(log.told, [
    { session: "1.1", notice: { type: "revoke", name: "x", xid: 1, token, answer: true, isWanted: true } },
  ]);
  assert.equal(log.outstanding("1.1"), [{ type: "revoke", name: "x", xid: 1, token, answer: true, isWanted: true }]);
  assert.equal(list(log), ["x 1.1 exclusive holds"]);
  release(log, "1.1", token);
  assert.equal(toldIn(log), ["1.2 granted"]);
});

test("ifAvailable is declined if the cached lock is in use, and the notice repeats until acknowledged", () => {
  const log = new LockLog();
  const token = kept(log, "1.1");
  acquire(log, "1.2", { how: "ifAvailable", xid: 5 });
  acquire(log, "1.3", { how: "ifAvailable" });
  log.now = 500;
  const use = { xid: 2, token: token + 7n, mode: "exclusive", ageMs: 200 };
  assert.is(settle(log, "1.1", token, [use]), true);
  const notice = { type: "declined", name: "x", xid: 5 };
  assert.equal(log.told[0], { session: "1.2", notice });
  assert.equal(toldIn(log), ["1.2 declined", "1.3 declined"]);
  assert.equal(log.restored(log.snapshot()).outstanding("1.2"), [notice]);
  assert.equal(acquire(log, "1.2", { how: "ifAvailable", xid: 5 }), { status: "unavailable" });
  assert.is(log.apply("1.2", "cancel", { name: "x", xid: 5 }), "none");
  assert.equal(log.outstanding("1.2"), []);
  const { requests } = log.ask("list", { name: "", index: 0 }) as ListPage;
  assert.equal(requests, [{ name: "x", mode: "exclusive", session: "1.1", owner: "", ageMs: 200, token: token + 7n }]);
});

test("after a settled use no answer is waited for: ifAvailable is declined at once", () => {
  const log = new LockLog();
  const token = kept(log, "1.1");
  acquire(log, "1.2", { how: "ifAvailable" });
  assert.is(settle(log, "1.1", token, [{ xid: 2, token, mode: "exclusive", ageMs: 0 }]), true);
  assert.is(settle(log, "1.1", token, [{ xid: 2, token, mode: "exclusive", ageMs: 0 }]), true, "asked again");
  assert.equal(acquire(log, "1.3", { how: "ifAvailable" }), { status: "unavailable" });
  assert.is(release(log, "1.1", token, { xid: 2 }), "held");
  assert.is(acquire(log, "1.3", { how: "ifAvailable", xid: 2 }).status, "granted");
});

test("ifAvailable overtakes no waiter, and no waiter overtakes it", () => {
  const log = new LockLog();
  const token = kept(log, "1.1");
  acquire(log, "1.2", { how: "ifAvailable" });
  acquire(log, "1.3");
  assert.equal(acquire(log, "1.4", { how: "ifAvailable" }), { status: "unavailable" });
  release(log, "1.1", token);
  assert.equal(toldIn(log), ["1.2 granted"]);
  const other = new LockLog();
  kept(other, "1.1");
  acquire(other, "1.2");
  assert.equal(acquire(other, "1.3", { how: "ifAvailable" }), { status: "unavailable" });
});

test("settling an exclusive grant as shared uses admits other shared requests", () => {
  const log = new LockLog();
  const token = kept(log, "1.1");
  acquire(log, "1.2", { mode: "shared" });
  acquire(log, "1.3");
  const uses = [3, 4].map((xid) => ({ xid, token: token + BigInt(xid), mode: "shared", ageMs: 0 }));
  settle(log, "1.1", token, uses);
  assert.equal(toldIn(log), ["1.2 granted"]);
  assert.equal(list(log), ["x 1.1 shared holds", "x 1.1 shared holds", "x 1.2 shared holds", "x 1.3 exclusive waits"]);
  log.end("1.1");
  assert.equal(list(log), ["x 1.2 shared holds", "x 1.3 exclusive waits"]);
});

test("settling another grant changes nothing, and impossible uses are refused", () => {
  const log = new LockLog();
  const token = kept(log, "1.1", { mode: "shared" });
  const use = { xid: 2, token, mode: "shared", ageMs: 0 };
  assert.is(settle(log, "1.2", token, [use]), false);
  assert.is(settle(log, "1.1", token + 1n, [use]), false);
  assert.is(settle(log, "1.1", token, [use], { xid: 9 }), false);
  throwsCode("InvalidSettlement", () => settle(log, "1.1", token, [{ ...use, mode: "exclusive" }]));
  throwsCode("InvalidSettlement", () => settle(log, "1.1", token, [{ ...use, token: token - 1n }]));
  throwsCode("InvalidSettlement", () => settle(log, "1.1", token, [{ ...use, token: 1000n * block }]));
  throwsCode("InvalidSettlement", () => settle(log, "1.1", token, [{ ...use, xid: 1 }]));
  throwsCode("InvalidInput", () => settle(log, "1.1", token, [use, use]));
  throwsCode("InvalidInput", () => settle(log, "1.1", token, []));
  throwsCode("InvalidInput", () => settle(log, "1.1", token, [use, { ...use, xid: 3, mode: "exclusive" }]));
  assert.equal(list(log), ["x 1.1 shared holds"]);
});

test("a refill gives higher tokens, and only to the caching client", () => {
  const log = new LockLog();
  const token = kept(log, "1.1");
  assert.equal(log.apply("1.1", "refill", { name: "x", xid: 1, token }), { token: 2n * block, keep: 1 << 24 });
  assert.is(log.apply("1.2", "refill", { name: "x", xid: 1, token }), null);
  settle(log, "1.1", token, [{ xid: 2, token, mode: "exclusive", ageMs: 0 }]);
  assert.is(log.apply("1.1", "refill", { name: "x", xid: 1, token }), null);
});

test("a survey asks each client that may have an idle cached lock, once", () => {
  const log = new LockLog();
  const token = kept(log, "1.1");
  acquire(log, "1.1", { name: "y", xid: 2 });
  const { requests } = log.ask("list", { name: "", index: 0 }) as ListPage;
  assert.equal(
    requests.map(({ name, kept }) => `${name} ${kept}`),
    ["x 1", "y undefined"],
  );
  const grants = [
    { name: "x", session: "1.1", xid: 1 },
    { name: "y", session: "1.1", xid: 2 },
    { name: "z", session: "1.1", xid: 3 },
  ];
  assert.is(log.apply("1.2", "survey", grants), 1);
  const notice = { type: "revoke", name: "x", xid: 1, token, answer: true, isWanted: false };
  assert.equal(log.told, [{ session: "1.1", notice }]);
  assert.is(log.apply("1.3", "survey", grants), 0);
  assert.equal(log.restored(log.snapshot()).outstanding("1.1"), [notice]);
});

test("a steal asks the caching client first, and an idle lock is released rather than stolen", () => {
  const log = new LockLog();
  const token = kept(log, "1.1");
  assert.is(acquire(log, "1.3", { how: "steal", keep: true }).status, "queued");
  assert.equal(log.told, [
    { session: "1.1", notice: { type: "revoke", name: "x", xid: 1, token, answer: true, isWanted: true } },
  ]);
  acquire(log, "1.2");
  assert.equal(list(log), ["x 1.1 exclusive holds", "x 1.2 exclusive waits"]);
  assert.equal(acquire(log, "1.4", { how: "ifAvailable" }), { status: "unavailable" });
  assert.is(release(log, "1.1", token), "held");
  assert.equal(toldIn(log), ["1.3 granted"]);
  assert.equal(list(log), ["x 1.3 exclusive holds", "x 1.2 exclusive waits"]);
  assert.is(log.deadline, undefined);
});

test("a steal preempts a cached lock as soon as it is known to be in use", () => {
  const log = new LockLog();
  const token = kept(log, "1.1", { mode: "shared" });
  acquire(log, "1.3", { how: "steal" });
  settle(log, "1.1", token, [{ xid: 2, token, mode: "shared", ageMs: 0 }]);
  assert.equal(toldIn(log), ["1.1 stolen", "1.3 granted"]);
  assert.equal(log.outstanding("1.1"), [{ type: "stolen", name: "x", xid: 2, token }]);
  assert.equal(acquire(log, "1.4", { how: "steal" }).status, "granted", "what is in use is stolen at once");
});

test("a steal preempts a silent client after one second, also across a failover", () => {
  const log = new LockLog();
  const token = kept(log, "1.1");
  acquire(log, "1.2", { how: "ifAvailable" });
  log.now = 500;
  acquire(log, "1.3", { how: "steal" });
  const other = log.restored(log.snapshot());
  for (const one of [log, other]) {
    assert.is(one.deadline, 1500);
    one.now = 1499;
    assert.not(one.tick());
    one.now = 1500;
    assert.ok(one.tick());
    assert.equal(toldIn(one), ["1.1 stolen", "1.2 declined", "1.3 granted"]);
    assert.is(settle(one, "1.1", token, [{ xid: 2, token, mode: "exclusive", ageMs: 0 }]), false);
    assert.is(one.deadline, undefined);
  }
});

test("concurrent steals get the lock one after the other, and the last one holds it", () => {
  const log = new LockLog();
  const token = kept(log, "1.1");
  acquire(log, "1.2", { how: "ifAvailable" });
  acquire(log, "1.3", { how: "steal" });
  acquire(log, "1.4", { how: "steal" });
  acquire(log, "1.5");
  release(log, "1.1", token);
  assert.equal(toldIn(log), ["1.2 granted", "1.3 granted", "1.4 granted", "1.2 stolen", "1.3 stolen"]);
  assert.equal(list(log), ["x 1.4 exclusive holds", "x 1.5 exclusive waits"]);
  const tokens = log.told.flatMap(({ notice }) => (notice.type === "granted" ? [notice.token] : []));
  assert.equal(log.outstanding("1.3"), [{ type: "stolen", name: "x", xid: 1, token: tokens[1] }]);
  assert.is(release(log, "1.3", tokens[1]!), "stolen");
  assert.equal(log.outstanding("1.3"), []);
});

test("a request that precedes a steal is granted and preempted if the cached lock was idle", () => {
  const log = new LockLog();
  const token = kept(log, "1.1");
  const ask = (session: string, xid: number, how: "wait" | "steal", mode?: "shared"): unknown =>
    acquire(log, session, { xid, how, ...(mode && { mode }) });
  ask("1.2", 1, "wait", "shared");
  ask("1.3", 1, "wait", "shared");
  ask("1.2", 3, "wait");
  ask("1.2", 4, "steal");
  ask("1.2", 5, "wait");
  release(log, "1.1", token);
  const told = log.told.map(({ session, notice }) => `${session} ${notice.type} ${notice.xid}`);
  assert.equal(told, ["1.2 granted 1", "1.3 granted 1", "1.2 granted 4", "1.2 stolen 1", "1.3 stolen 1"]);
  const [, stolen] = log.told.flatMap(({ notice }) => (notice.type === "stolen" ? [notice.token] : []));
  assert.is(release(log, "1.3", stolen!), "stolen", "the receipt");
  assert.equal(list(log), ["x 1.2 exclusive holds", "x 1.2 exclusive waits", "x 1.2 exclusive waits"]);
});

test("a request that precedes a steal goes on waiting if the cached lock was in use", () => {
  const log = new LockLog();
  const used = kept(log, "1.1");
  acquire(log, "1.2");
  acquire(log, "1.2", { xid: 2, how: "steal" });
  settle(log, "1.1", used, [{ xid: 2, token: used + 1n, mode: "exclusive", ageMs: 0 }]);
  assert.equal(toldIn(log), ["1.1 stolen", "1.2 granted"]);
  assert.equal(list(log), ["x 1.2 exclusive holds", "x 1.2 exclusive waits"]);
});

/** Several locks for one session. */
function acquireBoth(
  log: LockLog,
  session: string,
  options: { how?: string; mode?: string; xid?: number } = {},
): unknown {
  const { how = "wait", mode = "exclusive", xid = 1 } = options;
  return log.apply(session, "acquireAll", { names: ["x", "y"], xid, mode, how, owner: "", keep: false, ageMs: 0 });
}

test("a steal preempts its own client's cached grant at once, and waiters go on waiting", () => {
  const log = new LockLog();
  const token = kept(log, "1.1");
  acquire(log, "1.1", { xid: 2 });
  assert.is(acquire(log, "1.1", { xid: 3, how: "steal" }).status, "granted");
  assert.equal(log.told, [{ session: "1.1", notice: { type: "stolen", name: "x", xid: 1, token } }]);
  assert.equal(list(log), ["x 1.1 exclusive holds", "x 1.1 exclusive waits"]);
});

test("a steal behind a group waits until the group is decided, and then preempts it", () => {
  const log = new LockLog();
  const token = kept(log, "1.1", { name: "y" });
  acquireBoth(log, "1.2");
  assert.is(acquire(log, "1.2", { xid: 3, how: "steal" }).status, "queued");
  assert.equal(log.told, [
    { session: "1.1", notice: { type: "revoke", name: "y", xid: 1, token, answer: true, isWanted: true } },
  ]);
  const other = log.restored(log.snapshot());
  release(log, "1.1", token, { name: "y" });
  const told = log.told.map(({ notice }) => `${notice.type} ${notice.xid}`);
  assert.equal(told, ["granted 1", "granted 2", "granted 3", "stolen 1"]);

  settle(other, "1.1", token, [{ xid: 2, token, mode: "exclusive", ageMs: 0 }], { name: "y" });
  assert.equal(toldIn(other), ["1.2 granted"], "the group waits for the use of y");
  assert.is(other.deadline, undefined);
});

test("ifAvailable queues behind an undecided group, and is notified when the group must wait", () => {
  const log = new LockLog();
  const token = kept(log, "1.1", { name: "y" });
  acquireBoth(log, "1.2", { mode: "shared" });
  assert.equal(acquire(log, "1.3", { how: "ifAvailable" }), { status: "unavailable" });
  assert.is(acquire(log, "1.3", { how: "ifAvailable", mode: "shared" }).status, "queued");
  const other = log.restored(log.snapshot());
  release(log, "1.1", token, { name: "y" });
  assert.equal(toldIn(log), ["1.2 granted", "1.2 granted", "1.3 granted"]);
  settle(other, "1.1", token, [{ xid: 2, token, mode: "exclusive", ageMs: 0 }], { name: "y" });
  assert.equal(toldIn(other), ["1.3 declined"]);
});

test("ifAvailable from the caching client is declined at once, while another client's is queued", () => {
  const log = new LockLog();
  kept(log, "1.1");
  assert.equal(acquire(log, "1.1", { xid: 2, how: "ifAvailable" }), { status: "unavailable" });
  assert.is(acquire(log, "1.2", { how: "ifAvailable" }).status, "queued");
});

test("a waiting steal that is cancelled or loses its session leaves the lock as it was", () => {
  const log = new LockLog();
  kept(log, "1.1");
  acquire(log, "1.2", { how: "steal" });
  assert.is(log.apply("1.2", "cancel", { name: "x", xid: 1 }), "waiting");
  acquire(log, "1.3", { how: "steal" });
  log.end("1.3");
  assert.is(log.deadline, undefined);
  assert.equal(list(log), ["x 1.1 exclusive holds"]);
});

test("a steal goes before a lock delay that begins while it waits", () => {
  const log = new LockLog();
  log.apply("1.1", "acquire", {
    name: "x",
    xid: 1,
    mode: "exclusive",
    how: "wait",
    owner: "",
    keep: true,
    ageMs: 0,
    delayMs: 50,
  });
  acquire(log, "1.2", { how: "steal" });
  log.end("1.1", true);
  assert.equal(toldIn(log), ["1.2 granted"]);
  assert.is(log.deadline, undefined);
});

test("thousands of ifAvailable requests are declined in one step", () => {
  const log = new LockLog();
  const token = kept(log, "1.1");
  for (let n = 1; n <= 5000; n++) acquire(log, `2.${n}`, { how: "ifAvailable" });
  settle(log, "1.1", token, [{ xid: 2, token, mode: "exclusive", ageMs: 0 }]);
  assert.is(log.told.length, 5000);
});

test("a request's age includes the time that it has spent at the client", () => {
  const log = new LockLog();
  log.now = 1000;
  log.apply("1.1", "acquire", { name: "x", xid: 1, mode: "exclusive", how: "wait", owner: "", keep: false, ageMs: 0 });
  log.apply("1.2", "acquire", { name: "x", xid: 1, mode: "exclusive", how: "wait", owner: "", keep: false, ageMs: 70 });
  log.now = 1010;
  const { requests } = log.ask("list", { name: "", index: 0 }) as ListPage;
  assert.equal(
    requests.map(({ ageMs }) => ageMs),
    [10, 80],
  );
});

test.run();
