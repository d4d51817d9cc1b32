// What version 2 of kv adds: expiry, ephemeral keys, fencing, transactions, counters and bulk calls.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { fc } from "../../harness/properties.ts";
import { sample } from "../../harness/seeds.ts";
import { drain, sameBytes } from "../../kernel/machine/support.ts";
import { Kv } from "./support.ts";

const fill = (store: Kv, prefix: string, count: number, more: object = {}, session?: string) => {
  for (let index = 0; index < count; index++) store.put(`${prefix}${index}`, "", more, session);
};

test("a key is there until its TTL ends, and no call sees it afterwards, even before a tick", () => {
  const store = new Kv();
  const version = store.put("a", "7", { ttlMs: 100 });
  store.now += 99;
  store.tick();
  assert.equal(store.call("getWithTtl", "a"), { value: "7", version, expiresInMs: 1 });
  store.now += 1;
  const calls: [string, unknown, unknown][] = [
    ["get", "a", undefined],
    ["getWithTtl", "a", undefined],
    ["getMany", ["a"], [undefined]],
    ["list", {}, { entries: [] }],
    ["delete", "a", false],
    ["deletePrefix", "a", { deleted: 0, more: false }],
    ["compareAndSet", { key: "a", version, value: "x" }, { done: false, version: 0 }],
    ["transact", { checks: [{ key: "a", version }] }, { done: false, version: 0 }],
    ["increment", { key: "a" }, { value: 1, version: 3 }],
  ];
  for (const [name, input, expected] of calls) assert.equal(store.restored().call(name, input), expected, name);
  store.tick();
  assert.is(store.stored, 0);
  assert.is(store.machine.nextDeadline(), undefined);
});

test("a write replaces the TTL and the owner", () => {
  const store = new Kv();
  store.put("renewed", "x", { ttlMs: 10 });
  store.put("renewed", "x", { ttlMs: 50 });
  store.put("plain", "x", { ttlMs: 10, ephemeral: true });
  store.put("plain", "x");
  store.put("taken", "x", { ephemeral: true });
  store.put("taken", "x", { ephemeral: true }, "1.2");
  assert.is(store.machine.nextDeadline(), store.now + 50);
  store.now += 49;
  store.endSession("1.1");
  assert.is(store.entries().length, 3);
  store.now += 1;
  store.endSession("1.2");
  assert.equal(
    store.entries().map(({ key }) => key),
    ["plain"],
  );
});

test("a tick deletes at most 1000 keys, and a page skips a bounded number of the rest", () => {
  const store = new Kv();
  fill(store, "a", 11_500, { ttlMs: 5 });
  store.put("b", "stays");
  store.now += 5;
  store.tick();
  assert.is(store.stored, 10_501);
  assert.ok(store.machine.nextDeadline()! <= store.now);
  assert.type(store.call<{ next?: string }>("list", {}).next, "string");
  assert.is(store.entries().length, 1);
});

test("expired keys do not pile up when ticks fall behind the writes", () => {
  const store = new Kv();
  for (let index = 0; index < 5000; index++, store.now++) store.put(`${index}`, "", { ttlMs: 1 });
  assert.is(store.stored, 1002);
});

test("all keys of a session vanish with it at once, and are deleted in bounded steps", () => {
  const store = new Kv();
  fill(store, "mine/", 2500, { ephemeral: true });
  store.put("other", "x", { ephemeral: true }, "1.10");
  store.endSession("1.1");
  for (const replica of [store.restored(), store]) {
    assert.is(replica.stored, 1501);
    assert.is(replica.entries().length, 1);
    replica.tick();
    replica.tick();
    assert.is(replica.stored, 1);
    assert.is(replica.machine.nextDeadline(), undefined);
  }
});

test("a key remembers its highest token through plain writes, deletes, expiry and snapshots", () => {
  const endings: ((store: Kv) => unknown)[] = [
    () => {},
    (store) => store.put("a", "plain"),
    (store) => store.call("delete", "a"),
    (store) => store.call("deletePrefix", ""),
    (store) => [store.call("delete", "a"), store.call("increment", { key: "a" })],
    (store) => store.endSession("1.1"),
    (store) => [(store.now += 10), store.tick()],
    (store) => [(store.now += 10), store.put("a", "plain")],
  ];
  for (const ending of endings) {
    const before = new Kv();
    before.put("a", "x", { fence: 5n, ttlMs: 10, ephemeral: true });
    ending(before);
    const store = before.restored();
    const data = { key: "a", token: 4n, greatest: 5n };
    assert.equal(store.run("kv", "put", { key: "a", value: "y", fence: 4n }), {
      type: "refused",
      code: "Fenced",
      data,
    });
    sameBytes(store.snapshotBytes, before.snapshotBytes);
    store.put("a", "y", { fence: 5n }, "1.2");
  }
});

test("forgetFences drops the tokens of deleted keys only", () => {
  const store = new Kv();
  store.put("job/1", "x", { fence: 5n });
  store.call("transact", { writes: ["job/2", "other"].map((key) => ({ key, delete: true, fence: 5n })) });
  assert.equal(store.call("forgetFences", "job/"), { deleted: 1, more: false });
  assert.equal(
    ["job/1", "job/2", "other"].map((key) => store.run("kv", "put", { key, value: "", fence: 1n }).type),
    ["refused", "ok", "refused"],
  );
});

