// A writer with an old fencing token changes nothing.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import { fence } from "../../../../src/services/locks/recipes/fence.ts";
import {
  type FenceSqlOptions,
  fenceSql,
  type PlaceholderStyle,
  type SqlFence,
} from "../../../../src/services/locks/recipes/fence-sql.ts";
import { NODE, needing } from "../../../harness/needs.ts";
import { codeOf } from "../support.ts";
import { POSTGRES, startPostgres } from "./postgres.ts";

function refusal(act: () => void): string {
  try {
    act();
    return "none";
  } catch (error) {
    return codeOf(error);
  }
}

test("a fence accepts equal and greater tokens, never smaller ones, for each key", () => {
  const guard = fence();
  guard.check("a", 5n);
  guard.check("a", { token: 5n });
  guard.check("a", { token: 9n, mode: "exclusive" });
  guard.check("b", 1n);
  assert.not(guard.allows("a", 8n));
  assert.ok(guard.allows("a", 9n));
  try {
    guard.check("a", 8n);
    assert.unreachable("let in");
  } catch (error) {
    assert.instance(error, ViewstampError);
    const { code, data } = error as ViewstampError;
    assert.equal([code, data], ["Fenced", { key: "a", token: 8n, greatest: 9n }]);
  }
  guard.check("a", 9n);
});

test("checking a token does not record it", () => {
  const guard = fence();
  assert.ok(guard.allows("a", 9n));
  guard.check("a", 5n);
});

test("shared holders coexist, and are fenced by the next exclusive one", () => {
  const guard = fence();
  const shared = (token: bigint) => ({ token, mode: "shared" }) as const;
  guard.check("a", shared(20n));
  guard.check("a", shared(10n));
  assert.is(
    refusal(() => guard.check("a", 15n)),
    "Fenced",
    "20 was granted after 15 had ended",
  );
  guard.check("a", 30n);
  assert.is(
    refusal(() => guard.check("a", shared(20n))),
    "Fenced",
  );
  guard.check("a", shared(40n));
  assert.is(
    refusal(() => guard.check("a", 30n)),
    "Fenced",
  );
});

test("a fence resumes from another's high-water marks, and forgets only on request", () => {
  const first = fence();
  first.check("a", 7n);
  first.check("a", { token: 9n, mode: "shared" });
  assert.equal(first.marks(), [{ key: "a", exclusive: 7n, shared: 9n }]);
  const second = fence(first.marks());
  assert.equal(second.marks(), first.marks());
  assert.is(
    refusal(() => second.check("a", 8n)),
    "Fenced",
  );
  second.forget("a");
  second.check("a", 1n);
});

test("a fence merges the high-water marks of several, in any order", () => {
  const marks = [
    [
      { key: "a", exclusive: 7n, shared: 9n },
      { key: "a", exclusive: 5n, shared: 0n },
    ],
    [
      { key: "a", exclusive: 0n, shared: 9n },
      { key: "a", exclusive: 7n, shared: 3n },
    ],
  ];
  for (const given of marks) {
    for (const all of [given, given.toReversed()]) {
      assert.equal(fence(all).marks(), [{ key: "a", exclusive: 7n, shared: 9n }]);
    }
  }
});

test("an invalid token is refused and changes nothing", () => {
  const guard = fence();
  for (const wrong of [0n, -1n, 2n ** 63n, 5, "5", null, undefined, {}, { token: 5 }, { token: 5n, mode: "mine" }]) {
    assert.is(
      refusal(() => guard.check("a", wrong as never)),
      "InvalidInput",
      String(wrong),
    );
    assert.is(
      refusal(() => void fenceSql(wrong as never)),
      "InvalidInput",
      String(wrong),
    );
  }
  assert.equal(guard.marks(), []);
  assert.throws(() => guard.check("a", 5 as never), /not 5$/);
});

function pieces({ set, where, setValues, whereValues, named }: SqlFence): unknown[] {
  return [set, where, setValues, whereValues, named];
}

