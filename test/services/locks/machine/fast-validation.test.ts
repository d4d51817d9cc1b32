// An input that skips its schema must be one that the schema accepts, or replicas of two releases would disagree.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseInFull } from "../../../../src/kernel/machine/checks/input.ts";
import { isGrantId, isPlainAcquisition } from "../../../../src/services/locks/machine/fast-validation.ts";
import { acquisitionSchema, grantIdSchema } from "../../../../src/services/locks/machine/input-schemas.ts";

const VALUES: readonly unknown[] = [
  ...[undefined, null, true, false, [], {}, new Map(), new Uint8Array(3), -1n, 0n, 2n ** 70n],
  ...[-1, -0, 0, 0.5, 1, 2 ** 53 - 1, 2 ** 53, Number.NaN, Number.POSITIVE_INFINITY],
  ...["", "1", "exclusive", "shared", "wait", "ifAvailable", "steal"],
  ...[256, 257, 16_384, 16_385].map((length) => "x".repeat(length)),
];

/** The input with one field changed, added, removed or renamed. */
function* variantsOf(input: object): Generator<unknown> {
  yield* VALUES;
  const others = ["permits", "delayMs", "other", "__proto__"];
  for (const field of [...Object.keys(input), ...others]) {
    const rest = Object.fromEntries(Object.entries(input).filter(([key]) => key !== field));
    yield rest;
    for (const value of VALUES) for (const key of [field, ...others]) yield { ...rest, [key]: value };
  }
}

const acquisition = { name: "x", xid: 1, mode: "shared", owner: "", how: "wait", ageMs: 0.25, keep: false };

for (const [command, isPlain, schema, usual] of [
  ["acquire", isPlainAcquisition, acquisitionSchema, acquisition],
  ["release", isGrantId, grantIdSchema, { name: "x", xid: 1, token: 5n }],
] as const) {
  test(`the shortcut of ${command} accepts the usual input, and nothing that the schema refuses or changes`, () => {
    assert.ok(isPlain(usual));
    for (const input of variantsOf(usual))
      if (isPlain(input)) assert.equal(parseInFull(schema, input), { value: input });
  });
}

test.run();
