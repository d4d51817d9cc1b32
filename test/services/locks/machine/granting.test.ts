// The lock machine, command by command.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ListPage } from "../../../../src/services/locks/machine/messages.ts";
import { LockTable } from "../../../../src/services/locks/machine/state.ts";
import { drain, LockLog } from "../lock-log.ts";
import { acquire, block, list, release, throwsCode, tokenIn, tokenOf } from "./support.ts";

test("a free lock is granted at once, with a token derived from the log position", () => {
  const log = new LockLog();
  assert.equal(acquire(log, "1.1"), { status: "granted", token: block, keep: 0 });
  assert.equal(log.told, []);
  assert.equal(log.outstanding("1.1"), []);
});

test("a request for a held lock is queued, and the release notifies it", () => {
  const log = new LockLog();
  const token = tokenOf(acquire(log, "1.1"));
  assert.is(acquire(log, "1.2", { xid: 7 }).status, "queued");
  assert.is(release(log, "1.1", token), "held");
  const notice = { type: "granted", name: "x", xid: 7, token: 3n * block, keep: 0 };
  assert.equal(log.told, [{ session: "1.2", notice }]);
  assert.equal(log.outstanding("1.2"), [notice]);
  assert.equal(log.outstanding("1.1"), []);
});

test("a repeated request is idempotent", () => {
  const log = new LockLog();
  const token = tokenOf(acquire(log, "1.1"));
  acquire(log, "1.2");
  assert.equal(acquire(log, "1.1"), { status: "granted", token, keep: 0 });
  assert.is(acquire(log, "1.2").status, "queued");
  assert.equal(list(log), ["x 1.1 exclusive holds", "x 1.2 exclusive waits"]);
});

test("releasing another grant changes nothing", () => {
  const log = new LockLog();
  const token = tokenOf(acquire(log, "1.1"));
  assert.is(release(log, "1.2", token), "none");
  assert.is(release(log, "1.1", token, { xid: 2 }), "none");
  assert.is(release(log, "1.1", token + 1n), "none");
  assert.equal(list(log), ["x 1.1 exclusive holds"]);
  assert.is(release(log, "1.1", token), "held");
  assert.is(release(log, "1.1", token), "none");
  assert.equal(list(log), []);
});

test("shared requests are granted together, but never ahead of a waiting exclusive request", () => {
  const log = new LockLog();
  const first = tokenOf(acquire(log, "1.1", { mode: "shared" }));
  const second = tokenOf(acquire(log, "1.2", { mode: "shared" }));
  assert.ok(second > first);
  assert.is(acquire(log, "1.3").status, "queued");
  assert.is(acquire(log, "1.4", { mode: "shared" }).status, "queued");
  assert.equal(acquire(log, "1.5", { mode: "shared", how: "ifAvailable" }), { status: "unavailable" });
  release(log, "1.1", first);
  assert.equal(log.told, []);
  release(log, "1.2", second);
  assert.equal(
    log.told.map(({ session }) => session),
    ["1.3"],
  );
});

test("grants of one entry have different tokens, all below those of the next entry", () => {
  const log = new LockLog();
  const token = tokenOf(acquire(log, "1.1"));
  for (const session of ["1.2", "1.3", "1.4"]) acquire(log, session, { mode: "shared" });
  release(log, "1.1", token);
  const tokens = log.told.map(({ notice }) => tokenIn(notice));
  assert.is(tokens.length, 3);
  assert.is(new Set(tokens).size, 3);
  for (const one of tokens) assert.ok(one >= 5n * block && one < 6n * block);
});

test("ifAvailable takes a free lock, declines a held one, and leaves no trace", () => {
  const log = new LockLog();
  const token = tokenOf(acquire(log, "1.1", { how: "ifAvailable" }));
  assert.equal(acquire(log, "1.2", { how: "ifAvailable" }), { status: "unavailable" });
  assert.equal(list(log), ["x 1.1 exclusive holds"]);
  release(log, "1.1", token);
  assert.equal(log.told, []);
});

test("cancel leaves the queue, and the requests behind it advance", () => {
  const log = new LockLog();
  acquire(log, "1.1", { mode: "shared" });
  acquire(log, "1.2", { xid: 4 });
  acquire(log, "1.3", { mode: "shared" });
  assert.is(log.apply("1.2", "cancel", { name: "x", xid: 4 }), "waiting");
  assert.equal(
    log.told.map(({ session }) => session),
    ["1.3"],
  );
  assert.is(log.apply("1.2", "cancel", { name: "x", xid: 4 }), "none");
});

