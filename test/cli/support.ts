// The program against real nodes, on the runtime that runs the test. Commands run in this process, nodes in their own.
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { commands } from "../../src/cli/command-list.ts";
import { runCli } from "../../src/cli/run.ts";
import { Child } from "../harness/child.ts";
import { freePorts } from "../harness/ports.ts";
import { commandFor } from "../harness/program.ts";
import { PROCESS_START_MS, within } from "../harness/within.ts";
import { root, thisRuntime } from "../runtimes.ts";
import { recordingTerminal } from "./recording-terminal.ts";

export const folder: string = mkdtempSync(join(tmpdir(), "viewstamp-cli-"));
const children: Child[] = [];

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
  return { code, out: data.join("\n"), err: messages.join("\n") };
}

export function start(...args: string[]): Child {
  const child = new Child(args.join(" "), thisRuntime(), join(root, "src/cli/main.ts"), args);
  children.push(child);
  return child;
}

/** Runs a command in its own process with this standard input. Its output is returned as bytes. */
export function piped(
  input: string | Uint8Array,
  ...args: string[]
): { code: number | null; out: Buffer; err: string } {
  const [binary = "", ...before] = commandFor(thisRuntime(), join(root, "src/cli/main.ts"));
  const { status, stdout, stderr } = spawnSync(binary, [...before, ...args], { input, timeout: PROCESS_START_MS });
  return { code: status, out: stdout, err: String(stderr) };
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

/** Starts a node of a cluster of its own, and waits until it takes requests. */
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

/** Ends every process and removes every file. */
export async function cleanUp(): Promise<void> {
  for (const child of children) child.signal("SIGKILL");
  await Promise.all(children.map(({ exited }) => exited));
  rmSync(folder, { recursive: true, force: true });
}
