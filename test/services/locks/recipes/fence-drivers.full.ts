/**
 * `fenceSql` on real drivers: `sqlite3`, and `pg` and Knex on PostgreSQL. Installs them into a temporary folder, unless
 * VIEWSTAMP_SQL_DRIVERS names a folder that has them. The PostgreSQL tests need a local installation (see postgres.ts).
 */
import { execSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { fenceSql } from "../../../../src/services/locks/recipes/fence-sql.ts";
import { needing } from "../../../harness/needs.ts";
import { POSTGRES, startPostgres } from "./postgres.ts";

const given = process.env["VIEWSTAMP_SQL_DRIVERS"];
const folder = given ?? mkdtempSync(join(tmpdir(), "viewstamp-drivers-"));
const load = createRequire(join(folder, "package.json"));

test.before(() => {
  if (given !== undefined) return;
  writeFileSync(join(folder, "package.json"), JSON.stringify({ private: true, allowScripts: { sqlite3: true } }));
  // Built from source, so that only the registry is needed; without optimisation that takes seconds.
  const env = { ...process.env, npm_config_build_from_source: "true", CFLAGS: "-O0", CXXFLAGS: "-O0" };
  execSync("npm install --no-audit --no-fund sqlite3@6 knex@3 pg@8", { cwd: folder, env });
});

test.after(() => {
  if (given === undefined) rmSync(folder, { recursive: true, force: true });
});

const CREATE = "CREATE TABLE invoice (id TEXT, total INTEGER, fence BIGINT, readers BIGINT)";
/** Doubles cannot tell these tokens apart. */
const BASE = 2n ** 62n;

/** `run` executes a statement without parameters; `update` executes the fenced one and returns its row count. */
async function staleWritersAreRefused(options, run, update) {
  await run("DELETE FROM invoice");
  await run("INSERT INTO invoice (id, total) VALUES ('42', 0)");
  const outcomes = [];
  for (const [offset, mode] of [
    [1n, "exclusive"],
    [0n, "exclusive"],
    [1n, "exclusive"],
    [3n, "shared"],
    [2n, "shared"],
    [2n, "exclusive"],
    [4n, "exclusive"],
    [3n, "shared"],
  ]) {
    const fenced = fenceSql({ token: BASE + offset, mode }, { ...options, sharedColumn: "readers" });
    const count = await update(fenced);
    try {
      fenced.check(count);
      outcomes.push("ok");
    } catch (error) {
      outcomes.push(error.code);
    }
  }
  assert.equal(outcomes, ["ok", "Fenced", "ok", "ok", "ok", "Fenced", "ok", "Fenced"], JSON.stringify(options));
  const rows = await run("SELECT total, CAST(fence AS TEXT) AS fence, CAST(readers AS TEXT) AS readers FROM invoice");
  assert.equal({ ...rows[0] }, { total: 5, fence: String(BASE + 4n), readers: String(BASE + 3n) });
}

const statement = ({ set, where }) => `UPDATE invoice SET total = total + 1, ${set} WHERE id = '42' AND ${where}`;
const values = ({ setValues, whereValues }) => [...setValues, ...whereValues];

test("sqlite3, in every style", async () => {
  const db = new (load("sqlite3").Database)(":memory:");
  const run = promisify(db.all.bind(db));
  const update = (fenced) =>
    new Promise((resolve, reject) => {
      const isNamed = Object.keys(fenced.prefixed).length > 0;
      db.run(statement(fenced), isNamed ? fenced.prefixed : values(fenced), function (error) {
        if (error) reject(error);
        else resolve(this.changes);
      });
    });
  await run(CREATE);
  for (const style of ["?", "?1", "$1", "@name", ":name", "$name"])
    await staleWritersAreRefused({ style, bind: "string" }, run, update);
  const withBigint = fenceSql(BASE + 9n, { style: "?" });
  const count = await update(withBigint);
  assert.throws(() => withBigint.check(count), /with the sqlite3 driver, pass bind: "string"/);
  db.close();
});

needing(test, POSTGRES)("pg and Knex on PostgreSQL", async () => {
  const postgres = await startPostgres();
  const connection = { host: postgres.socketFolder, user: "test", database: "postgres" };
  const knex = load("knex")({ client: "pg", connection });
  const pool = new (load("pg").Pool)(connection);
  try {
    const run = async (sql) => (await pool.query(sql)).rows;
    await run(CREATE);
    for (const bind of ["bigint", "string"]) {
      await staleWritersAreRefused(
        { bind },
        run,
        async (one) => (await pool.query(statement(one), values(one))).rowCount,
      );
      await staleWritersAreRefused(
        { style: "?", bind },
        run,
        async (one) => (await knex.raw(statement(one), values(one))).rowCount,
      );
      await staleWritersAreRefused(
        { style: ":name", bind },
        run,
        async (one) => (await knex.raw(statement(one), one.named)).rowCount,
      );
    }
  } finally {
    await Promise.all([knex.destroy(), pool.end()]);
    await postgres.stop();
  }
});

test.run();
