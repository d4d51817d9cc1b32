// The law: a state that is restored from the snapshot's bytes equals the one restored from its decoded values, in its
// entries and in the quota that they take.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { encodeValue } from "../../../src/kernel/protocol/codec/values.ts";
import { EntryMap } from "../../../src/services/kv/counted-map.ts";
import { account, storeOf } from "../../../src/services/kv/state.ts";
import { StoreRestoration, snapshotOf } from "../../../src/services/kv/state-snapshot.ts";
import { type KvState, packed } from "../../../src/services/kv/values.ts";
import { fc } from "../../harness/properties.ts";

const text = fc
  .tuple(fc.constantFrom("a", "é", "€", "\ud800"), fc.constantFrom(0, 1, 31, 32, 600, 1024, 1025), fc.boolean())
  .map(([unit, length, isMixed]) => (isMixed ? unit.padStart(length, "a") : unit.repeat(length)));
const value = fc.oneof(text, fc.uint8Array(), fc.constant(new Uint8Array(2000)));
const factsOf = (state: KvState) => [[...snapshotOf(storeOf(state))], account.bytes(state), account.count?.(state)];

test("generated states are restored alike from bytes and from values", async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.string(), value), { maxLength: 150, size: "max" }), (entries) => {
      const state = new EntryMap();
      for (const [at, [key, value]] of entries.entries()) state.set(key, packed(value, 1 + at * at));
      const [fromBytes, fromValues] = [new StoreRestoration(), new StoreRestoration()];
      for (const slice of snapshotOf(storeOf(state))) {
        fromBytes.encodedChunk(encodeValue(slice));
        fromValues.chunk(slice);
      }
      for (const restored of [fromBytes.finish(), fromValues.finish()]) {
        assert.equal(factsOf(restored), factsOf(state));
        for (const [key] of entries) restored.delete(key);
        assert.is(account.bytes(restored), 0);
      }
    }),
    { numRuns: 40 },
  );
});

test("a malformed slice is refused", () => {
  const whole = encodeValue(["key", "value", 1]);
  const slices = [["key", "value"], [1, "value", 1], ["key", 1, 1], ["key", "value", "1"], "text"];
  for (const bytes of [...slices.map((slice) => encodeValue(slice)), whole.slice(0, -3), Uint8Array.of(...whole, 0)])
    assert.throws(() => new StoreRestoration().encodedChunk(bytes), /bad bytes/);
});

test.run();