test("a transaction makes all its writes under one version, or none", () => {
  const store = new Kv();
  const version = store.put("a", "x");
  store.put("fenced", "x", { fence: 9n });
  const writes = [
    { key: "b", value: "y", ttlMs: 5, fence: 3n },
    { key: "a", delete: true },
    { key: "c", value: "z" },
  ];
  const checks = (other: number) => [
    { key: "a", version },
    { key: "b", version: other },
  ];
  const before = store.snapshotBytes;
  assert.equal(store.call("transact", { checks: checks(1), writes }), { done: false, version: 0 });
  const stale = [...writes, { key: "fenced", delete: true, fence: 8n }];
  assert.is(store.run("kv", "transact", { writes: stale }).type, "refused");
  sameBytes(store.snapshotBytes, before);
  assert.equal(store.call("transact", { checks: checks(0), writes }), { done: true, version: 5 });
  assert.equal(store.call("getMany", ["c", "a", "b"]), [
    { value: "z", version: 5 },
    undefined,
    { value: "y", version: 5 },
  ]);
});

test("a counter keeps the expiry of its first increment, and then starts again", () => {
  const store = new Kv();
  assert.equal(store.call("increment", { key: "n", ttlMs: 100 }), { value: 1, version: 1, expiresInMs: 100 });
  store.now += 60;
  assert.equal(store.call("increment", { key: "n", by: -4, ttlMs: 100 }), { value: -3, version: 2, expiresInMs: 40 });
  assert.is(store.get("n")?.value, "-3");
  store.now += 40;
  assert.equal(store.call("increment", { key: "n", by: 2, ttlMs: 100 }), { value: 2, version: 3, expiresInMs: 100 });
});

test("increment refuses a value that is no integer, and an overflow", () => {
  const store = new Kv();
  for (const value of ["", " 1", "1\n", "1.5", "1e3", "0x1", `${2 ** 53}`, Uint8Array.of(49), `${2 ** 53 - 1}`]) {
    const version = store.put("n", value);
    const code = value === `${2 ** 53 - 1}` ? "CounterOverflow" : "NotACounter";
    assert.equal(store.run("kv", "increment", { key: "n" }), { type: "refused", code, data: { key: "n" } });
    assert.equal(store.get("n"), { value, version });
  }
});

test("deletePrefix deletes 1000 keys at a time", () => {
  const store = new Kv();
  fill(store, "a/", 2000);
  for (const key of ["a", "a0"]) store.put(key, "");
  assert.equal(store.call("deletePrefix", "a/"), { deleted: 1000, more: true });
  assert.equal(store.call("deletePrefix", "a/"), { deleted: 1000, more: false });
  assert.is(store.stored, 2);
});

test("getMany answers up to its limit in bytes, and refuses beyond it", () => {
  const store = new Kv();
  store.seqno = 2 ** 52;
  store.put("fits", "x".repeat(225));
  store.put("large", "x".repeat(230));
  assert.is(store.call<unknown[]>("getMany", Array(1000).fill("fits")).length, 1000);
  const reply = store.query("kv", "getMany", Array(1000).fill("large"));
  assert.is(reply.type === "refused" && reply.code, "ReplyTooLarge");
});

test("bad input is refused and changes nothing", () => {
  const store = new Kv();
  const put = { key: "a", value: "x" };
  const bad: [string, unknown][] = [
    ...[0, -1, 0.5, Number.NaN, Infinity, 2 ** 53, "5", null].map((ttlMs): [string, unknown] => [
      "put",
      { ...put, ttlMs },
    ]),
    ...[0n, 2n ** 63n, 5, "5"].map((fence): [string, unknown] => ["put", { ...put, fence }]),
    ["put", { ...put, ephemeral: "yes" }],
    ["transact", { writes: [put, { key: "a", delete: true }] }],
    ["transact", { writes: [put, { key: "b" }] }],
    ["transact", { writes: [put, null] }],
    ["transact", { writes: [{ ...put, delete: true }] }],
    ["transact", { writes: Array.from({ length: 1001 }, (_, index) => ({ key: `${index}`, value: "" })) }],
    ["transact", { check: [{ key: "a", version: 1 }], writes: [put] }],
    ["increment", { key: "a", by: 0.5 }],
    ["deletePrefix", undefined],
  ];
  for (const [name, input] of bad) {
    const reply = store.run("kv", name, input);
    assert.is(reply.type === "failed" && reply.code, "InvalidInput", name);
  }
  sameBytes(store.snapshotBytes, new Kv().snapshotBytes);
});

