// An input that skips its schema must be treated as the schema treats it, or replicas of different releases would
// diverge.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseInFull, parseInput } from "../../../src/kernel/machine/checks/input.ts";
import { decodeValue, encodeValue } from "../../../src/kernel/protocol/codec/values.ts";
import { kv, MAX_KEY_LENGTH, MAX_VALUE_BYTES } from "../../../src/services/kv/machine.ts";

const others = [undefined, null, 1, true, 1n, [], ["k"], {}, new Map(), new Date(0)];
const keys = ["", "k", "k".repeat(MAX_KEY_LENGTH), "k".repeat(MAX_KEY_LENGTH + 1), new Uint8Array(1), ...others];
const values = [0, MAX_VALUE_BYTES / 2, MAX_VALUE_BYTES / 2 + 1]
  .map((length): unknown => "v".repeat(length))
  .concat(
    [0, MAX_VALUE_BYTES, MAX_VALUE_BYTES + 1].map((length) => new Uint8Array(length)),
    others,
  );
const extras = [{}, { ttlMs: 0 }, { ttlMs: 1 }, { ttlMs: undefined }, { other: 1 }, JSON.parse('{"__proto__": 1}')];

function assertSame(schema: Parameters<typeof parseInput>[0], input: unknown): void {
  const [quick, full] = [parseInput(schema, input), parseInFull(schema, input)];
  assert.is("value" in quick, "value" in full);
  if (!("value" in quick && "value" in full)) return assert.equal(quick, full);
  assert.equal(Object.keys(Object(quick.value)).sort(), Object.keys(Object(full.value)).sort());
  for (const field of ["key", "value"]) assert.is(Object(quick.value)[field], Object(full.value)[field]);
}

test("a key is accepted or refused as without the shortcut", () => {
  for (const key of keys) assertSame(kv.queries.get.schema, key);
});

test("a put is accepted or refused as without the shortcut", () => {
  const inputs = keys.flatMap((key) => values.flatMap((value) => extras.map((extra) => ({ value, ...extra, key }))));
  for (const input of [...inputs, ...others, { key: "k" }, { value: "v" }])
    assertSame(kv.commands.put.schema, decodeValue(encodeValue(input)));
});

test.run();
