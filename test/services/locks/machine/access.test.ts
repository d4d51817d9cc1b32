import { test } from "uvu";
import * as assert from "uvu/assert";
import { accessOf, queryContext } from "../../../../src/kernel/machine/definitions/access.ts";
import { locks } from "../../../../src/services/locks/machine/machine.ts";

const options = { xid: 1, mode: "exclusive", owner: "", keep: false, ageMs: 0, how: "wait" };
const grant = { name: "a", xid: 1, token: 1n };

function needs(kind, name, input) {
  const access = accessOf(kind, { machine: "locks", name, input, version: 1 }, [locks]);
  const rights = access.needs.map((need) =>
    need === "admin" ? need : `${need.mode}:${need.name}${need.isPrefix ? "*" : ""}`,
  );
  return [...rights, ...(access.grows ? ["grows"] : [])].join(" ");
}

function step(session = "1.1") {
  return { now: 0, viewstamp: { seqno: 1 }, session, notify: () => {} };
}

test("each call declares the rights and the quota that it needs", () => {
  const permit = { ...options, name: "-semaphore/s", mode: "shared", permits: 2 };
  const uses = [{ xid: 2, token: 1n, mode: "exclusive", ageMs: 0 }];
  for (const [name, input, expected] of [
    ["acquire", { ...options, name: "a" }, "write:a grows"],
    ["acquire", { ...options, name: "a", how: "steal" }, "admin grows"],
    ["acquire", permit, "write:s grows"],
    ["acquireAll", { ...options, names: ["a", "b"] }, "write:a write:b grows"],
    ["release", grant, ""],
    ["cancel", { name: "a", xid: 1 }, ""],
    ["settle", { ...grant, uses }, ""],
    ["refill", grant, "write:a"],
    ["inquire", { name: "a", xid: 1 }, "write:a"],
    ["survey", [{ name: "a", xid: 1, session: "1.1" }], "read:a"],
    ["survey", [], ""],
    ["endGrants", { name: "a", tokens: [1n], isLast: false }, "admin"],
    ["hurrySteal", { name: "a", xid: 1 }, "admin"],
    ["once", { key: "-semaphore/k", id: "i", ttlMs: 1 }, "write:-semaphore/k grows"],
  ])
    assert.is(needs("command", name, input), expected, name);
  assert.is(needs("query", "list", { name: "", index: 0 }), "");
  assert.is(needs("query", "list", { name: "-semaphore/s", index: 0 }), "read:s");
});

test("a listing and its cursors show each readable name once, and no other", () => {
  const table = locks.init();
  const all = ["", "-semaphore/a/1", "-semaphore/b", "a", "a/1", "a/2", "a/2/x", "b", "c", "cc"];
  for (const [at, name] of all.entries()) locks.commands.acquire(table, { ...options, name, xid: at + 1 }, step());
  const listed = (...rights) => {
    const readable = rights.map((right) => ({ name: right.replace("*", ""), isPrefix: right.endsWith("*") }));
    const pages = [1, 100].map((limit) => {
      const names = [];
      for (let from = { name: "", index: 0 }; from !== undefined;) {
        const { requests, next } = locks.queries.list(table, { ...from, limit }, queryContext(0, readable));
        if (from.name !== "") assert.is(requests[0].name, from.name);
        names.push(...requests.map(({ name }) => name));
        from = next;
      }
      return names;
    });
    assert.equal(pages[0], pages[1]);
    return pages[0];
  };
  assert.equal(listed("*"), all);
  assert.equal(listed(), []);
  assert.equal(listed("-*"), []);
  assert.equal(listed("c", "a/2*", "a/*", "a/1"), ["-semaphore/a/1", "a/1", "a/2", "a/2/x", "c"]);
});

test("gauges count held locks, waiters and claims, also after a restore", () => {
  const table = locks.init();
  const values = (state) =>
    locks
      .gauges(state)
      .slice(0, 3)
      .map(({ value }) => value);
  for (const session of ["1.1", "1.2", "1.3"]) locks.commands.acquire(table, { ...options, name: "a" }, step(session));
  locks.commands.once(table, { key: "k", id: "i", ttlMs: 5 }, step());
  assert.equal(locks.gauges(table).slice(0, 3), [
    { name: "held", value: 1 },
    { name: "waiters", value: 2 },
    { name: "once_claims", value: 1, limit: 100_000 },
  ]);
  const restoration = locks.restore();
  for (const slice of locks.snapshot(table)) restoration.chunk(slice);
  assert.equal(values(restoration.finish()), [1, 2, 1]);
  for (const session of ["1.1", "1.2", "1.3"]) locks.sessionEnded(table, session, step());
  assert.equal(values(table), [0, 0, 1]);
});

test("wait and hold times are counted", () => {
  const table = locks.init();
  const { token } = locks.commands.acquire(table, { ...options, name: "a" }, step("1.1"));
  locks.commands.acquire(table, { ...options, name: "a" }, step("1.2"));
  locks.commands.release(table, { name: "a", xid: 1, token }, { ...step("1.1"), now: 30 });
  locks.sessionEnded(table, "1.2", { ...step(), now: 34 });
  const gauges = Object.fromEntries(locks.gauges(table).map(({ name, value }) => [name, value]));
  const of = (name) => ["le.1", "le.25", "le.100", "sum", "count"].map((part) => gauges[`${name}.${part}`]);
  assert.equal(of("wait_ms"), [1, 1, 2, 30, 2]);
  assert.equal(of("hold_ms"), [0, 1, 2, 34, 2]);
});

test.run();
