// A user's project in a temporary folder, for the tests that install real tools.
import { spawn, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { root } from "../runtimes.ts";

const LIMIT_MS = 600_000;

export class Project {
  readonly folder = mkdtempSync(join(tmpdir(), "viewstamp-project-"));
  readonly env = { ...process.env, NO_COLOR: "1", NEXT_TELEMETRY_DISABLED: "1", DENO_NO_UPDATE_CHECK: "1", CI: "1" };

  constructor() {
    // Users have no such cache, and it would fill with the files of temporary projects.
    delete this.env.NODE_COMPILE_CACHE;
    process.on("exit", () => rmSync(this.folder, { recursive: true, force: true }));
  }

  write(files: Record<string, string | object>): void {
    for (const [name, content] of Object.entries(files)) {
      const path = join(this.folder, name);
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, typeof content === "string" ? content : JSON.stringify(content));
    }
  }

  /** Returns all output, and throws it if the command fails. */
  run(command: string, args: string[], cwd = this.folder): string {
    const shell = command === "npm" && process.platform === "win32";
    const result = spawnSync(command, args, { cwd, env: this.env, encoding: "utf8", timeout: LIMIT_MS, shell });
    const output = `${result.stdout}${result.stderr}`;
    if (result.status === 0) return output;
    throw new Error(`${command} ${args.join(" ")} ended with ${result.error ?? result.status}:\n${output}`);
  }

  node(...args: string[]): string {
    return this.run(process.execPath, args);
  }

  install(...packages: string[]): string {
    return this.run("npm", ["install", "--no-audit", "--no-fund", "--prefer-offline", ...packages]);
  }

  /** The packed checkout, or the file that `VIEWSTAMP_TARBALL` names. The programs of one run of the gate share it. */
  tarball(): string {
    const given = process.env.VIEWSTAMP_TARBALL;
    if (given !== undefined) return given;
    const { folder } = this;
    const packed = () => readdirSync(folder).find((name) => name.endsWith(".tgz"));
    if (packed() === undefined) this.run("npm", ["pack", "--pack-destination", folder], root);
    return join(folder, packed()!);
  }

  /** Installs the tarball and these packages. */
  installPackage(...packages: string[]): string {
    this.write({ "package.json": { private: true } });
    return this.install(this.tarball(), ...packages);
  }

  /** Starts a server on Node, and waits for the line of its output that matches. */
  async start(args: string[], ready: RegExp): Promise<{ match: RegExpExecArray; stop: () => void }> {
    const child = spawn(process.execPath, args, {
      cwd: this.folder,
      env: this.env,
      stdio: ["ignore", "pipe", "inherit"],
    });
    const stop = () => void child.kill("SIGKILL");
    process.on("exit", stop);
    const limit = setTimeout(stop, LIMIT_MS).unref();
    for await (const line of createInterface({ input: child.stdout })) {
      const match = ready.exec(line);
      if (match === null) continue;
      clearTimeout(limit);
      child.stdout.resume();
      return { match, stop };
    }
    throw new Error(`${args.join(" ")} ended before it printed ${ready}`);
  }
}
