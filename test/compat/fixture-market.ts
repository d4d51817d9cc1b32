// A directory and a backup with the machines of recorded-market.ts, from 0.16.0 on. The archive also has what the release
// answered, because the replay of the log must draw the same random numbers.
import { execFile } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import * as assert from "uvu/assert";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { until } from "../harness/until.ts";
import type { Loose } from "../services/jobs/support.ts";
import { filesIn, saveArchive, unpack } from "./archive.ts";
import { marketOf, QUEUE, tillOf } from "./recorded-market.ts";

/** Takes the API of a release, or the current one. */
export const marketMachinesOf = (api: Loose): Loose[] => [marketOf(api), tillOf(api)];

export async function connectMarket(api: Loose, machines: Loose[], options: object): Promise<Loose> {
  const clients = { jobs: await api.connectJobs({ ...PATIENT_CLIENT, ...options }) };
  for (const machine of machines) clients[machine.name] = await api.connect({ ...PATIENT_CLIENT, ...options, machine });
  const close = async () => void (await Promise.all(Object.values(clients).map((client) => client.close())));
  return { ...clients, [Symbol.asyncDispose]: close };
}

async function trade({ jobs, market, till }: Loose, first: number): Promise<void> {
  const hasEnded = async (id: number) => (await market.draws()).some(([, { by }]) => by === `the end of ${id}`);
  await market.offer({ id: first, lastsMs: 1e12 }, { subject: "ada" });
  await market.offer({ id: first + 1, lastsMs: 1e12 });
  await market.withdraw(first, { subject: "bob" }).catch(() => {});
  await market.copy(undefined, { subject: "ada" });
  await jobs.configure(QUEUE, { maxWaiting: 1 });
  await market.offer({ id: first + 2, lastsMs: 1 }, { subject: "bob" });
  await until("a tick fills the queue", () => hasEnded(first + 2));
  await market.offer({ id: first + 3, lastsMs: 0 }, { subject: "bob" });
  await market.copy();
  assert.not(await hasEnded(first + 3), "the tick waits for the queue");
  await jobs.cancelAll(QUEUE, "waiting");
  await until("the tick runs", () => hasEnded(first + 3));
  for (const fails of [false, true]) await till.pay({ to: "ada", last: null, fails }).catch(() => {});
}

/** The first start is before the directory's snapshot. The second migrates the market, and is only in the log. */
export async function writeMarket(release: Loose, url: string, archive: string): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-fixture-"));
  const [data, copy] = [join(folder, "data"), join(folder, "copy")];
  const [market, till] = marketMachinesOf(release);
  const snapshots = () => readdirSync(data).filter((name) => /^snapshot-\d+$/.test(name));
  for (const version of [market.previous, market]) {
    const [storage, transport, machines] = [release.fileStorage(data), release.webSocket(), [version, till]];
    const options = { id: "a", cluster: { a: url }, machines, snapshotEveryBytes: 1e8 };
    await using _node = await release.startReplica({ ...options, storage, transport });
    await using clients = await connectMarket(release, machines, { cluster: [url], transport });
    if (version !== market) {
      await trade(clients, 0);
      // A state of up to 4 MiB would also be saved whenever commands pause.
      await clients.jobs.add("ballast", "x".repeat(4_300_000));
      continue;
    }
    await until("the migration", async () => (await clients.market.draws()).some(([, { by }]) => by === "migrate"));
    const before = snapshots();
    await trade(clients, 10);
    const visitor = await release.connect({ ...PATIENT_CLIENT, cluster: [url], transport, machine: market });
    await visitor.copy();
    await visitor.close();
    const expected = await readMarket(clients);
    unpack(filesIn(data), join(copy, "market"));
    assert.equal(snapshots(), before, "the tail is only in the log");
    const save = [release.cli, "snapshot", "save", join(copy, "market.backup"), "--cluster", url];
    await promisify(execFile)(process.execPath, save);
    saveArchive(archive, { files: filesIn(copy), expected });
  }
  rmSync(folder, { recursive: true });
}

async function readMarket({ market, till }: Loose) {
  return { draws: await market.draws(), lots: await market.lots(), till: await till.all() };
}

/** Each session that has ended since the recording has drawn further numbers. */
export async function checkMarket(clients: Loose, expected: Loose): Promise<void> {
  const found = await readMarket(clients);
  const later = found.draws.splice(expected.draws.length);
  assert.equal(found, expected);
  for (const [, { by }] of later) assert.is(by, "sessionEnded");
}
