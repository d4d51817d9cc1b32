// The generated page, and the page's arithmetic.
import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { GENERATED, generate } from "../../../../scripts/dashboard.mjs";
import { misplacedIn } from "../../../../src/hosting/http/dashboard/page/address.ts";
import {
  bytes,
  duration,
  formattedJson,
  hexDump,
  itemsIn,
  latency,
  listText,
} from "../../../../src/hosting/http/dashboard/page/format.ts";
import { timeAxis } from "../../../../src/hosting/http/dashboard/page/jobs/time-axis.ts";
import { inColumns } from "../../../../src/hosting/http/dashboard/page/row-cells.ts";
import { sampleOf } from "../../../../src/hosting/http/dashboard/page/samples.ts";
import { HTML } from "../../../../src/hosting/http/dashboard/page.generated.ts";
import { refusalResponse } from "../../../../src/hosting/http/dashboard/refusals.ts";
import { timeoutError } from "../../../../src/kernel/client/errors.ts";
import { toJson } from "../../../../src/kernel/client/http/json.ts";
import { fc } from "../../../harness/properties.ts";

test("the generated page is up to date", async () => {
  assert.ok(readFileSync(GENERATED, "utf8") === (await generate()), "the page is stale: run npm run dashboard");
});

test("a filter in the wrong place of an address is an error, and what proxies and links add is not", () => {
  for (const [search, hash, text] of [
    ["?tag=x", "#jobs", '"tag" stands before the #'],
    ["?utm_source=mail&state=failed", "#jobs?queue=q", '"state" stands before the #'],
    ["?folder=a/", "#keys", '"folder" stands before the #'],
    ["?session=1.2", "#locks", '"session" stands before the #'],
    ["", "#jobs&queue=q", "question mark"],
    ["", "#jobs%3Fqueue=q", "question mark"],
    ["", "#job?queue=q", 'no tab "job"'],
    ["", "#?queue=q", 'no tab ""'],
  ])
    assert.match(misplacedIn(search, hash), text);
  for (const hash of ["", "#", "#_=_", "#access_token=a&state=b", "#locks", "#jobs/", "#jobs?queue=q"])
    assert.is(misplacedIn("?utm_source=mail&code=1&state=af0&session=af0", hash), undefined, hash);
});

test("the page carries the licences of its libraries", () => {
  assert.match(HTML, /preact \d[^<]*Jason Miller[^<]*uplot \d[^<]*Leon Sorokin/);
});

test("formatting JSON changes only white space outside strings, and stays small for deep nesting", () => {
  assert.is(formattedJson(' {"a, \\"[b": 1.0 ,"e":{ }}'), '{\n  "a, \\"[b": 1.0,\n  "e": {}\n}');
  for (const other of ["7", "null", '"text"', "{broken"]) assert.is(formattedJson(other), undefined);
  assert.ok(formattedJson("[".repeat(1000) + "]".repeat(1000))!.length < 100_000);
});

test("a list of any texts is read back from its line, also with a further item", async () => {
  const item = fc.string({ unit: fc.constantFrom(...'ab ,"\\\n\u00a0\ud800') });
  const law = fc.property(fc.array(item), (items) => {
    assert.not.match(listText(items), "\n");
    assert.equal([itemsIn(listText(items)), itemsIn(`${listText(items)}, new`)], [items, [...items, "new"]]);
  });
  await fc.assert(law, { seed: 1, numRuns: 500 });
  assert.equal(itemsIn(' a b,, 5" disk , "x" y,"\\q"'), ["a b", '5" disk', '"x" y', '"\\q"']);
});

const columnsOf = (values) =>
  inColumns(values.map((value, at) => ({ key: `${at}`, bytes: 1, row: JSON.stringify(toJson(value)) })));

test("each field of a generated row is in exactly one cell, whatever the other rows hold", async () => {
  const name = fc.constantFrom(..."abcdefg7é", "", "a b", "__proto__", "constructor", "x\u202e");
  const json = fc.jsonValue({ maxDepth: 2 }).map((value) => JSON.parse(JSON.stringify(value)));
  const record = fc.array(fc.tuple(name, json)).map(Object.fromEntries);
  const sorted = (entries) => entries.map((entry) => JSON.stringify(entry)).sort();
  const law = fc.property(fc.array(fc.oneof(record, json)), (values) => {
    const { names, rows } = columnsOf(values);
    assert.ok(names.length <= 6 && !names.includes("x\u202e"));
    for (const [at, value] of values.entries()) {
      const { cells, rest } = rows[at];
      const shown = names.filter((one) => cells.has(one)).map((one) => [one, JSON.parse(cells.get(one))]);
      if (shown.length === 0) assert.is(rest, JSON.stringify(value));
      else assert.equal(sorted([...shown, ...Object.entries(JSON.parse(rest ?? "{}"))]), sorted(Object.entries(value)));
    }
  });
  await fc.assert(law, { seed: 1, numRuns: 300 });
});

