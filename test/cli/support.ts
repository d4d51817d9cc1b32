// The program against real nodes, on the runtime that runs the test. A command or a node gets its own process only if
// that process is the subject.
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import * as assert from "uvu/assert";
import { commands } from "../../src/cli/command-list.ts";
import { runCli } from "../../src/cli/run.ts";
import { builtInMachines } from "../../src/hosting/host/machines.ts";
import { type Replica, type ReplicaOptions, startReplica } from "../../src/hosting/setup/replica.ts";
import { declareCommand } from "../../src/kernel/storage/file/owner.ts";
import { memoryStorage } from "../../src/kernel/storage/memory.ts";
import { Child } from "../harness/child.ts";
import { PATIENT_NODE } from "../harness/patient.ts";
import { freePorts } from "../harness/ports.ts";
import { commandFor } from "../harness/program.ts";
import { until } from "../harness/until.ts";
import { HANG_MS, within } from "../harness/within.ts";
import { root, thisRuntime } from "../runtimes.ts";
import { recordingTerminal } from "./recording-terminal.ts";

/** The suites of a process share it, so each fills it only while it runs, and ends with `cleanUp`. */
export const folder: string = mkdtempSync(join(tmpdir(), "viewstamp-cli-"));
process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
const children: Child[] = [];
const nodes: Replica[] = [];

/** For a command that talks to another process, which the paced clock does not wait for. */
export const PATIENTLY = ["--timeout-ms", `${HANG_MS}`];
/** For `lock` and `elect` in their own process. A lock that they fail to release outlasts the test's wait. */
export const LONG_TTL = ["--ttl-ms", "600000"];

export interface Ended {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

export function viewstamp(...args: string[]): Promise<Ended> {
  return viewstampWith({}, ...args);
}

/** Runs a command with exactly these environment variables. */
export async function viewstampWith(variables: Record<string, string>, ...args: string[]): Promise<Ended> {
  const { terminal, data, messages } = recordingTerminal();
  const ended = runCli(args, commands, terminal, variables);
  const code = await within(`viewstamp ${args.join(" ")} ends`, ended);
  // `serve` marks every later lock file of its process.
  declareCommand(undefined);
  return { code, out: data.join("\n"), err: messages.join("\n") };
}

export function start(...args: string[]): Child {
  const child = new Child(args.join(" "), thisRuntime(), join(root, "src/cli/main.ts"), args);
  children.push(child);
  return child;
}

/** Runs a command in this process with this standard input. */
export async function fed(input: string | Uint8Array, ...args: string[]): Promise<Ended> {
  const stdin = Object.getOwnPropertyDescriptor(process, "stdin")!;
  Object.defineProperty(process, "stdin", { value: Readable.from([Buffer.from(input)]), configurable: true });
  try {
    return await viewstamp(...args);
  } finally {
    Object.defineProperty(process, "stdin", stdin);
  }
}

/** Runs a command in its own process with this standard input. Its output is returned as bytes. */
export function piped(
  input: string | Uint8Array,
  ...args: string[]
): Promise<{ code: number | null; out: Buffer; err: string }> {
  const [binary = "", ...before] = commandFor(thisRuntime(), join(root, "src/cli/main.ts"));
  return new Promise((resolve) => {
    const child = execFile(binary, [...before, ...args], { encoding: "buffer", timeout: HANG_MS }, (_, out, err) =>
      resolve({ code: child.exitCode, out, err: String(err) }),
    );
    child.stdin!.on("error", () => {}).end(input);
  });
}

/** Writes a file into the suite's folder and returns its path. */
export function fileWith(name: string, content: string | Uint8Array): string {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

/** A process of its own whose standard output has no reader after the first line. */
export async function startUnread(...args: string[]): Promise<ChildProcess> {
  const [binary = "", ...before] = commandFor(thisRuntime(), join(root, "src/cli/main.ts"));
  const child = spawn(binary, [...before, ...args], {
    stdio: ["pipe", "pipe", "ignore"],
  });
  await within("a first line", once(child.stdout, "data"));
  child.stdout.destroy();
  return child;
}

/** The exit code of a process of its own that has no reader on this stream. */
export async function unheard(stream: "stdout" | "stderr", ...args: string[]): Promise<unknown> {
  const [binary = "", ...before] = commandFor(thisRuntime(), join(root, "src/cli/main.ts"));
  const child = spawn(binary, [...before, ...args], {
    stdio: ["ignore", stream === "stdout" ? "pipe" : "ignore", stream === "stderr" ? "pipe" : "ignore"],
  });
  child[stream]?.destroy();
  return (await within(`viewstamp ${args.join(" ")} ends`, once(child, "exit")))[0];
}

export async function freeUrl(): Promise<string> {
  const [port] = await freePorts(1);
  return `ws://127.0.0.1:${port}`;
}

/** Starts a node in this process, with the machines of `serve`. */
export async function startNode(
  options: Pick<ReplicaOptions, "id" | "cluster"> & Partial<ReplicaOptions>,
): Promise<Replica> {
  const usual = { machines: builtInMachines, storage: memoryStorage(), observer() {}, ...PATIENT_NODE };
  const node = await startReplica({ ...usual, ...options });
  nodes.push(node);
  return node;
}

/** Starts a cluster of one node in this process, and waits until it takes requests. */
export async function oneNode(options: Partial<ReplicaOptions> = {}): Promise<[url: string, node: Replica]> {
  const url = await freeUrl();
  const node = await startNode({ id: "a", cluster: { a: url }, ...options });
  await until("a takes requests", async () => (await node.status()).active);
  return [url, node];
}

/** Like `oneNode`, with `serve` in its own process. */
export async function serve(...args: string[]): Promise<[url: string, node: Child]> {
  const url = await freeUrl();
  const node = start("serve", "--id", "a", "--cluster", `a=${url}`, "--json", "--with-parent", ...args);
  const active = node.waitFor(({ event }) => event === "active");
  await within("a takes requests", active).catch((error: Error) => {
    throw new Error(`${error.message}\n${node.complaints}`);
  });
  return [url, node];
}

export function saysOnly({ code, out, err }: Ended, expected: number, text: RegExp): void {
  assert.is(code, expected, err);
  assert.is(out, "");
  assert.match(err, text);
  assert.not.match(err, /\n\s+at /, "no stack");
}

/** Ends every process and node, and removes every file. */
export async function cleanUp(): Promise<void> {
  for (const child of children) child.signal("SIGKILL");
  await Promise.all([...children.splice(0).map(({ exited }) => exited), ...nodes.splice(0).map((node) => node.stop())]);
  for (const name of readdirSync(folder)) rmSync(join(folder, name), { recursive: true, force: true });
}
