// The manual's outbox recipe, as printed, with `pg` on PostgreSQL. The driver is installed into a temporary folder.
import { execSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewstampJobs } from "../../../src/entry/jobs.ts";
import { needing } from "../../harness/needs.ts";
import { until } from "../../harness/until.ts";
import { Cluster } from "../../hosting/http/cluster.ts";
import { closeAll, jobsOf } from "../../hosting/http/dashboard/rig.ts";
import { samplesIn } from "../../house/samples.ts";
import { readFile } from "../../house/source.ts";
import { POSTGRES, startPostgres } from "../locks/recipes/postgres.ts";
import { gate } from "./support.ts";

const page = readFile("docs/recipes/libraries.md");
const withPostgres = needing(test, POSTGRES);

withPostgres("each committed row gives one job, through a lost forwarder, a failover and a refused row", async () => {
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-outbox-"));
  writeFileSync(join(folder, "package.json"), "{}");
  execSync("npm install --no-audit --no-fund pg@8", { cwd: folder });
  writeFileSync(join(folder, "recipe.mts"), samplesIn(".md", page).find(({ code }) => code.includes("outbox"))!.code);
  const { forwardOutbox } = await import(pathToFileURL(join(folder, "recipe.mts")).href);
  const { Pool } = createRequire(join(folder, "package.json"))("pg");
  const postgres = await startPostgres();
  const pool = new Pool({ host: postgres.socketFolder, user: "test", database: "postgres" });
  const late = await pool.connect();
  try {
    const insert = (values) => `INSERT INTO outbox (queue, data) ${values};`;
    await pool.query(/```sql\n(.*?)```/s.exec(page)![1]);
    await pool.query(`BEGIN; ${insert(`VALUES ('mail', '"rolled back"')`)} ROLLBACK`);
    await late.query(`BEGIN; ${insert(`VALUES ('mail', '"committed late"')`)}`);
    await pool.query(insert("VALUES ('mail', to_jsonb(repeat('x', 11000000)))"));
    await pool.query(insert("SELECT 'mail', to_jsonb(n) FROM generate_series(1, 500) n"));

    const cluster = await Cluster.ready(["a", "b", "c"], { machines: [viewstampJobs], suspectMs: 3000 });
    const [lost, jobs, other] = [await jobsOf(cluster), await jobsOf(cluster), await jobsOf(cluster)];
    const seen: unknown[] = [];
    jobs.work("mail", ({ data }) => void seen.push(data), { concurrency: 16 });
    // The first forwarder adds its jobs, and never deletes their rows.
    await forwardOutbox(lost, { query: (sql) => (sql.startsWith("SELECT") ? pool.query(sql) : gate()) });
    await until("its jobs have run", async () => seen.length === 99);
    await lost.close();
    await Promise.all([forwardOutbox(jobs, pool), forwardOutbox(other, pool)]);
    await cluster.replicas.get(await cluster.primary())!.stop();
    await until("the other rows have run", async () => seen.length >= 501);
    await late.query("COMMIT");

    const left = async () => (await pool.query("SELECT error FROM outbox")).rows;
    await until("only the refused row is left", async () => (await left()).length === 1);
    assert.match((await left())[0].error, /bytes/);
    await until("the late row has run", async () => seen.includes("committed late"));
    const numbers = Array.from({ length: 500 }, (_, at) => at + 1);
    assert.equal(seen.sort(), [{ to: "ada@example.com" }, "committed late", ...numbers].sort());
  } finally {
    await closeAll();
    late.release();
    await pool.end();
    await postgres.stop();
    rmSync(folder, { recursive: true, force: true });
  }
});

test.run();
