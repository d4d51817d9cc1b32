// A number in a user's JSON arrives as it was written, or is refused. Whatever JavaScript writes is accepted.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseJson, toJson } from "../../../src/kernel/client/http/json.ts";

function isRefused(text: string): boolean {
  try {
    parseJson(text);
    return false;
  } catch (error) {
    assert.is((error as { code?: string }).code, "InvalidInput");
    return true;
  }
}

test("an integer is accepted exactly if it reads back with its own digits", () => {
  for (let power = 50n; power < 69n; power++)
    for (let step = -300n; step <= 300n; step++) {
      const text = `${(step % 2n === 0n ? 1n : -1n) * (2n ** power + step)}`;
      assert.is(isRefused(`{"a":[1,${text}]}`), `${Number(text)}` !== text, text);
    }
  assert.is(parseJson(`1${"0".repeat(30)}`), 1e30);
  assert.ok(isRefused(`1${"0".repeat(29)}1`));
});

test("a number out of range is refused, and a fraction is rounded", () => {
  for (const text of ["1e400", "-1.5E+309", "1e-400", "9".repeat(400), `0.${"0".repeat(400)}1`])
    assert.ok(isRefused(text), text);
  for (const text of ["0e400", "-0", "1e308", "5e-324", "0.12345678901234567890123", "0.0000000000000000"])
    assert.is(parseJson(text), Number(text));
});

test("digits in a string or a name are text, whatever is escaped before them", () => {
  const id = "1234567890123456789";
  for (const before of ["", '"', "\\", '\\"', "\n"]) {
    const value = { [before + id]: before + id, end: before };
    assert.equal(parseJson(JSON.stringify(value)), value);
    assert.ok(isRefused(`[${JSON.stringify(before)},${id}]`));
  }
  assert.is(parseJson(`{"$bigint":"${id}"}`), BigInt(id));
});

test("__proto__ is a name like any other, and a property that is left out does not hide a tag", () => {
  const text = '{"__proto__":{"a":{"$bytes":"AP8="}}}';
  const value = parseJson(text) as object;
  assert.is(Object.getPrototypeOf(value), Object.prototype);
  assert.equal(Object.values(value), [{ a: new Uint8Array([0, 255]) }]);
  assert.is(JSON.stringify(toJson(value)), text);
  assert.equal(parseJson(JSON.stringify(toJson({ $bigint: "1", other: undefined }))), { $bigint: "1" });
});

test.run();
