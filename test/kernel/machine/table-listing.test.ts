// The law of the listing: its pages together are the table's entries from a key, and each fits in a reply.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { defineMachine, Table } from "../../../mod.ts";
import { listTables, readRows } from "../../../src/kernel/client/admin/tables.ts";
import { toJson } from "../../../src/kernel/client/http/json.ts";
import { decodeReply, encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { Host, okValue } from "./support.ts";

const text = (value) => JSON.stringify(toJson(value));
const hostOf = (rows, maxReplyBytes) =>
  new Host(defineMachine({ name: "box", version: 1, init: () => ({ rows }), commands: {} }), { maxReplyBytes });

test("generated tables are listed whole, in bounded pages", async () => {
  const random = new SeededRandom(1);
  const below = (bound) => Math.floor(random.next() * bound);
  const keys = [
    (n) => (n < 9 ? "" : `"\ud800${n}`),
    String,
    (n) => n / 2 - 9,
    BigInt,
    (n) => [`${n % 3}`, BigInt(n), Infinity],
  ];
  const deep = JSON.parse(`${"[".repeat(120)}${"]".repeat(120)}`);
  for (let round = 0; round < 40; round++) {
    const [keyOf, maxBytes] = [keys[round % keys.length], round % 2 ? 2000 : 50_000];
    const huge = "x".repeat(maxBytes);
    const anyRow = () =>
      below(150) === 0 ? huge : [undefined, 0, deep, new Map([[1n, new Date(5)]]), "y".repeat(600)][below(5)];
    const table = new Table(Array.from({ length: 8 * round }, () => [keyOf(below(500)), anyRow()]));
    const { machine } = hostOf(table, maxBytes);
    const ask = async (...call) => {
      const reply = machine.query(encodeCall(...call), 0);
      assert.ok(reply.length <= maxBytes);
      return okValue(decodeReply(reply));
    };
    const [info] = await listTables(ask);
    assert.is(info.rows, table.size);
    const from = round % 3 ? keyOf(below(300)) : undefined;
    const listed = [];
    let after: string | undefined;
    do {
      const page = await readRows(ask, info, { from: from === undefined ? "" : text(from), after });
      assert.ok(page.rows.length <= 100);
      listed.push(...page.rows.map(({ key, row }) => [key, row]));
      after = page.next;
    } while (after !== undefined);
    assert.equal(
      listed,
      [...table.entries(from)].map(([key, row]) => [text(key), row === huge ? undefined : text(row)]),
    );
  }
});

test("a first part needs no brackets or quotes, and a page says whether its key is missing", async () => {
  for (const [keys, searches] of [
    [["7", "ada"], { 7: [0, false], '"7"': [0, false], ad: [1, true], ada: [1, false] }],
    [[7, 77], { 7: [0, false], 8: [1, true] }],
    [[7n, 77n], { 77: [1, false], 8: [1, true] }],
  ] as const) {
    for (const keyOf of [(part) => part, (part) => [part, 1]]) {
      const host = hostOf(new Table(keys.map((part, at) => [keyOf(part), at])), 2000);
      const ask = async (machine, name, input) => host.ask(machine, name, input);
      const [info] = await listTables(ask);
      for (const [from, expected] of Object.entries(searches)) {
        const { rows, isPastKey } = await readRows(ask, info, { from });
        assert.equal([Number(rows[0].row), isPastKey], expected, from);
      }
    }
  }
});

test("a page continues after a key that has been deleted", () => {
  const host = hostOf(new Table([[3, "c"]]), 2000);
  assert.is(host.ask("~system", "rows", { machine: "box", table: "rows", after: 2 }).entries[0].key, 3);
});

test("bad input, and a key that fits in no reply, are refused", () => {
  const host = hostOf(new Table([["k".repeat(3000), 1]]), 2000);
  const rows = { machine: "box", table: "rows" };
  for (const input of [null, {}, { ...rows, table: "__proto__" }, { ...rows, from: 1 }, { ...rows, after: {} }, rows])
    assert.is(host.query("~system", "rows", input).code, "InvalidInput");
});

test.run();
