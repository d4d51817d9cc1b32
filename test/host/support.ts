import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "../harness/ports.ts";
import { until } from "../harness/until.ts";
import { open } from "./open.ts";

const folder = mkdtempSync(join(tmpdir(), "viewstamp-host-"));
process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
let directories = 0;
const handles = [];

export const newDirectory = () => join(folder, `data-${++directories}`);

/** Opens a handle that `closeAll` closes, and collects its node's events. */
export async function opened(options) {
  const events = [];
  const app = await open({ observer: (event) => events.push(event), onTrouble: () => {}, closeMs: 100, ...options });
  handles.push(app);
  return Object.assign(app, { events });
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