test("columns come from all rows of a page, and a tag is no column", () => {
  const { names, rows } = columnsOf([new Set([1]), { n: 2n ** 64n }, { at: new Date(0), n: "7" }, { n: null }, [1]]);
  assert.equal(names, ["n", "at"]);
  assert.equal(
    rows.map(({ cells, rest }) => [cells.get("n"), cells.get("at"), rest]),
    [
      [undefined, undefined, '{"$set":[1]}'],
      ["18446744073709551616", undefined, undefined],
      ['"7"', "1970-01-01T00:00:00.000Z", undefined],
      ["null", undefined, undefined],
      [undefined, undefined, "[1]"],
    ],
  );
});

function primary(id: string, at: number, commit: number, gauges: Record<string, number> = {}) {
  const list = Object.entries(gauges).map(([name, value]) => ({ name: `commit_ms.${name}`, value }));
  return { id, at, status: { commit, gauges: list } } as never;
}

test("a sample covers only what happened between two answers", () => {
  const before = primary("a", 1000, 50, { "le.1": 50, "le.5": 50, sum: 25, count: 50 });
  const after = primary("a", 3000, 150, { "le.1": 100, "le.5": 150, sum: 225, count: 150 });
  assert.equal(sampleOf(before, after, 7), { wallMs: 7, perSecond: 50, meanMs: 2, p99Ms: 4.92 });
});

test("an idle cluster has a rate of zero and no latency", () => {
  assert.equal(sampleOf(primary("a", 0, 5), primary("a", 9, 5), 7), {
    wallMs: 7,
    perSecond: 0,
    meanMs: null,
    p99Ms: null,
  });
});

test("another primary, a restarted one or none at all leaves a gap", () => {
  const before = primary("a", 0, 5, { count: 5 });
  for (const after of [primary("b", 9, 9, { count: 9 }), primary("a", 9, 9, { count: 1 }), undefined])
    assert.equal(sampleOf(before, after, 7), { wallMs: 7, perSecond: null, meanMs: null, p99Ms: null });
});

test("a change that finds no majority is refused without codes and sockets, and keeps its doubt", async () => {
  const refusal = { code: "BUSY", text: "", url: "ws://a", since: 0 };
  const situation = { now: 5000, connection: "primary", missing: [{ url: "ws://b", reason: "ECONNREFUSED" }], refusal };
  const { message, outcomeUnknown } = await refusalResponse(timeoutError("put", 5000, true, situation as never)).json();
  assert.equal(
    [message, outcomeUnknown],
    ["the cluster does not take changes at the moment; the Overview says why", true],
  );
});

test("steps stay visible and in order beside a wait of a month", () => {
  const month = 30 * 86_400_000;
  const position = timeAxis([month, month + 900, 0, 200, 200, month]);
  assert.equal([position(0), position(month + 900)], [0, 1]);
  const [short, wait, long] = [position(200), position(month) - position(200), 1 - position(month)];
  assert.ok(0.1 < short && short < long && long < wait);
  assert.is(timeAxis([7, 7])(7), 0);
});

test("figures are short", () => {
  assert.equal([999, 59_999, 60_000, 3_660_000, 90_000_000].map(duration), [
    "999 ms",
    "59 s",
    "1 min",
    "1 h 1 min",
    "1 d 1 h",
  ]);
  assert.equal([0, 1023, 1536, 2 ** 41].map(bytes), ["0 B", "1,023 B", "1.5 KiB", "2,048 GiB"]);
  assert.equal([0.254, 12.3, 456.7, 2500].map(latency), ["0.25 ms", "12 ms", "457 ms", "2.5 s"]);
  assert.match(hexDump(`${"00".repeat(16)}6869ff`), /\n00010 {2}68 69 ff +hi\.$/);
});

test.run();
