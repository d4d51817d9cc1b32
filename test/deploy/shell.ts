// A user's shell, into which the blocks of examples/deploy/README.md are pasted.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { equipment } from "../harness/needs.ts";
import { Project } from "../package/project.ts";
import { root } from "../runtimes.ts";

const LIMIT_MS = 600_000;

export const succeeds = (program: string, ...args: string[]) => spawnSync(program, args).status === 0;

export const BASH = equipment("bash", succeeds("bash", "--version"));

/** The shell blocks under a heading, by the given names. A block that no name is left for fails the test. */
export function blocksUnder<Name extends string>(heading: string, ...names: Name[]): Record<Name, string> {
  const sections = readFileSync(join(root, "examples/deploy/README.md"), "utf8").split(/^## /m);
  const section = sections.find((one) => one.startsWith(`${heading}\n`)) ?? "";
  const blocks = [...section.matchAll(/```sh\n(.*?)```/gs)].map(([, block]) => block);
  if (blocks.length !== names.length) throw new Error(`${heading} has ${blocks.length} blocks, expected ${names}`);
  return Object.fromEntries(names.map((name, at) => [name, blocks[at]]));
}

export class Shell {
  readonly project = new Project();
  /** Without the developer's own settings, which could point the commands at a real cluster. */
  env = Object.fromEntries(Object.entries(this.project.env).filter(([name]) => !/^(VIEWSTAMP|COMPOSE)_/.test(name)));

  /** Returns the standard output, and throws if a command fails. Exported variables stay for the next script. */
  async run(script: string, cwd = this.project.folder): Promise<string> {
    // `set -e` ignores a failure in a list with `&&`, so the last status is checked too.
    const child = spawn("bash", ["-ec", `${script}\n[ $? = 0 ]\nenv -0 >&3`], {
      cwd,
      env: this.env,
      stdio: ["ignore", "pipe", "pipe", "pipe"],
      timeout: LIMIT_MS,
    });
    const [[code], out, err, variables] = await Promise.all([once(child, "exit"), ...child.stdio.slice(1).map(text)]);
    if (code !== 0) throw new Error(`${script.trim()}\nended with ${code}:\n${out}${err}`);
    const pairs = variables.split("\0").slice(0, -1);
    this.env = Object.fromEntries(pairs.map((pair) => pair.split(/=(.*)/s, 2)));
    return out.trim();
  }

  /** Installs this Node and the packed tarball under `prefix`, and puts both on the PATH. */
  async install(prefix = join(this.project.folder, "global")): Promise<void> {
    mkdirSync(join(prefix, "bin"), { recursive: true });
    copyFileSync(process.execPath, join(prefix, "bin/node"));
    await this.run(`umask 022
      npm install --global --prefix '${prefix}' --no-audit --no-fund --prefer-offline '${this.project.tarball()}'
      export PATH='${prefix}/bin':$PATH`);
  }
}
