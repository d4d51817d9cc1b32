/**
 * What the demo needs from this computer: the `viewstamp` CLI, runtimes for its nodes, and free ports.
 * @module
 */
import { spawnSync } from "node:child_process";
import { createServer } from "node:net";
import { fileURLToPath } from "node:url";

export interface Runtime {
  readonly name: string;
  readonly version: string;
  /** Followed by a program and its arguments. */
  readonly command: readonly string[];
}

const library = import.meta.resolve("viewstamp");
/** In a clone of the repository, the CLI runs from its sources. */
const isClone = library.endsWith(".ts");

export const program: string = fileURLToPath(new URL(isClone ? "src/cli/main.ts" : "entry/cli.js", library));
export const cliCommand: string = isClone ? "node --import tsx src/cli/main.ts" : "npx viewstamp";

/** Node, Bun and Deno. Node takes the place of one that is not on the PATH. */
export function runtimes(): Runtime[] {
  const node = { name: "node", version: process.versions.node, command: [process.execPath, ...process.execArgv] };
  return [
    node,
    find("bun", ["-p"], []) ?? node,
    find("deno", ["eval", "-p"], ["run", "--no-check", "--allow-all"]) ?? node,
  ];
}

/** Asks for the real binary, because killing a wrapper from npm would leave the runtime alive. */
function find(name: string, print: string[], flags: string[]): Runtime | undefined {
  const code = `JSON.stringify([process.execPath, process.versions.${name}])`;
  const { status, stdout } = spawnSync(name, [...print, code], {
    encoding: "utf8",
    env: { ...process.env, NO_COLOR: "1" },
  });
  if (status !== 0) return undefined;
  const [binary, version] = JSON.parse(stdout) as [string, string];
  return { name, version, command: [binary, ...flags] };
}

/** Below the range of outgoing connections, so that none takes a port while its node is down. */
export async function freePorts(count: number): Promise<number[]> {
  const ports = new Set<number>();
  while (ports.size < count) {
    const port = 10_000 + Math.floor(Math.random() * 20_000);
    const isFree = await new Promise((resolve) => {
      const server = createServer().on("error", () => resolve(false));
      server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
    });
    if (isFree) ports.add(port);
  }
  return [...ports];
}
