// The budget for bytes outside the heap.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { defineMachine } from "../../src/kernel/machine/definitions/define.ts";
import { measureValue } from "../../src/kernel/protocol/machine-memory.ts";
import { coreOptionsOf } from "../../src/kernel/replica/setup/core-options.ts";
import { Slice } from "../../src/kernel/rsm/scheduler.ts";
import { StateMeter } from "../../src/kernel/rsm/state/state-meter.ts";
import { SeededRandom } from "../../src/kernel/util/random.ts";
import { VersionedMap } from "../../src/kernel/util/versioned-map.ts";
import { EntryMap } from "../../src/services/kv/counted-map.ts";
import { kv } from "../../src/services/kv/machine.ts";
import { account, storeOf } from "../../src/services/kv/state.ts";
import { snapshotOf } from "../../src/services/kv/state-snapshot.ts";
import { packed } from "../../src/services/kv/values.ts";
import { read } from "../house/figures.ts";
import { drain, Host } from "../kernel/machine/support.ts";
import { Driver } from "./driver.ts";
import { sizingTables } from "./sizing.ts";

const MIB = 2 ** 20;

/** The quota that a node of `open` in 512 MiB reports, in MiB. */
function quotaOf({ value = "v".repeat(60_000), given = {}, peer = {} }) {
  const driver = new Driver();
  driver.call("kv.put", { key: "k", value });
  const state = { machine: driver.machine, applied: { seqno: 1 }, versions: [{ name: "~system", version: 7 }] };
  const meter = new StateMeter(state, coreOptionsOf(given, 1, 128 * MIB, 512 * MIB));
  meter.setPeerQuota("b", peer);
  while (meter.advance(0, undefined, () => new Slice(100)));
  const gauges = driver.machine.memory.policy.gauges(meter.usage({ acceptors: [{ id: "b" }] }), []);
  return gauges.find(({ name }) => name === "state_bytes").limit / MIB;
}

test("long values get the larger budget, and short ones do not", () => {
  for (const value of ["v".repeat(60_000), new Uint8Array(60_000)]) {
    const quota = quotaOf({ value });
    assert.ok(quota > 110 && quota <= 120, `${quota}`);
  }
  assert.is(quotaOf({ value: "v".repeat(1000) }), 32);
  assert.ok(
    1.5 * quotaOf({ value: "\u20ac".repeat(60_000) }) <= 120,
    "this text takes half as much again as it counts",
  );
});

test("an explicit quota on any node counts every byte alike", () => {
  assert.is(quotaOf({ given: { maxStateBytes: 20 * MIB } }), 20);
  assert.is(quotaOf({ peer: { maxStateBytes: 20 * MIB } }), 20);
});

test("the smallest budget among the nodes applies", () => {
  const quota = quotaOf({ peer: { maxStateBytes: 64 * MIB, maxOutsideBytes: 80 * MIB } });
  assert.ok(quota > 55 && quota <= 60, `${quota}`);
});

test("a store counts no more than the values of its snapshot, as in earlier releases, and hardly less", () => {
  const sum = (steps) => steps.reduce((total, { bytes }) => total + bytes, 0);
  for (let seed = 1; seed <= 10; seed++) {
    const [random, entries] = [new Driver("mixed", seed), new EntryMap()];
    for (let n = 0; n < 40; n++) {
      const length = random.size(0, 20_000);
      entries.set(
        random.text(100),
        packed(["a", "\u00e9", "\u20ac"][n % 4]?.repeat(length) ?? new Uint8Array(length), 1),
      );
    }
    const reference = sum([...snapshotOf(storeOf(entries))].flatMap((slice) => [...measureValue(slice)]));
    const measured = account.bytes(entries);
    assert.ok(measured <= reference && measured > 0.99 * reference, `seed ${seed}: ${measured}, not ${reference}`);
  }
});

test("the running count of a store equals that of its restored copy, through generated changes", () => {
  const random = new SeededRandom(1);
  const pick = (...items) => items[Math.floor(random.next() * items.length)];
  let host = new Host(kv);
  for (let step = 1; step <= 3000; step++) {
    const key = pick("k", "\u20ac").repeat(1 + random.next() * 10);
    const length = pick(0, 5, 1024, 1025, 3000);
    const value = pick("a".repeat(length), "\u20ac".repeat(length), new Uint8Array(length));
    const more = pick({}, { ttlMs: 40 }, { ephemeral: true }, { fence: BigInt(step) });
    const put = () => assert.is.not(host.run("kv", "put", { key, value, ...more }).type, "failed");
    host.now++;
    pick(
      put,
      put,
      put,
      () => host.run("kv", "delete", key),
      () => host.tick(),
      () => host.endSession("1.1"),
    )();
    if (step % 20 > 0) continue;
    const restored = new Host(kv).restore(drain(host.machine.snapshot()));
    assert.equal(host.machine.memory.counted(), restored.machine.memory.counted());
    host = step % 200 === 0 ? new Host(kv) : pick(host, Object.assign(restored, { now: host.now, seqno: host.seqno }));
  }
});

test("a machine that gives the snapshot of kv a map of its own is measured", () => {
  const { snapshot, restore } = kv;
  const init = () => new VersionedMap().set("k", packed("v".repeat(5000), 1));
  const { memory } = new Host(defineMachine({ name: "own", version: 1, init, commands: {}, snapshot, restore }))
    .machine;
  drain(memory.measure());
  assert.ok(memory.bytes() > 5000);
});

test("the manual has the tables that test/bench/capacity.ts prints", () => {
  for (const table of sizingTables()) assert.ok(read("docs/operations/monitoring.md").includes(table), table);
});

test.run();
