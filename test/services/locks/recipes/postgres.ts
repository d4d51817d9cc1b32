/**
 * A PostgreSQL to try statements on, where this machine has one: in the path, or in the folder that VIEWSTAMP_POSTGRES
 * names.
 * @module
 */
import { type SpawnOptions, spawn, spawnSync } from "node:child_process";
import { chownSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import process from "node:process";
import { equipment } from "../../../harness/needs.ts";
import { HANG_MS } from "../../../harness/within.ts";

const NOBODY = 65_534;

const folders = [process.env["VIEWSTAMP_POSTGRES"] ?? [], process.env["PATH"] ?? []].flat();
const env = { ...process.env, PATH: folders.join(delimiter) };

const hasPostgres: boolean = ["initdb", "postgres", "psql"].every(
  (program) => spawnSync(program, ["--version"], { env }).status === 0,
);
export const POSTGRES = equipment("PostgreSQL on PATH or in VIEWSTAMP_POSTGRES", hasPostgres);

export interface Postgres {
  /** Gives the answers of these statements, line by line. */
  run(sql: string): string[];
  /** The `host` for drivers. */
  readonly socketFolder: string;
  stop(): Promise<void>;
}

/**
 * A server on a socket in a folder of its own. With a port it also listens on loopback, and syncs its writes.
 * @throws {Error} if this machine does not let it run
 */
export async function startPostgres(port?: number): Promise<Postgres> {
  const home = mkdtempSync(join(tmpdir(), "viewstamp-postgres-"));
  const data = join(home, "data");
  // It refuses to run as root.
  const isRoot = process.getuid?.() === 0;
  const options: SpawnOptions = { cwd: home, env, ...(isRoot && { uid: NOBODY, gid: NOBODY }) };
  if (isRoot) chownSync(home, NOBODY, NOBODY);
  const made = spawnSync("initdb", ["-D", data, "-U", "test", "-A", "trust", "-N"], options);
  if (made.status !== 0) throw new Error(`initdb: ${made.error ?? made.stderr}`);
  const portFlags = port === undefined ? [] : ["-p", `${port}`];
  const mode = port === undefined ? ["-F", "-h", ""] : ["-h", "127.0.0.1", ...portFlags];
  const server = spawn("postgres", ["-D", data, "-k", home, ...mode], { ...options, stdio: "ignore" });
  const run = (sql: string): string[] => {
    const where = ["-h", home, ...portFlags, "-U", "test", "-d", "postgres", "-XAt", "-v", "ON_ERROR_STOP=1"];
    const { status, stdout, stderr } = spawnSync("psql", where, { input: sql, encoding: "utf8", env });
    if (status !== 0) throw new Error(stderr);
    return stdout.trim().split("\n");
  };
  const ended = new Promise((resolve) => server.on("exit", resolve).on("error", resolve));
  const stop = async (): Promise<void> => {
    // At once, and its own processes with it.
    server.kill("SIGQUIT");
    await ended;
    rmSync(home, { recursive: true, force: true });
  };
  for (const end = performance.now() + HANG_MS; ; await new Promise((resume) => setTimeout(resume, 50))) {
    try {
      run("SELECT 1");
      return { run, stop, socketFolder: home };
    } catch (error) {
      if (performance.now() < end) continue;
      await stop();
      throw error;
    }
  }
}
