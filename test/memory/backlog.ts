// Applications that call `open` of a built package, each with the heap limit of a container of 512 MiB. Needs Linux.
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { listOf } from "../compat/release.ts";
import { freePorts } from "../harness/ports.ts";
import { bundleFolder } from "../harness/program.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";
import { root } from "../runtimes.ts";

/** V8 sizes the young generation by the machine. Outside a container, Node 24 would add 192 MiB to the heap limit. */
const HEAP_FLAGS = ["--max-old-space-size=256", "--max-semi-space-size=4"];
/** Filling or draining a backlog takes minutes. */
const LIMIT_MS = 900_000;

/**
 * Builds a copy of the checkout without type declarations, so that no loader adds to the memory. Returns its folder.
 */
export function buildCurrent() {
  const folder = bundleFolder();
  for (const name of ["src", "transports", "scripts", "mod.ts", "package.json", "deno.json", "tsconfig.json"])
    cpSync(join(root, name), join(folder, name), { recursive: true });
  symlinkSync(join(root, "node_modules"), join(folder, "node_modules"), "junction");
  const script = join(folder, "scripts/build.mjs");
  writeFileSync(script, readFileSync(script, "utf8").replace("await buildTypes();", ""));
  execFileSync(process.execPath, [script]);
  return folder;
}

export function runCli(built: string, ...args: string[]) {
  return promisify(execFile)(process.execPath, [...HEAP_FLAGS, join(built, "dist/entry/cli.js"), ...args]);
}

function startProgram(built: string, options: object) {
  const args = [...HEAP_FLAGS, join(root, "test/memory/backlog-program.mjs"), built, JSON.stringify(options)];
  const child = spawn(process.execPath, args, { stdio: ["ignore", "inherit", "inherit", "ipc"] });
  const exited = once(child, "exit");
  const answer = async (what: string) => {
    const [message] = await within(what, Promise.race([once(child, "message"), exited]), LIMIT_MS);
    if (!Array.isArray(message)) throw new Error(`the application died in ${what}`);
    return message[0];
  };
  const figure = (file: string, name: string) =>
    Number(new RegExp(`^${name}:\\s*(\\d+)`, "m").exec(readFileSync(`/proc/${child.pid}/${file}`, "utf8"))[1]);
  return {
    pid: child.pid,
    opened: answer("open"),
    ask(action: string, input: unknown) {
      child.send([action, input]);
      return answer(action);
    },
    peakMiB: () => Math.ceil(figure("status", "VmHWM") / 1024),
    writtenBytes: () => figure("io", "write_bytes"),
    kill() {
      child.kill("SIGKILL");
      return exited;
    },
  };
}

export async function applications(count: number, options = {}) {
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-backlog-"));
  const ids = ["a", "b", "c"].slice(0, count);
  const ports = await freePorts(count);
  const cluster = listOf(Object.fromEntries(ids.map((id, index) => [id, `ws://127.0.0.1:${ports[index]}`])));
  const programs: Record<string, ReturnType<typeof startProgram>> = {};
  const statuses = () =>
    Promise.all(
      ports.map((port) =>
        fetch(`http://127.0.0.1:${port}/status`)
          .then((answer) => answer.json())
          .catch(() => undefined),
      ),
    );
  const kill = (some = ids) => Promise.all(some.map((id) => programs[id]?.kill()));
  return {
    folder,
    cluster,
    programs,
    statuses,
    kill,
    peakMiB: () => Math.max(...ids.map((id) => programs[id].peakMiB())),
    wipe: (id: string) => rmSync(join(folder, id), { recursive: true }),
    /** Resolves when all nodes are members. */
    async start(built: string, some = ids) {
      for (const id of some) programs[id] = startProgram(built, { ...options, id, cluster, data: join(folder, id) });
      await Promise.all(some.map((id) => programs[id].opened));
      const serves = (status) => status?.active && status.members.length === count;
      await until("all nodes serve", async () => (await statuses()).every(serves));
    },
    async [Symbol.asyncDispose]() {
      await kill();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
