/**
 * What the demo needs from this computer: the `viewstamp` CLI, runtimes for its nodes, and free ports.
 * @module
 */
import { spawnSync } from "node:child_process";
import { createServer } from "node:net";
import { relative } from "node:path";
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

/** How each runtime prints an expression, and runs TypeScript. */
const FLAGS = {
  node: { print: ["-p"], run: [] },
  bun: { print: ["-p"], run: [] },
  deno: { print: ["eval", "-p"], run: ["run", "--no-check", "--allow-all"] },
};
type Name = keyof typeof FLAGS;

/** Bun and Deno also report a version of Node. */
const nameOf = (versions: object): Name => ("bun" in versions ? "bun" : "deno" in versions ? "deno" : "node");
const ownName = nameOf(process.versions);

export const cliCommand: string = isClone
  ? [ownName, ...FLAGS[ownName].run, relative(process.cwd(), program)].join(" ")
  : "npx viewstamp";

/** Node, Bun and Deno. The one that runs this program takes the place of any that is not on the PATH. */
export function runtimes(): Runtime[] {
  const own = runtimeAt(process.execPath, process.versions);
  return (["node", "bun", "deno"] as const).map((name) => (name === ownName ? own : (find(name) ?? own)));
}

function runtimeAt(binary: string, versions: typeof process.versions): Runtime {
  const name = nameOf(versions);
  return { name, version: versions[name]!, command: [binary, ...FLAGS[name].run] };
}

/** Asks for the real binary, because killing a wrapper from npm would leave the runtime alive. */
function find(name: Name): Runtime | undefined {
  const { status, stdout } = spawnSync(
    name,
    [...FLAGS[name].print, "JSON.stringify([process.execPath, process.versions])"],
    {
      encoding: "utf8",
      env: { ...process.env, NO_COLOR: "1" },
    },
  );
  return status === 0 ? runtimeAt(...(JSON.parse(stdout) as Parameters<typeof runtimeAt>)) : undefined;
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
