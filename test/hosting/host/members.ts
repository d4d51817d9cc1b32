// Runs member.ts, another process of a shared directory.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { commandFor } from "../../harness/program.ts";
import { within } from "../../harness/within.ts";
import { root, thisRuntime } from "../../runtimes.ts";
import { closeAll } from "./support.ts";

export const children = [];

/** `kill` is false for a child that has ended. */
export const killMembers = () =>
  Promise.all(children.splice(0).map((child) => child.kill("SIGKILL") && once(child, "exit")));
export const endAll = () => killMembers().then(closeAll);

/** Resolves, once the member serves, to a function that asks for its role. A thread costs time, so it is opt-in. */
export async function startMember(options, flags = []) {
  const [binary, ...args] = commandFor(thisRuntime(), join(root, "test/hosting/host/member.ts"));
  const child = spawn(binary, [...flags, ...args, JSON.stringify({ thread: false, ...options })], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  children.push(child);
  const lines = createInterface(child.stdout);
  const ask = async () => {
    child.stdin.write("\n");
    return JSON.parse(await within("the member answers", once(lines, "line")));
  };
  await ask();
  return ask;
}