test("a cancel that races with the grant releases the lock", () => {
  const log = new LockLog();
  const token = tokenOf(acquire(log, "1.1"));
  acquire(log, "1.2");
  acquire(log, "1.3");
  release(log, "1.1", token);
  assert.is(log.apply("1.2", "cancel", { name: "x", xid: 1 }), "held");
  assert.equal(
    log.told.map(({ session }) => session),
    ["1.3"],
  );
});

test("a steal overtakes the queue, and the preempted holder is notified until it releases", () => {
  const log = new LockLog();
  const old = tokenOf(acquire(log, "1.1"));
  acquire(log, "1.2");
  const stolen = tokenOf(acquire(log, "1.3", { how: "steal" }));
  assert.ok(stolen > old);
  const notice = { type: "stolen", name: "x", xid: 1, token: old };
  assert.equal(log.told, [{ session: "1.1", notice }]);
  assert.equal(log.outstanding("1.1"), [notice]);
  assert.equal(list(log), ["x 1.3 exclusive holds", "x 1.2 exclusive waits"]);
  assert.is(release(log, "1.1", old), "stolen");
  assert.equal(log.outstanding("1.1"), []);
  assert.equal(list(log), ["x 1.3 exclusive holds", "x 1.2 exclusive waits"]);
});

test("only an exclusive request can steal", () => {
  throwsCode("InvalidInput", () => acquire(new LockLog(), "1.1", { how: "steal", mode: "shared" }));
});

test("the end of a session releases its locks and removes its waiting requests", () => {
  const log = new LockLog();
  acquire(log, "1.1", { name: "a" });
  acquire(log, "1.1", { name: "b", mode: "shared" });
  acquire(log, "1.2", { name: "c" });
  acquire(log, "1.1", { name: "c" });
  acquire(log, "1.3", { name: "c" });
  acquire(log, "1.3", { name: "a" });
  log.end("1.1");
  assert.equal(
    log.told.map(({ session, notice }) => `${session} ${notice.name}`),
    ["1.3 a"],
  );
  assert.equal(list(log), ["a 1.3 exclusive holds", "c 1.2 exclusive holds", "c 1.3 exclusive waits"]);
  assert.equal(log.outstanding("1.1"), []);
});

test("a replica restored from a snapshot ends a session in the same order as the others", () => {
  const log = new LockLog();
  for (const name of ["b", "c", "a"]) acquire(log, "1.1", { name });
  for (const name of ["a", "b", "c"]) acquire(log, "1.2", { name });
  const other = log.restored(log.snapshot());
  log.end("1.1");
  other.end("1.1");
  assert.is(log.told.length, 3);
  assert.equal(log.told, other.told);
});

test("clients are served round-robin, whatever each has requested", () => {
  const log = new LockLog();
  let token = tokenOf(acquire(log, "1.1", { xid: 1 }));
  for (let xid = 2; xid <= 4; xid++) acquire(log, "1.1", { xid });
  for (let xid = 1; xid <= 2; xid++) acquire(log, "1.2", { xid });
  acquire(log, "1.3", { xid: 1 });
  const order: string[] = [];
  for (let [session, xid] = ["1.1", 1]; ;) {
    release(log, session, token, { xid });
    const [next] = log.told;
    if (next === undefined) break;
    ({ session } = next);
    ({ xid } = next.notice);
    token = tokenIn(next.notice);
    order.push(`${session}#${xid}`);
  }
  assert.equal(order, ["1.2#1", "1.3#1", "1.1#2", "1.2#2", "1.1#3", "1.1#4"]);
});

test("holding a permit does not push back a client's next request", () => {
  const log = new LockLog();
  const wanted = { name: "-s", mode: "shared", permits: 2 } as const;
  acquire(log, "1.1", { ...wanted, xid: 1 });
  const token = tokenOf(acquire(log, "1.2", wanted));
  acquire(log, "1.1", { ...wanted, xid: 2 });
  acquire(log, "1.3", wanted);
  release(log, "1.2", token, { name: "-s" });
  assert.equal(
    log.told.map(({ session }) => session),
    ["1.1"],
  );
});

test("writers that cancel and retry do not starve a client's next reader", () => {
  const log = new LockLog();
  const reader = { mode: "shared" } as const;
  acquire(log, "1.1", { ...reader, xid: 1 });
  acquire(log, "1.2", { xid: 1 });
  acquire(log, "1.1", { ...reader, xid: 2 });
  for (let round = 1; round <= 3; round++) {
    const [one, other] = round % 2 === 1 ? ["1.3", "1.2"] : ["1.2", "1.3"];
    acquire(log, one!, { xid: 1 + round });
    log.apply(other!, "cancel", { name: "x", xid: round });
    if (log.told.some(({ session }) => session === "1.1")) return;
  }
  assert.unreachable("it waits");
});

