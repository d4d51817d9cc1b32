// The law: among keys of one shape, a scan with a mistyped bound throws, or gives the rows of the bound that was meant.
// An end or a cursor may be longer than the stored keys, as in a table of folders that has no files at the moment.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query, Table } from "../../../mod.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { SEED, sample } from "../../harness/seeds.ts";
import { hostAt } from "./support.ts";

const tableOf = (...keys) => new Table(keys.map((key) => [key, 0]));
const keysOf = (scan) => Array.from(scan, ([key]) => key);
const refuses = (scan, text: RegExp) =>
  assert.throws(
    () => [...scan()],
    (error) => error instanceof TypeError && text.test(error.message),
    `${scan}`,
  );

const posts = tableOf(["a", 1, 1], ["a", 5, 2], ["a", 6, 3], ["b", 1, 4]);
const orders = new Table([1, 2, 3].map((id) => [id, { buyer: "ada", cents: BigInt(100 * id) }]));
const byBuyer = ({ buyer, cents }) => [buyer, cents];

test("a mistyped bound is refused with both shapes", () => {
  refuses(() => posts.prefix(["a"], { after: ["a", "5", 2] }), /fit \[string, number, number\], but is \[string, str/);
  refuses(() => posts.prefix(["a"], { through: ["a", 5] }), /^the option through must fit/);
  refuses(() => posts.prefix(["a"], { after: ["a", "5", 2, 0] }), /^the option after must fit/);
  refuses(() => posts.prefix(["a", "5"]), /^the parts of prefix/);
  refuses(() => posts.between(["a", 1n], ["b", 9]), /^the lower end/);
  refuses(() => posts.between(["a", 1], ["b", "9"]), /^the upper end of between must fit/);
  refuses(() => posts.between(["a", 1], ["a", 5]), /prefix.*through/);
  for (const method of ["entries", "reversed", "keys", "values"]) refuses(() => posts[method](["a", "5"]), /start/);
  refuses(() => orders.by(byBuyer, [], { after: ["ada", 200n, "2"] }), /fit \[string, bigint, number\]/);
  refuses(() => orders.by(byBuyer, [], { through: ["ada", 200n] }), /^the option through of by/);
  refuses(() => orders.by(byBuyer, [], { after: ["ada", 200n, [2]] }), /is \[string, bigint, \[number\]\]/);
  refuses(() => orders.by(byBuyer, [], { from: ["ada", 200] }), /^the option from of by/);
  refuses(() => orders.by(byBuyer, ["ada", 200]), /^the parts of by/);
});

test("an empty table, an infinite number and a short lower end are accepted", () => {
  assert.equal(keysOf(tableOf().between([1], ["a"], { after: [1n], through: [] })), []);
  assert.is(keysOf(posts.between(["a", 5], ["a", Infinity])).length, 2);
  assert.is(keysOf(posts.prefix(["a"], { after: ["a", -Infinity], through: ["a", 5, Infinity] })).length, 2);
  assert.equal(keysOf(orders.by(byBuyer, [], { through: ["ada", 200n, Infinity] })), [1, 2]);
  assert.equal(keysOf(orders.by(byBuyer, [], { reverse: true, from: ["ada", Infinity] })), [3, 2, 1]);
});

test("a table that mixes shapes on purpose keeps working, also while it lacks one of them", () => {
  const tags = (table) => keysOf(table.between(["tag", "a"], ["tag", "z"]));
  assert.equal(tags(tableOf(["post", 1], ["tag", "red"], ["user", 1])), [["tag", "red"]]);
  assert.equal(tags(tableOf(["post", 1], ["user", 1])), []);
  const paths = tableOf(["a"], ["b"], ["b", "c"], ["d"]);
  assert.equal(keysOf(paths.prefix(["a", "x"])), []);
  assert.equal(keysOf(paths.prefix([], { after: ["b", "c"] })), [["d"]]);
  assert.equal(keysOf(paths.between(["a"], ["b"])), [["a"], ["b"]]);
  assert.equal(keysOf(orders.by(({ buyer }) => [buyer ?? 0], [0])), []);
});

test("the ends and cursors of a scan may be longer than the stored keys", () => {
  assert.equal(keysOf(tableOf(["a"], ["b"]).prefix([], { after: ["a", "deleted"] })), [["b"]]);
  assert.equal(keysOf(tableOf(["a"], ["b"]).between(["a", "a"], ["a", "z"])), []);
  assert.equal(keysOf(posts.entries(["a", 6, 3, ""])), [["b", 1, 4]]);
  refuses(() => posts.entries(["a", "6", 3, ""]), /start/);
  refuses(() => orders.by(byBuyer, [], { from: ["ada", 200n, 2] }), /^the option from of by/);

  const random = new SeededRandom(SEED);
  const below = (limit: number) => Math.floor(random.next() * limit);
  const path = (length: number) => Array.from({ length }, () => "abc"[below(3)]);
  for (let left = sample(200, 10_000); left > 0; left--) {
    const table = tableOf(...Array.from({ length: below(6) }, () => path(1 + below(3))));
    // Each part is one letter, so paths have the order of their texts. No stored key continues `high`.
    const [low, high] = [path(1 + below(4)), path(3 + below(2))];
    const [all, from, to] = [keysOf(table), low.join(), high.join()];
    const fromLow = all.filter((key) => key.join() >= from);
    assert.equal(keysOf(table.entries(low)), fromLow);
    assert.equal(
      keysOf(table.prefix([], { after: high })),
      all.filter((key) => key.join() > to),
    );
    assert.equal(keysOf(table.reversed(high)), all.filter((key) => key.join() <= to).reverse());
    assert.equal(
      keysOf(table.between(low, high)),
      fromLow.filter((key) => key.join() <= to),
    );
  }
});

test("a generated mistake throws or changes no result", () => {
  const random = new SeededRandom(SEED);
  const below = (limit: number) => Math.floor(random.next() * limit);
  const TYPES = [String, Number, BigInt];
  let refusals = 0;
  for (let left = sample(400, 20_000); left > 0; left--) {
    const shape = Array.from({ length: 1 + below(3) }, () => TYPES[below(3)]);
    const key = () => shape.map((type) => type(below(3)));
    const table = tableOf(...Array.from({ length: below(9) }, key));
    const [meant, at, other] = [key(), below(shape.length), 1 + below(2)];
    const mistyped = meant.with(at, TYPES[(TYPES.indexOf(shape[at]) + other) % 3](meant[at]));
    const [reverse, last] = [below(2) === 0, shape.map((type) => type(9))];
    const byKey = (row) => [row];
    for (const scan of [
      (bound) => table.prefix(bound.slice(0, at + 1)),
      (bound) => table.prefix([], { after: bound, reverse }),
      (bound) => table.prefix([], { through: bound, reverse }),
      (bound) => table.between(bound, last, { reverse }),
      (bound) => table.between([], bound, { reverse }),
      (bound) => table.reversed(bound),
      (bound) => table.by(byKey, [], { after: [0, bound], reverse }),
      (bound) => table.by(byKey, [], { through: [0, bound], reverse }),
    ]) {
      const wanted = keysOf(scan(meant));
      try {
        assert.equal(keysOf(scan(mistyped)), wanted);
      } catch (error) {
        if (!(error instanceof TypeError)) throw error;
        refusals++;
      }
    }
  }
  assert.ok(refusals > 0);
});

test("a query refuses at any feature level, and a command or a hook from level 9", () => {
  const scan = ({ posts }) => [...posts.between(["a"], ["a", 5], { after: ["a", "0"] })].length;
  const machine = defineMachine({
    name: "m",
    version: 1,
    init: () => ({ posts }),
    commands: { scan: command(v.undefined(), scan) },
    queries: { look: query(v.undefined(), scan) },
    tick: () => {},
    deadline: scan,
  });
  const outcomes = (host) => [host.query("m", "look").type, host.run("m", "scan").type, host.machine.nextDeadline()];
  assert.equal(outcomes(hostAt(machine, 8)), ["failed", "ok", 0]);
  assert.equal(outcomes(hostAt(machine, 9)), ["failed", "failed", undefined]);
});

test.run();
