// Writes test/compat/fixture with the released program and its client:
//
//   node --import tsx test/compat/make-fixture.ts
//
// The fixture stands for data that users already have. If it no longer opens, fix the code, not the fixture.
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { freePorts } from "../harness/ports.ts";
import { root } from "../runtimes.ts";
import { buildRelease, listOf, serve, serving } from "./release.ts";

const { cli, connect, connectLocks, kv, webSocket } = await buildRelease();
const fixture = join(root, "test/compat/fixture");
const folder = mkdtempSync(join(tmpdir(), "viewstamp-fixture-"));
const ids = ["a", "b", "c"];
const ports = await freePorts(ids.length);
const urls = Object.fromEntries(ids.map((id, index) => [id, `ws://127.0.0.1:${ports[index]}`]));
const cluster = Object.values(urls);
const nodes = ids.map((id) => serve(cli, id, urls, folder));
await Promise.all(nodes.map(serving));

const store = await connect({ cluster, machine: kv, transport: webSocket() });
const clientOf = (owner: string) => connectLocks({ cluster, owner, sessionTtlMs: 600_000, cache: { idleMs: 600_000 } });
const [holder, cacher, waiter] = await Promise.all(["holder", "cacher", "waiter"].map(clientOf));

/** Writes one of everything under a prefix. */
async function write(prefix: string): Promise<void> {
  await store.put({ key: `${prefix}/text`, value: "grüße 🔒" });
  await store.put({ key: `${prefix}/bytes`, value: Uint8Array.of(0, 10, 13, 10, 255) });
  await store.put({ key: `${prefix}/deleted`, value: "gone" });
  await store.delete(`${prefix}/deleted`);
  await holder!.acquire(`${prefix}/held`);
  await holder!.acquire(`${prefix}/shared`, { mode: "shared" });
  await waiter!.acquire(`${prefix}/shared`, { mode: "shared" });
  waiter!.acquire(`${prefix}/held`).catch(() => {});
  await cacher!.request(`${prefix}/cached`, () => {});
  await holder!.runOnce(`${prefix}/claim`, { ttlMs: 86_400_000 }, () => {});
}

await write("snapshot");
await store.put({ key: "long", value: "long text ".repeat(120) });
const hasSnapshot = (id: string) => readdirSync(join(folder, id)).some((name) => name.includes("snap"));
for (let n = 0; !ids.every(hasSnapshot); n++) await store.put({ key: `filler/${n % 20}`, value: `${n} `.repeat(30) });
await write("tail");

const { entries } = await store.list({ limit: 1000 });
const { held, pending } = await holder!.query({ showsKept: true });
const expected = {
  urls,
  entries: entries.map(({ key, value, version }) => ({
    key,
    value: typeof value === "string" ? value : [...value],
    version,
  })),
  held: held.map(({ name, mode, owner, clientId, token }) => ({ name, mode, owner, clientId, token: String(token) })),
  pending: pending.map(({ name, mode, owner, clientId }) => ({ name, mode, owner, clientId })),
};

rmSync(fixture, { recursive: true, force: true });
mkdirSync(fixture);
execFileSync(process.execPath, [cli, "snapshot", "save", join(fixture, "state.backup"), "--cluster", listOf(urls)]);
for (const node of nodes) node.signal("SIGKILL");
await Promise.all(nodes.map(({ exited }) => exited));
// The directory lock names a process and a host, which mean nothing elsewhere.
const isData = (path: string) => !basename(path).toLowerCase().startsWith("lock");
for (const id of ids) cpSync(join(folder, id), join(fixture, id), { recursive: true, filter: isData });
writeFileSync(join(root, "test/compat/expected.json"), `${JSON.stringify(expected, undefined, 2)}\n`);
rmSync(folder, { recursive: true });
process.exit();