test("a steal does not push back earlier requests", () => {
  const log = new LockLog();
  for (const session of ["1.1", "1.2", "1.3"]) acquire(log, session);
  acquire(log, "1.2", { xid: 2, how: "steal" });
  acquire(log, "1.4");
  const waiting = list(log).filter((line) => line.endsWith("waits"));
  assert.equal(
    waiting,
    ["1.2", "1.3", "1.4"].map((session) => `x ${session} exclusive waits`),
  );
});

test("no request overtakes a group", () => {
  const log = new LockLog();
  acquire(log, "1.1", { name: "a" });
  const wanted = { mode: "exclusive", how: "wait", owner: "", keep: false, ageMs: 0 };
  log.apply("1.1", "acquireAll", { names: ["a", "b"], xid: 2, ...wanted });
  acquire(log, "1.2", { name: "a" });
  assert.equal(list(log), [
    "a 1.1 exclusive holds",
    "a 1.1 exclusive waits",
    "a 1.2 exclusive waits",
    "b 1.1 exclusive waits",
  ]);
});

test("one session may have several requests in one queue", () => {
  const log = new LockLog();
  const token = tokenOf(acquire(log, "1.1", { xid: 1 }));
  acquire(log, "1.1", { xid: 2 });
  acquire(log, "1.1", { xid: 3 });
  release(log, "1.1", token, { xid: 1 });
  assert.equal(
    log.told.map(({ notice }) => notice.xid),
    [2],
  );
});

test("a session has a bounded number of requests", () => {
  const log = new LockLog();
  for (let xid = 1; xid <= 16_384; xid++) acquire(log, "1.1", { name: `n${xid}`, xid });
  throwsCode("TooManyRequests", () => acquire(log, "1.1", { name: "more", xid: 16_385 }));
  assert.equal(acquire(log, "1.2", { name: "more" }).status, "granted");
});

test("two groups of a session have distinct numbers", () => {
  const log = new LockLog();
  const wanted = { mode: "exclusive", how: "wait", owner: "", keep: false, ageMs: 0 };
  const [a, c] = ["a", "c"].map((name, index) => tokenOf(acquire(log, "1.1", { name, xid: 100 + index })));
  log.apply("1.2", "acquireAll", { names: ["a", "b"], xid: 1, ...wanted });
  throwsCode("NumberInUse", () => log.apply("1.2", "acquireAll", { names: ["c", "d"], xid: 1, ...wanted }));
  release(log, "1.1", c!, { name: "c", xid: 101 });
  release(log, "1.1", a!, { name: "a", xid: 100 });
  assert.equal(list(log), ["a 1.2 exclusive holds", "b 1.2 exclusive holds"]);
});

test("the number of waiting steal requests is limited", () => {
  const log = new LockLog();
  acquire(log, "1.1", { keep: true });
  for (let xid = 1; xid <= 64; xid++) acquire(log, "1.2", { xid, how: "steal" });
  throwsCode("TooManyRequests", () => acquire(log, "1.2", { xid: 65, how: "steal" }));
});

test("the largest group, with every lock cached by another client, takes a short step", () => {
  const log = new LockLog();
  const names = Array.from({ length: 64 }, (_, index) => `account ${index}`);
  const wanted = { names, xid: 1, mode: "exclusive", how: "wait", owner: "", keep: true, ageMs: 0 };
  const { blocks } = log.apply("1.1", "acquireAll", wanted) as { blocks: { token: bigint }[] };
  log.apply("1.2", "acquireAll", wanted);
  for (const [index, name] of names.entries()) assert.ok(log.apply("1.2", "inquire", { name, xid: 1 + index }));
  // What took minutes here once was that each lock was looked up for each, and for each of those again.
  for (const [index, name] of names.entries()) release(log, "1.1", blocks[index]!.token, { name, xid: 1 + index });
  assert.is(list(log).filter((line) => line.includes("1.2 exclusive holds")).length, 64);
});

