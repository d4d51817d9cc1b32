import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import * as assert from "uvu/assert";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { freePorts } from "../harness/ports.ts";
import { until } from "../harness/until.ts";
import { HANG_MS, within } from "../harness/within.ts";
import type { Project } from "../package/project.ts";
import { getRuntime, root } from "../runtimes.ts";

/** On a slow machine, a start or a failover outlasts a client's default timeout, and its session too. */
export function withPatientClient(code: string): string {
  assert.match(code, "connectLocks({");
  return code.replace("connectLocks({", `connectLocks({ ...${JSON.stringify(PATIENT_CLIENT)},`);
}

/** Copies examples/lock-server/ into a project that has the package. Only ports and the client's timeouts change. */
export async function copyLockServer(project: Project, runtime: "node" | "bun" | "deno") {
  const folder = mkdtempSync(join(project.folder, runtime));
  const ports = await freePorts(3);
  const write = (file: string, code: string) =>
    writeFileSync(
      join(folder, file),
      code.replace(/700(\d)/g, (_, number) => `${ports[number - 1]}`),
    );
  cpSync(join(root, "examples/lock-server/"), folder, { recursive: true, filter: (path) => !path.endsWith("data") });
  write("cluster.mjs", readFileSync(join(folder, "cluster.mjs"), "utf8"));
  write("client.mjs", withPatientClient(readFileSync(join(folder, "client.mjs"), "utf8")));

  const [binary] = getRuntime(runtime).command;
  const flags = runtime === "deno" ? ["run", "-A"] : [];
  const children: ChildProcess[] = [];
  const printed: string[] = [];
  const address = `127.0.0.1:${ports[1]}`;
  const access = ["--cluster", address, "--timeout-ms", `${HANG_MS}`];

  return {
    folder,
    address,
    addresses: ports.map((port) => `127.0.0.1:${port}`),
    printed,
    write,
    run: (file: string) => project.run(binary, [...flags, file], folder),
    cli: (...args: string[]) => project.node("node_modules/viewstamp/dist/entry/cli.js", ...args, ...access),
    start(file: string, name: string) {
      const child = spawn(binary, [...flags, file, name], {
        cwd: folder,
        env: project.env,
        stdio: ["pipe", "pipe", "inherit"],
      });
      const closed = once(child, "close");
      children.push(child);
      createInterface({ input: child.stdout }).on("line", (line) => printed.push(line));
      return Object.assign(child, { exited: async () => (await within(`${name} exits`, closed))[0] });
    },
    /** Waits for a line that begins with each text. Tokens and process ids may differ. */
    async untilPrinted(...texts: string[]): Promise<void> {
      const plain = (line: string) => line.replace(/(token|process) \d+/, "$1");
      const missing = () => texts.filter((text) => !printed.some((line) => plain(line).startsWith(plain(text))));
      const describe = () => `${missing()} in:\n${printed.join("\n")}`;
      await until(describe, () => missing().length === 0);
    },
    [Symbol.dispose]: () => children.forEach((child) => void child.kill("SIGKILL")),
  };
}
