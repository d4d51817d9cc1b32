import { test } from "uvu";
import * as assert from "uvu/assert";
import { locate } from "./patch.ts";

const text = `
class Counter {
  add(by: number) {
    this.total = sum(
      this.total, // the old total
      by,
    );
    return this.total;
  }
  read = () => {
    // return this.total;
    return this.total;
  };
}`;

function matched(find: string, within?: string): string {
  const { start, end } = locate(text, { file: "counter.ts", find, replace: "", ...(within && { within }) });
  return text.slice(start, end);
}

test("white space, comments and trailing commas do not matter", () => {
  assert.match(matched("sum(this.total, by)"), /^sum\(\n.*old total\n.*\n\s+\)$/);
});

test("a patch must match once, and `within` chooses the function", () => {
  assert.throws(() => matched("return this.total;"), /matches 2 times/);
  assert.is(matched("return this.total;", "add"), "return this.total;");
  assert.is(matched("return this.total;", "read"), "return this.total;");
  assert.throws(() => matched("return this.total;", "subtract"), /matches 0 times/);
});

test("a part of a name does not match", () => {
  assert.throws(() => matched("um(this.total, by)"), /matches 0 times/);
});

test.run();