test("the pieces of an UPDATE come in the style of each driver, with the token as a parameter", () => {
  const expected: [FenceSqlOptions, unknown[]][] = [
    [{}, ["fence = $1", "COALESCE(fence, 0) <= CAST($1 AS DECIMAL(19))", [5n], [], {}]],
    [{ at: 3, column: "t.f" }, ["f = $3", "COALESCE(t.f, 0) <= CAST($3 AS DECIMAL(19))", [5n], [], {}]],
    [{ style: "?1", at: 2 }, ["fence = ?2", "COALESCE(fence, 0) <= CAST(?2 AS INTEGER)", [5n], [], {}]],
    [{ style: "?" }, ["fence = ?", "COALESCE(fence, 0) <= CAST(? AS DECIMAL(19))", [5n], [5n], {}]],
    [{ style: "@name" }, ["fence = @fence", "COALESCE(fence, 0) <= CAST(@fence AS BIGINT)", [5n], [], { fence: 5n }]],
    [
      { style: ":name", parameter: "t" },
      ["fence = :t", "COALESCE(fence, 0) <= CAST(:t AS DECIMAL(19))", [5n], [], { t: 5n }],
    ],
    [
      { style: "$name" },
      ["fence = $fence", "COALESCE(fence, 0) <= CAST($fence AS DECIMAL(19))", [5n], [], { fence: 5n }],
    ],
  ];
  for (const [options, wanted] of expected) assert.equal(pieces(fenceSql(5n, options)), wanted);
});

test("parameter names include the prefix for drivers that need it", () => {
  assert.equal(fenceSql(5n, { style: "$name" }).prefixed, { $fence: 5n });
  assert.equal(fenceSql(5n, { style: ":name", parameter: "t" }).prefixed, { ":t": 5n });
  assert.equal(fenceSql(5n, { style: "?1" }).prefixed, {});
});

test("shared writers have a column of their own", () => {
  const columns = { style: "?", sharedColumn: "readers" } as const;
  assert.equal(pieces(fenceSql(5n, columns)), [
    "fence = ?",
    "(COALESCE(fence, 0) <= CAST(? AS DECIMAL(19)) AND COALESCE(readers, 0) <= CAST(? AS DECIMAL(19)))",
    [5n],
    [5n, 5n],
    {},
  ]);
  assert.equal(pieces(fenceSql({ token: 5n, mode: "shared" }, columns)), [
    "readers = CASE WHEN COALESCE(readers, 0) > CAST(? AS DECIMAL(19)) THEN readers ELSE ? END",
    "COALESCE(fence, 0) <= CAST(? AS DECIMAL(19))",
    [5n, 5n],
    [5n],
    {},
  ]);
  assert.is(
    refusal(() => void fenceSql({ token: 5n, mode: "shared" })),
    "InvalidOptions",
  );
});

test("an invalid row count is not taken for a successful write", () => {
  const fenced = fenceSql(5n);
  for (const changed of [1, 2n, "3" as never]) fenced.check(changed);
  for (const changed of [0, 0n, null])
    assert.is(
      refusal(() => fenced.check(changed)),
      "Fenced",
    );
  for (const changed of [undefined, Number.NaN, -1, {}])
    assert.is(
      refusal(() => fenced.check(changed as never)),
      "InvalidInput",
    );
});

test("only plain identifiers from the caller reach the statement", () => {
  const wrong: object[] = [
    { column: "fence; DROP TABLE invoice" },
    { column: "a.b.c" },
    { column: "" },
    { sharedColumn: 'x"' },
    { style: ":name", parameter: "a b" },
    { style: "%s" },
    { at: 0 },
    { at: 1.5 },
    { at: "1" },
  ];
  for (const options of wrong)
    assert.is(
      refusal(() => void fenceSql(5n, options)),
      "InvalidOptions",
    );
});

test("an UPDATE that changes no row is fenced", () => {
  const fenced = fenceSql(5n);
  fenced.check(1);
  fenced.check(2n);
  assert.is(
    refusal(() => fenced.check(0)),
    "Fenced",
  );
  assert.is(
    refusal(() => fenced.check(0n)),
    "Fenced",
  );
});

interface Database {
  exec(sql: string): void;
  prepare(sql: string): { run(...values: unknown[]): { changes: number | bigint }; get(): unknown };
}

/** Where the runtime brings a database of its own. */
async function sqlite(): Promise<Database | undefined> {
  const name = "node:sqlite";
  try {
    const { DatabaseSync } = (await import(name)) as { DatabaseSync: new (path: string) => Database };
    return new DatabaseSync(":memory:");
  } catch {
    return undefined;
  }
}