test("a chain of overlapping groups behind cached locks is searched once for each change", () => {
  const looksOf = (count: number): number => {
    const log = new LockLog();
    const names = Array.from({ length: count + 1 }, (_, index) => `row ${index}`);
    const tokens = names.map((name, index) => tokenOf(acquire(log, "1.1", { name, xid: 1 + index, keep: true })));
    const common = { mode: "shared", how: "wait", owner: "", keep: true, ageMs: 0 };
    for (let index = 0; index < count; index++)
      log.apply("1.2", "acquireAll", { ...common, names: names.slice(index, index + 2), xid: 1 + 2 * index });
    for (let index = 0; index < count; index++) log.apply("1.2", "inquire", { name: names[index], xid: 1 + 2 * index });
    const { get } = LockTable.prototype;
    let looks = 0;
    LockTable.prototype.get = function (name) {
      looks++;
      return get.call(this, name);
    };
    for (const [index, name] of names.entries()) release(log, "1.1", tokens[index]!, { name, xid: 1 + index });
    LockTable.prototype.get = get;
    return looks;
  };
  // Each release may look at each lock.
  assert.ok(looksOf(80) < 5 * looksOf(40));
});

test("a listing shows age, owner and token, and no unused lock", () => {
  const log = new LockLog();
  log.now = 1000;
  const token = tokenOf(acquire(log, "1.1", { owner: "billing" }));
  log.now = 1250;
  const { requests } = log.ask("list", { name: "", index: 0 }) as ListPage;
  assert.equal(requests, [{ name: "x", mode: "exclusive", session: "1.1", owner: "billing", ageMs: 250, token }]);
  release(log, "1.1", token);
  assert.equal(log.snapshot().length, new LockLog().snapshot().length);
});

test("a list of many requests comes in pages that leave nothing out", () => {
  const log = new LockLog();
  for (let n = 0; n < 700; n++) acquire(log, "1.1", { name: `n${n}`, xid: n + 1 });
  for (let n = 0; n < 900; n++) acquire(log, `2.${n + 1}`, { name: "n5" });
  const seen: string[] = [];
  let from: ListPage["next"] = { name: "", index: 0 };
  let pages = 0;
  while (from !== undefined) {
    const page = log.ask("list", from) as ListPage;
    seen.push(...page.requests.map(({ name, session }) => `${name} ${session}`));
    from = page.next;
    pages++;
  }
  assert.ok(pages > 2);
  assert.is(seen.length, 1600);
  assert.is(new Set(seen).size, 1600);
});

test("a listing with a limit of one returns one request", () => {
  const log = new LockLog();
  for (const session of ["1.1", "1.2"]) for (const name of ["a", "b"]) acquire(log, session, { name });
  const { requests, next } = log.ask("list", { name: "b", index: 0, limit: 1 }) as ListPage;
  assert.equal(
    requests.map(({ name, session }) => `${name} ${session}`),
    ["b 1.1"],
  );
  assert.equal(next, { name: "b", index: 1 });
});

test("names are any JavaScript strings, unchanged by command, notice and snapshot", () => {
  const names = ["", "\ud800", "\udc00\ud800", "a\0b", "é\u0301", "\uffff", "__proto__", "😀"];
  let log = new LockLog();
  names.forEach((name, index) => {
    acquire(log, "1.1", { name, xid: index + 1 });
    acquire(log, "1.2", { name, xid: index + 1 });
  });
  log = log.restored(log.snapshot());
  log.end("1.1");
  assert.equal(log.told.map(({ notice }) => notice.name).sort(), [...names].sort());
});

test("a name that is too long is refused", () => {
  const log = new LockLog();
  assert.is(acquire(log, "1.1", { name: "\ud800".repeat(16_384) }).status, "granted");
  assert.is((log.ask("list", { name: "", index: 0 }) as ListPage).requests.length, 1);
  throwsCode("InvalidInput", () => acquire(log, "1.1", { name: "a".repeat(16_385) }));
});

test("a snapshot is point-in-time, comes in slices, and restores long wait queues", () => {
  const log = new LockLog();
  for (let n = 0; n < 2000; n++) acquire(log, `3.${n + 1}`, { name: "long" });
  for (let n = 0; n < 500; n++) acquire(log, "1.1", { name: `n${n}`, xid: n + 1, mode: "shared" });
  const before = log.snapshot();
  const slow = log.beginSnapshot();
  log.end("1.1");
  for (let n = 0; n < 1000; n++) log.end(`3.${n + 1}`);
  assert.ok(before.length > 2);
  assert.equal(drain(slow).map(String), before.map(String));
  const other = new LockLog().restored(before);
  other.end("3.1");
  assert.equal(
    other.told.map(({ session }) => session),
    ["3.2"],
  );
});

test.run();
