import { spawn } from "node:child_process";
import { once } from "node:events";
import { until } from "../harness/until.ts";
import { getRuntime, root } from "../runtimes.ts";

/** Runs a file of an example, until it is disposed of. */
export function startExample(file: string, env: Record<string, string> = { PORT: "0" }) {
  const [node, ...flags] = getRuntime("node").command;
  const options = { cwd: root, env: { ...process.env, ...env }, stdio: ["ignore", "pipe", "pipe"] };
  const child = spawn(node, [...flags, `examples/${file}`], options);
  const ended = once(child, "close");
  const program = {
    output: "",
    /** Waits for the pattern in the output, and gives its first group. */
    async printed(pattern: RegExp): Promise<string> {
      const describe = () => `${pattern} in ${program.output}`;
      return (await until(describe, () => pattern.exec(program.output)))[1];
    },
    /** Uses the command that main.ts has printed last. */
    async killCopy(id: string, signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
      process.kill(Number(await program.printed(new RegExp(`^[^]*\\b${id}: .*kill -9 (\\d+)`))), signal);
    },
    /** Sends SIGTERM, and gives the exit code. */
    async stop(): Promise<number | null> {
      child.kill();
      return (await ended)[0];
    },
    [Symbol.asyncDispose]: () => program.stop(),
  };
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (program.output += text));
  return program;
}