test("in a real table an old writer changes nothing", async () => {
  const db = await sqlite();
  if (db === undefined) return;
  db.exec("CREATE TABLE invoice (id TEXT PRIMARY KEY, total INTEGER, fence INTEGER, readers INTEGER)");
  db.exec("INSERT INTO invoice (id, total) VALUES ('42', 0)");
  const write = (total: number, token: bigint, mode: "exclusive" | "shared", style: "?" | "?1"): string => {
    const fenced = fenceSql({ token, mode }, { style, at: 3, sharedColumn: "readers" });
    const own = style === "?" ? ["?", "?"] : ["?1", "?2"];
    const text = `UPDATE invoice SET total = ${own[0]}, ${fenced.set} WHERE id = ${own[1]} AND ${fenced.where}`;
    const { setValues, whereValues } = fenced;
    const values = style === "?" ? [total, ...setValues, "42", ...whereValues] : [total, "42", ...setValues];
    return refusal(() => fenced.check(db.prepare(text).run(...values).changes));
  };
  for (const style of ["?", "?1"] as const) {
    db.exec("UPDATE invoice SET fence = NULL, readers = NULL");
    assert.is(write(1, 10n, "exclusive", style), "none");
    assert.is(write(2, 10n, "exclusive", style), "none");
    assert.is(write(3, 30n, "shared", style), "none");
    assert.is(write(4, 20n, "shared", style), "none");
    assert.is(write(5, 25n, "exclusive", style), "Fenced");
    assert.is(write(6, 40n, "exclusive", style), "none");
    assert.is(write(7, 30n, "shared", style), "Fenced");
    assert.equal(
      { ...(db.prepare("SELECT total, fence, readers FROM invoice").get() as object) },
      {
        total: 6,
        fence: 40,
        readers: 30,
      },
    );
  }
});

needing(
  test,
  NODE,
  POSTGRES,
)("in PostgreSQL an old writer changes nothing", async () => {
  const postgres = await startPostgres().catch((error: unknown) =>
    console.log(`fenceSql is not tried on it: ${error}`),
  );
  if (postgres === undefined) return;
  const { run, stop } = postgres;
  try {
    run(
      "CREATE TABLE invoice (id TEXT, total INT, fence BIGINT, readers BIGINT); INSERT INTO invoice VALUES ('42', 0)",
    );
    const write = (total: number, token: bigint, mode: "exclusive" | "shared"): string => {
      const fenced = fenceSql({ token, mode }, { at: 3, sharedColumn: "readers" });
      const values = [total, "42", ...fenced.setValues].map((value) => `'${value}'`);
      // Types are found out by the server, as where a driver sends text.
      const statement = `UPDATE invoice SET total = $1, ${fenced.set} WHERE id = $2 AND ${fenced.where}`;
      return run(`PREPARE write AS ${statement}; EXECUTE write(${values.join()});`).at(-1)!;
    };
    const most = 2n ** 62n;
    const written = [
      write(1, most, "exclusive"),
      write(2, most - 1n, "exclusive"),
      write(3, most + 2n, "shared"),
      write(4, most + 1n, "shared"),
      write(5, most + 1n, "exclusive"),
      write(6, most + 3n, "exclusive"),
    ];
    assert.equal(written, ["UPDATE 1", "UPDATE 0", "UPDATE 1", "UPDATE 1", "UPDATE 0", "UPDATE 1"]);
    assert.equal(run("SELECT total, fence, readers FROM invoice"), [`6|${most + 3n}|${most + 2n}`]);
  } finally {
    await stop();
  }
});

test("a stale writer changes nothing even if the driver sends tokens as text", async () => {
  const db = await sqlite();
  if (db === undefined) return;
  db.exec("CREATE TABLE invoice (total INTEGER, fence INTEGER, readers INTEGER)");
  db.exec("INSERT INTO invoice (total) VALUES (0)");
  const write = (style: PlaceholderStyle, token: bigint, mode: "exclusive" | "shared"): string => {
    const fenced = fenceSql({ token, mode }, { style, sharedColumn: "readers" });
    const text = `UPDATE invoice SET total = total + 1, ${fenced.set} WHERE ${fenced.where}`;
    const { prefixed, setValues, whereValues } = fenced;
    // To SQLite `$1` is a name, and Sequelize takes it for a place.
    const named = style === "$1" ? { $1: fenced.token } : prefixed;
    const values =
      style === "$1" || style.endsWith("name")
        ? [Object.fromEntries(Object.entries(named).map(([name, value]) => [name, `${value}`]))]
        : [...setValues, ...whereValues].map(String);
    return refusal(() => fenced.check(db.prepare(text).run(...values).changes));
  };
  // Doubles do not tell them apart.
  const [old, next] = [2n ** 63n - 3n, 2n ** 63n - 2n];
  for (const style of ["$1", "?1", "?", "@name", ":name", "$name"] as const) {
    db.exec("UPDATE invoice SET fence = NULL, readers = NULL");
    assert.is(write(style, next, "exclusive"), "none", style);
    assert.is(write(style, old, "exclusive"), "Fenced", style);
    assert.is(write(style, old, "shared"), "Fenced", style);
    assert.is(write(style, next, "shared"), "none", style);
  }
});

test("a misspelt option is refused", () => {
  assert.throws(() => fenceSql(5n, { start: 3 } as never), /has no option "start"; there are: style, at/);
});

test.run();
