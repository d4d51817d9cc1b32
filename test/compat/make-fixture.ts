// Writes the fixture and the OpenAPI document of the last release, with that release's CLI and client:
//
//   node test/compat/make-fixture.ts
//
// The fixture stands for data that users already have. If it no longer opens, fix the code, not the fixture.
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { freePorts } from "../harness/ports.ts";
import { writeAgents } from "./fixture-agents.ts";
import { readJobs, writeJobs, writeNestedSagas, writeParent, writeSagas, writeSuspendedJobs } from "./fixture-jobs.ts";
import { writeMarket } from "./fixture-market.ts";
import { writePlain } from "./fixture-plain.ts";
import { writeTables } from "./fixture-tables.ts";
import { buildRelease, LAST_RELEASE, listOf, RELEASES, serve, serving } from "./release.ts";

const { fixture, expected: expectedFile } = RELEASES[LAST_RELEASE];
if (existsSync(expectedFile)) throw new Error(`${LAST_RELEASE} already has its fixture`);
const built = await buildRelease(LAST_RELEASE);
const { cli, connect, connectJobs, connectLocks, kv, webSocket } = built;
const folder = mkdtempSync(join(tmpdir(), "viewstamp-fixture-"));
const ids = ["a", "b", "c"];
const ports = await freePorts(ids.length);
const urls = Object.fromEntries(ids.map((id, index) => [id, `ws://127.0.0.1:${ports[index]}`]));
const cluster = Object.values(urls);
const nodes = ids.map((id) => serve(cli, id, urls, folder));
await Promise.all(nodes.map(serving));

const store = await connect({ cluster, machine: kv, transport: webSocket(), sessionTtlMs: 600_000 });
const cache = { idleMs: 600_000, minReuses: 0 };
const clientOf = (owner: string) => connectLocks({ cluster, owner, sessionTtlMs: 600_000, cache });
const [holder, cacher, waiter] = await Promise.all(["holder", "cacher", "waiter"].map(clientOf));

const jobs = await connectJobs({ cluster, sessionTtlMs: 600_000 });
const leases: Record<string, string> = {};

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
  await writeJobs(jobs, prefix);
  await writeSuspendedJobs(jobs, `${prefix}/steps`);
  await writeParent(jobs, `${prefix}/parents`);
  await writeSagas(jobs, `${prefix}/sagas`);
  await writeNestedSagas(jobs, `${prefix}/nested`);
  await store.put({ key: `${prefix}/expiring`, value: "soon", ttlMs: 86_400_000 });
  await store.compareAndSet({
    key: `${prefix}/lease`,
    value: "mine",
    version: 0,
    ttlMs: 86_400_000,
    neverEarly: true,
  });
  await store.put({ key: `${prefix}/ephemeral`, value: "mine", ephemeral: true });
  await store.put({ key: `${prefix}/fenced`, value: "guarded", fence: 7n });
  await store.transact({ writes: [{ key: `${prefix}/fenced-and-deleted`, delete: true, fence: 7n }] });
  await holder!.singleFlight(`${prefix}/flight`, { ttlMs: 86_400_000 }, () => prefix);
  leases[prefix] = (await post(`locks/${prefix}/leased`, { ttlMs: 600_000 })).lease;
  await post(
    "machines/kv/increment",
    { key: `${prefix}/count` },
    { "Idempotency-Key": prefix, "Idempotency-TTL-Ms": "3600000" },
  );
}

async function post(path: string, body: object, headers: Record<string, string> = {}) {
  const init = {
    method: "POST",
    headers: { "Content-Type": "application/json", ...headers },
    body: JSON.stringify(body),
  };
  const response = await fetch(`http://127.0.0.1:${ports[0]}/v1/${path}`, init);
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

// The segments after the first 64 KiB have the padded format.
for (let n = 0; n < 80; n++) await store.put({ key: "long", value: "x".repeat(1000) });
await write("snapshot");
await store.put({ key: "long", value: "long text ".repeat(120) });
const snapshotsOf = (id: string) => readdirSync(join(folder, id)).filter((name) => /^snapshot-\d+$/.test(name));
const earlier = new Map(ids.map((id) => [id, snapshotsOf(id)]));
const hasSnapshot = (id: string) => snapshotsOf(id).some((name) => !earlier.get(id)!.includes(name));
for (let n = 0; !ids.every(hasSnapshot); n++) await store.put({ key: `filler/${n % 20}`, value: `${n} `.repeat(30) });
await write("tail");

const { entries } = await store.list({ limit: 1000 });
const { held, pending } = await holder!.query({ showsKept: true });
const expected = {
  urls,
  leases,
  writtenAt: Date.now(),
  jobs: await readJobs(jobs, ["snapshot", "tail"]),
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
const openApi = await fetch(`http://127.0.0.1:${ports[0]}/v1/openapi.json`);
writeFileSync(join(fixture, "../released-openapi.json"), await openApi.text());
for (const node of nodes) node.signal("SIGKILL");
await Promise.all(nodes.map(({ exited }) => exited));
await writeTables(built, urls.a, join(folder, "tables"), join(fixture, "tables.backup"));
await writePlain(built, urls.b, join(folder, "plain"), join(fixture, "plain.backup"));
await writeAgents(built, urls.c, join(fixture, "agents.br"));
await writeMarket(built, urls.c, join(fixture, "market.br"));
// The directory lock names a process and a host, which mean nothing elsewhere.
const isData = (path: string) => !/^(lock|owner)/i.test(basename(path));
cpSync(folder, fixture, { recursive: true, filter: isData });
writeFileSync(expectedFile, `${JSON.stringify(expected, undefined, 2)}\n`);
rmSync(folder, { recursive: true });
process.exit();
