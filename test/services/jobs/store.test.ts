// The parts of the packed store, on generated uses, against arrays and maps.
import { deepStrictEqual } from "node:assert";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Journals } from "../../../src/services/jobs/machine/store/journals.ts";
import { MemoryRecords, recordMemory } from "../../../src/services/jobs/machine/store/records.ts";
import { SortedHandles } from "../../../src/services/jobs/machine/store/sorted-handles.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";

/** Two segments of garbage, the unused part of the newest, and a spare one. */
const FIXED_BYTES = 2 * 2 ** 20;

test("sorted handles agree with a sorted array while they grow and shrink in any order", () => {
  const random = new Random(1);
  const numbers = Array.from({ length: 4000 }, (_, index) => 2 * index);
  const orders = [numbers, numbers.toReversed(), random.shuffle(numbers)];
  const sorted = new SortedHandles<number>((key, handle) => key - handle);
  const model = new Set(numbers.slice(0, 2500));
  sorted.append([...model]);
  const compare = () => {
    const all = [...Int32Array.from(model).sort()];
    const from = random.pick([-1, 8000, random.integer(0, 8000), random.integer(0, 8000)]);
    const later = all.filter((one) => one >= from);
    deepStrictEqual([...sorted.toArray()], all);
    deepStrictEqual([...sorted.ascending(from)], later);
    deepStrictEqual([...sorted.descending(from)], all.filter((one) => one <= from).reverse());
    assert.is(sorted.first(from), later[0]);
  };
  for (let pass = 0; pass < 24; pass++) {
    const share = random.pick([0.6, 1]);
    for (const number of random.pick(orders)) {
      if (model.has(number) === (pass % 2 === 0) || !random.chance(share)) continue;
      if (model.delete(number)) sorted.delete(number, number);
      else {
        model.add(number);
        sorted.set(number, number);
      }
      const near = number + random.integer(-4, 4);
      assert.is(sorted.find(near), model.has(near) ? near : undefined);
      if (random.chance(0.001)) compare();
    }
    compare();
  }
});

for (const maxLength of [600, 20_000]) {
  test(`records of up to ${maxLength} bytes survive compaction, and scattered survivors pin no memory`, () => {
    const random = new Random(maxLength);
    const records = new MemoryRecords();
    const source = Uint8Array.from({ length: 2 * maxLength }, () => random.bits());
    const model = new Map<number, Uint8Array>();
    const put = (replaced?: number) => {
      const old = random.chance(0.5) ? model.get(replaced) : undefined;
      const other = source
        .subarray(random.integer(0, maxLength))
        .subarray(0, old?.length ?? random.integer(0, maxLength));
      const bytes = old !== undefined && random.chance(0.5) ? old.slice().fill(random.bits(), -1) : other;
      model.set(records.put(bytes, replaced), bytes);
    };
    const churn = (freed: number) => {
      for (const handle of random.shuffle([...model.keys()])) {
        if (random.chance(freed) && model.delete(handle)) records.free(handle);
        else if (random.chance(0.3)) put(handle);
      }
    };
    const check = (frozen, expected) => {
      for (const [handle, bytes] of expected) assert.ok(frozen.read(handle).every((byte, at) => byte === bytes[at]));
      for (const [handle, bytes] of expected) assert.is(frozen.read(handle).length, bytes.length);
      frozen.release();
    };
    for (const lastFreed of [1, 0.9]) {
      while (model.size * maxLength < 12e6) put();
      const [frozen, then] = [records.freeze(), new Map(model)];
      churn(0.3);
      check(frozen, then);
      for (const freed of [0.1, lastFreed]) {
        churn(freed);
        const counted = [...model.values()].reduce((sum, { length }) => sum + recordMemory(length), 0);
        assert.ok(records.allocatedBytes <= counted + FIXED_BYTES, `${records.allocatedBytes} bytes for ${counted}`);
      }
      check(records.freeze(), model);
    }
  });
}

test("journals agree with lists while they grow and are cut", () => {
  const random = new Random(1);
  const journals = new Journals(new MemoryRecords());
  const all = Array.from({ length: 5 }, () => ({ ref: undefined, list: [] }));
  for (let step = 0; step < 3000; step++) {
    const one = random.pick(all);
    const record = { name: random.pick(["", "a", "ab", "\u20ac"]), bytes: new Uint8Array(step % 9).fill(step) };
    if (one.ref !== undefined && random.chance(0.05)) {
      one.list.length = random.integer(0, one.list.length);
      one.ref = journals.truncate(one.ref, one.list.length);
    }
    one.list.push(record);
    one.ref = journals.append(one.ref, record.bytes, record.name);
    const index = random.integer(0, one.list.length - 1);
    assert.equal([...journals.read(one.ref, index)], [...one.list[index].bytes]);
    assert.is(
      journals.find(one.ref, "a") ?? -1,
      one.list.findLastIndex(({ name }) => name === "a"),
    );
  }
  for (const { ref } of all) assert.equal(journals.truncate(ref, 0), { id: ref.id, length: 0, bytes: 0, memory: 0 });
  assert.is(journals.handles().length, 0);
});

test.run();
