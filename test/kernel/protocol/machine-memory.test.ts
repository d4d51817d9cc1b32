// The memory of an input, estimated from its encoding.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { decodeValue, encodeValue } from "../../../src/kernel/protocol/codec/values.ts";
import { measureEncoded, measureValue } from "../../../src/kernel/protocol/machine-memory.ts";
import { fc } from "../../harness/properties.ts";
import { carriedValue, corrupted, onlyBadMessage } from "./arbitraries.ts";

const measured = (bytes: Uint8Array) => [...measureValue(decodeValue(bytes))].reduce((sum, one) => sum + one.bytes, 0);

test("with ASCII text, an encoding measures exactly as its decoded value does", () => {
  const numbers = [1, -1, 300, -300, 1.5, 7n, -(2n ** 70n)];
  const containers = [new Map([["k", new Set([null])]]), new Date(5), new Uint8Array(9), new Array(20).fill({})];
  const wide = Object.fromEntries(Array.from({ length: 20 }, (_, at) => [`k${at}`, true]));
  const bytes = encodeValue({ numbers, containers, wide, short: "a", long: "b".repeat(200), none: undefined });
  assert.is(measureEncoded(bytes), measured(bytes));
});

test("an encoding never measures less than its decoded value", async () => {
  await fc.assert(
    fc.property(
      carriedValue.map((value) => encodeValue(value)),
      (bytes) => measureEncoded(bytes) >= measured(bytes),
    ),
  );
});

test("corrupt bytes are measured or refused as a bad message", async () => {
  await fc.assert(
    fc.property(corrupted(carriedValue.map((value) => encodeValue(value))), (bytes) =>
      onlyBadMessage(() => measureEncoded(bytes)),
    ),
  );
});

test.run();
