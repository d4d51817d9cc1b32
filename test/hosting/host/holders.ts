// Runs holder.ts, and looks at what it has left. `endAll` of members.ts kills it.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { endAbandonedSessions } from "../../../src/hosting/host/session-notes.ts";
import { commandFor } from "../../harness/program.ts";
import { within } from "../../harness/within.ts";
import { root, thisRuntime } from "../../runtimes.ts";
import { children } from "./members.ts";

export async function startHolder(data, role, { prefix = [], mode = "" } = {}) {
  const [binary, ...args] = [
    ...prefix,
    ...commandFor(thisRuntime(), join(root, "test/hosting/host/holder.ts")),
    data,
    mode,
  ];
  const child = spawn(binary, args, { stdio: ["ignore", "pipe", "inherit"] });
  children.push(child);
  assert.is(`${await within("the holder", once(child.stdout, "data"))}`.trim(), role);
  return async () => {
    child.kill("SIGKILL");
    await once(child, "exit");
  };
}

export const isFree = (app, name) => app.locks.request(name, { ifAvailable: true }, (lock) => lock !== null);

export async function countExpired(data) {
  let count = 0;
  await endAbandonedSessions(data, readdirSync(data), { hasSession: () => true, expireSession: () => count++ });
  return count;
}
