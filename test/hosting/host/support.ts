import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { VERSION } from "../../../src/kernel/protocol/release.ts";
import { webSocket } from "../../../transports/websocket.ts";
import { freePorts } from "../../harness/ports.ts";
import { until } from "../../harness/until.ts";
import { openPatiently } from "./open.ts";

const folder = mkdtempSync(join(tmpdir(), "viewstamp-host-"));
process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
let directories = 0;
const handles = [];

export const newDirectory = () => join(folder, `data-${++directories}`);

/** Opens a handle that `closeAll` closes, and collects its node's events. */
export async function opened(options) {
  const events = [];
  const mayOutliveNode = options.cluster !== undefined || options.shared;
  const app = await openPatiently({
    observer: (event) => events.push(event),
    onTrouble: () => {},
    ...(mayOutliveNode && { closeMs: 100 }),
    ...options,
  });
  handles.push(app);
  return Object.assign(app, { events });
}

/** A transport keeps the node in this thread. A thread of its own would load all the sources again. */
export const openedHere = (options) => opened({ transport: webSocket(), ...options });

/** Each advice is given only once in a process. */
export const forgetAdvice = () => delete globalThis[Symbol.for(`viewstamp ${VERSION} advice`)];

export async function withVariables(variables, run) {
  Object.assign(process.env, variables);
  try {
    return await run();
  } finally {
    for (const name of Object.keys(variables)) delete process.env[name];
  }
}

export async function closeAll() {
  await Promise.all(handles.splice(0).map((app) => app.close({ graceMs: 0 })));
}

export async function clusterOf(...ids) {
  const ports = await freePorts(ids.length);
  return Object.fromEntries(ids.map((id, index) => [id, `ws://127.0.0.1:${ports[index]}`]));
}

export const hasMembers = (app, count) =>
  until(`${count} members`, async () => {
    const { members, active } = await app.node.status();
    return active && members.length === count;
  });