test("a transaction needs to read what it checks and to write what it writes, and only deletes pass the quota", () => {
  const access = (name: string, input: unknown) => new Kv().machine.access("command", encodeCall("kv", name, input, 2));
  const need = (mode: string, name: string, isPrefix = false) => ({ machine: "kv", mode, name, isPrefix });
  const deletes = [{ key: "b", delete: true }];
  assert.equal(access("transact", { checks: [{ key: "a", version: 0 }], writes: deletes }), {
    needs: [need("read", "a"), need("write", "b")],
    grows: false,
  });
  assert.ok(access("transact", { writes: [...deletes, { key: "c", value: "" }] }).grows);
  assert.ok(access("transact", { writes: [{ ...deletes[0], fence: 1n }] }).grows);
  assert.equal(access("deletePrefix", "a/"), { needs: [need("write", "a/", true)], grows: false });
});

test("a snapshot shows the moment at which it began, in every table", () => {
  const store = new Kv();
  fill(store, "a", 3000, { ttlMs: 5, fence: 1n, ephemeral: true });
  const expected = store.snapshotBytes;
  const underWay = store.machine.snapshot();
  store.endSession("1.1");
  sameBytes(Buffer.concat(drain(underWay)), expected);
});

test("the upgrade keeps every entry, and a tick then gives the state a version", () => {
  const store = new Kv();
  store.machine.begin([{ name: "kv", version: 1 }]);
  fill(store, "a", 50);
  const entries = store.entries();
  assert.ok(store.machine.upgrade([{ name: "kv", version: 2 }]));
  assert.equal(store.entries(), entries);
  assert.is(store.machine.nextDeadline(), 0);
  store.tick();
  assert.equal(store.call("scan", { prefix: "" }), { version: 51, entries });
  assert.is(store.machine.nextDeadline(), undefined);
  assert.equal(store.faults, []);
});

test("a position from before the upgrade gets no changes, because those of version 1 are unknown", () => {
  for (const first of [(store) => store.tick(), (store) => store.put("b", ""), (store) => store.call("delete", "a")]) {
    const upgraded = new Kv();
    upgraded.machine.begin([{ name: "kv", version: 1 }]);
    const version = upgraded.put("a", "of version 1");
    upgraded.machine.upgrade([{ name: "kv", version: 2 }]);
    for (const store of [upgraded.restored(), upgraded]) {
      first(store);
      assert.is(store.changes(0), undefined);
      assert.ok(store.changes(version));
    }
  }
});

test("a call is sent in the lowest version that has it", () => {
  const sent = kv.client!.lowestVersion!;
  const put = { key: "a", value: "x" };
  assert.equal(sent("put", { ...put, ttlMs: undefined, ephemeral: false }), {
    version: 1,
    input: put,
  });
  for (const more of [{ ttlMs: 1 }, { ephemeral: true }, { fence: 1n }])
    assert.is(sent("put", { ...put, ...more }).version, 2);
  const inVersion1 = Object.keys({ ...kv.commands, ...kv.queries }).filter((name) => sent(name, put).version === 1);
  assert.equal(inVersion1, ["put", "delete", "compareAndSet", "get", "list"]);
});

test("the machine agrees with a model, and with a replica that restarts from a snapshot before every step", async () => {
  const step = fc.record({
    name: fc.constantFrom("put", "put", "delete", "wait", "tick", "end"),
    key: fc.constantFrom("a", "b", "c"),
    ttlMs: fc.constantFrom(undefined, 1, 2, 3),
    ephemeral: fc.boolean(),
    fence: fc.constantFrom(undefined, 1n, 2n, 3n),
    client: fc.constantFrom(0, 1),
  });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: "max" }), (steps) => {
      const store = new Kv();
      const model = new Map<string, { version: number; until: number; session: string | undefined }>();
      const tokens = new Map<string, bigint>();
      const sessions = ["1.1", "1.2"];
      for (const { name, key, client, ...more } of steps) {
        const session = sessions[client]!;
        const restored = store.restored();
        for (const replica of [store, restored]) {
          if (name === "put") replica.run("kv", "put", { key, value: "", ...more }, session);
          else if (name === "delete") assert.is(replica.call("delete", key), model.has(key));
          else if (name === "wait") replica.now++;
          else if (name === "tick") replica.tick();
          else replica.endSession(session);
        }
        if (name === "put" && (more.fence ?? 9n) >= (tokens.get(key) ?? 0n)) {
          const until = store.now + (more.ttlMs ?? Infinity);
          model.set(key, { version: store.seqno, until, session: more.ephemeral ? session : undefined });
          if (more.fence !== undefined) tokens.set(key, more.fence);
        }
        if (name === "delete") model.delete(key);
        if (name === "end") sessions[client] = `2.${store.seqno}`;
        for (const [key, one] of model)
          if (one.until <= store.now || (name === "end" && one.session === session)) model.delete(key);
        assert.equal(
          store.entries().map(({ key, version }) => `${key}${version}`),
          [...model].map(([key, { version }]) => `${key}${version}`).sort(),
        );
        if (name === "tick") assert.is(store.stored, model.size);
        assert.is(store.machine.nextDeadline(), restored.machine.nextDeadline());
        sameBytes(store.snapshotBytes, restored.snapshotBytes);
      }
      assert.equal(store.faults, []);
    }),
    { numRuns: sample(35, 100) },
  );
});

test.run();
