// Data directories and a backup file written by each earlier release open with nothing lost. See make-fixture.ts.
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  command,
  connect,
  defineMachine,
  MachineError,
  query,
  startReplica,
  Table,
  type Transport,
  VersionedMap,
} from "../../mod.ts";
import { connectJobs, viewstampJobs } from "../../src/entry/jobs.ts";
import { kv } from "../../src/entry/kv.ts";
import { connectLocks, locks } from "../../src/entry/locks.ts";
import { builtInMachines } from "../../src/hosting/host/machines.ts";
import { ROLLBACK_FLOOR } from "../../src/kernel/protocol/release.ts";
import { fileStorage } from "../../src/kernel/storage/file.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";
import { viewstamp } from "../scenarios/program-nodes.ts";
import { loadArchive, unpack } from "./archive.ts";
import { agentMachinesOf, checkAgents, connectAgents, finishAgents } from "./fixture-agents.ts";
import {
  finishJobs,
  finishNestedSagas,
  finishParent,
  finishSagas,
  finishSuspendedJobs,
  readJobs,
} from "./fixture-jobs.ts";
import { checkMarket, connectMarket, marketMachinesOf } from "./fixture-market.ts";
import { checkPlain, clubOf } from "./fixture-plain.ts";
import { checkTables, ledgerOf } from "./fixture-tables.ts";
import { isAtLeast, listOf, RELEASES, type ReleaseName } from "./release.ts";
import { inMemory, restoreDate, setDate } from "./surroundings.ts";

const API = {
  command,
  connect,
  connectJobs,
  defineMachine,
  kv,
  locks,
  MachineError,
  query,
  Table,
  VersionedMap,
  viewstampJobs,
};
let folder: string;
/** The HTTP handler of the node that started last. */
let serveHttp: (request: Request) => Promise<Response>;

/** Unless `isThorough`, each directory and backup is only opened and read. */
export function testStoredData(releases: readonly ReleaseName[], isThorough: boolean): void {
  test.before.each(() => {
    folder = mkdtempSync(join(tmpdir(), "viewstamp-compat-"));
  });
  test.after.each(() => {
    restoreDate();
    rmSync(folder, { recursive: true, force: true });
  });
  for (const release of releases) testFixtureOf(release, isThorough);
  test.run();
}

async function overHttp(method: string, path: string, body?: object, headers = {}) {
  const request = new Request(`http://127.0.0.1/v1/${path}`, { method, headers, body: JSON.stringify(body) });
  return (await serveHttp(request)).json();
}

function testFixtureOf(release: ReleaseName, isThorough: boolean): void {
  const { fixture } = RELEASES[release];
  const expected = JSON.parse(readFileSync(RELEASES[release].expected, "utf8"));
  const ids = Object.keys(expected.urls);
  const cluster: string[] = Object.values(expected.urls);

  async function withNodes(
    running: readonly string[],
    work: (transport: Transport) => Promise<void>,
    date = expected.writtenAt,
    upgradeAfterMs?: number,
  ): Promise<void> {
    if (date !== undefined) setDate(date + 60_000);
    const transport = inMemory((fetch) => (serveHttp = fetch));
    // Restarted nodes form a view only once they suspect the old primary, so they keep the default `suspectMs`.
    const options = { cluster: expected.urls, machines: builtInMachines, transport, upgradeAfterMs };
    const replicas = await Promise.all(
      running.map((id) => startReplica({ ...options, id, storage: fileStorage(join(folder, id)) })),
    );
    try {
      await work(transport);
    } finally {
      await Promise.all(replicas.map((replica) => replica.stop()));
    }
  }

  async function hasEverything(transport: Transport): Promise<void> {
    const store = await connect({ ...PATIENT_CLIENT, cluster, transport, machine: kv });
    const locking = await connectLocks({ ...PATIENT_CLIENT, cluster, transport, cache: false });
    try {
      const { entries } = await store.list({ limit: 1000 });
      assert.equal(
        entries.map(({ key, value, version }) => ({
          key,
          value: typeof value === "string" ? value : [...value],
          version,
        })),
        expected.entries,
      );
      const { held, pending } = await locking.query({ showsKept: true });
      assert.equal(
        held.map(({ name, mode, owner, clientId, token }) => ({ name, mode, owner, clientId, token: String(token) })),
        expected.held,
      );
      assert.equal(
        pending.map(({ name, mode, owner, clientId }) => ({ name, mode, owner, clientId })),
        expected.pending,
      );
      for (const prefix of ["snapshot", "tail"]) {
        assert.equal(await locking.runOnce(`${prefix}/claim`, { ttlMs: 1000 }, () => {}), { ran: false });
        assert.is(await locking.request(`${prefix}/held`, { ifAvailable: true }, (lock) => lock), null);
        if (release === "0.1.0") continue;
        assert.ok((await store.getWithTtl(`${prefix}/expiring`))!.expiresInMs! > 23 * 3_600_000);
        for (const key of [`${prefix}/fenced`, `${prefix}/fenced-and-deleted`])
          assert.is(await store.put({ key, value: "stale", fence: 6n }).catch(({ code }) => code), "Fenced");
        assert.is(await locking.singleFlight(`${prefix}/flight`, { ttlMs: 0 }, () => "computed again"), prefix);
        const renewed = await overHttp("PUT", `leases/${expected.leases[prefix]}`);
        assert.is(renewed.token, expected.held.find(({ name }) => name === `${prefix}/leased`).token);
        const again = await overHttp(
          "POST",
          "machines/kv/increment",
          { key: `${prefix}/count` },
          { "Idempotency-Key": prefix },
        );
        assert.is(again.value, 1, "the stored answer");
      }
      const token = await locking.request("new", (lock) => lock.token);
      for (const old of expected.held) assert.ok(token > BigInt(old.token), `token ${token} follows ${old.token}`);
    } finally {
      await Promise.all([store.close(), locking.close()]);
    }
    if (expected.jobs === undefined) return;
    await using jobs = await connectJobs({ ...PATIENT_CLIENT, cluster, transport });
    const rows = await readJobs(jobs, ["snapshot", "tail"]);
    // Later releases may add members.
    assert.equal(
      rows,
      expected.jobs.map((row, at) => ({ ...rows[at], ...row })),
    );
  }

  if (isThorough && expected.jobs !== undefined)
    test(`${release}: the stored jobs run, and the schedules fire when they are due`, async () => {
      cpSync(fixture, folder, { recursive: true });
      await withNodes(ids, async (transport) => {
        await using jobs = await connectJobs({ ...PATIENT_CLIENT, cluster, transport });
        for (const queue of ["snapshot", "tail"]) await finishJobs(jobs, queue);
      });
      const { nextAt } = expected.jobs.find(({ name }) => name === "snapshot/every");
      const firesSlot = async (transport: Transport) => {
        await using jobs = await connectJobs({ ...PATIENT_CLIENT, cluster, transport });
        const fired = new Promise((resolve) => jobs.work("snapshot", ({ slot }) => slot && resolve(slot)));
        assert.is(await within("the schedule fires", fired), nextAt);
      };
      await withNodes(ids, firesSlot, nextAt);
    });

  if (isThorough && isAtLeast(release, "0.4.0"))
    test(`${release}: sleeping and waiting jobs continue after their recorded steps`, async () => {
      cpSync(fixture, folder, { recursive: true });
      const continues = async (transport: Transport) => {
        await using jobs = await connectJobs({ ...PATIENT_CLIENT, cluster, transport });
        for (const queue of ["snapshot/steps", "tail/steps"])
          await within("the jobs finish", finishSuspendedJobs(jobs, queue));
      };
      await withNodes(ids, continues, expected.writtenAt + 2 * 86_400_000);
    });

  if (isThorough && isAtLeast(release, "0.5.0"))
    test(`${release}: a parent keeps the outcomes of its children, and gets that of the unfinished one`, async () => {
      cpSync(fixture, folder, { recursive: true });
      await withNodes(ids, async (transport) => {
        await using jobs = await connectJobs({ ...PATIENT_CLIENT, cluster, transport });
        for (const queue of ["snapshot/parents", "tail/parents"])
          await within("the parent finishes", finishParent(jobs, queue));
      });
    });

  if (isThorough && isAtLeast(release, "0.6.0"))
    test(`${release}: stored sagas run the undos that they owe, and no others`, async () => {
      cpSync(fixture, folder, { recursive: true });
      const undoes = async (transport: Transport) => {
        await using jobs = await connectJobs({ ...PATIENT_CLIENT, cluster, transport });
        for (const queue of ["snapshot/sagas", "tail/sagas"]) await within("the sagas end", finishSagas(jobs, queue));
      };
      await withNodes(ids, undoes, expected.writtenAt + 2 * 3_600_000);
    });

  if (isAtLeast(release, "0.6.0"))
    test(`${release}: the tables of a directory and of a backup open whole, twice`, () =>
      opensTwice("tables", expected.urls.a, ledgerOf(API), checkTables));

  if (isAtLeast(release, "0.14.0"))
    test(`${release}: the plain state of a directory and of a backup opens with its aliases, twice`, () =>
      opensTwice("plain", expected.urls.b, clubOf(API), checkPlain));

  if (isAtLeast(release, "0.15.0"))
    test(`${release}: streams, large values, tags, onEnd, job.call and each kind of value open whole, twice`, async () => {
      const [a, machines] = [expected.urls.c, agentMachinesOf(API)];
      unpack(loadArchive(join(fixture, "agents.br")), folder);
      await copyAndRestore(folder, "agents", a);
      for (const name of ["copied", "restored"])
        for (const work of [checkAgents, finishAgents]) {
          setDate(expected.writtenAt + 3_600_000);
          const [transport, storage] = [inMemory(), fileStorage(join(folder, name))];
          await using _node = await startReplica({ id: "a", cluster: { a }, machines, transport, storage });
          await using clients = await connectAgents(API, machines, { cluster: [a], transport });
          await within(`${work.name} of the ${name} data`, work(clients));
        }
    });

  if (isAtLeast(release, "0.16.0"))
    test(`${release}: subjects, indexes and drawn numbers open whole, before and after the switch`, async () => {
      const [a, machines] = [expected.urls.c, marketMachinesOf(API)];
      const recording = loadArchive(join(fixture, "market.br"));
      unpack(recording.files, folder);
      await copyAndRestore(folder, "market", a);
      for (const name of ["copied", "restored"])
        for (const upgradeAfterMs of [Infinity, 0, 0]) {
          setDate(expected.writtenAt + 3_600_000);
          const [transport, storage] = [inMemory(), fileStorage(join(folder, name))];
          await using node = await startReplica({
            id: "a",
            cluster: { a },
            machines,
            transport,
            storage,
            upgradeAfterMs,
          });
          await using clients = await connectMarket(API, machines, { cluster: [a], transport });
          if (upgradeAfterMs === 0) await until("the switch", async () => (await node.status()).hold === undefined);
          await checkMarket(clients, recording.expected);
        }
    });

  async function copyAndRestore(source: string, part: string, a: string): Promise<void> {
    cpSync(join(source, part), join(folder, "copied"), { recursive: true });
    const target = ["--cluster", `a=${a}`, "--data", `a=${join(folder, "restored")}`];
    const { code, err } = await viewstamp("snapshot", "restore", join(source, `${part}.backup`), ...target);
    assert.is(code, 0, err);
  }

  async function opensTwice(part: string, a: string, machine, check): Promise<void> {
    await copyAndRestore(fixture, part, a);
    for (const name of ["copied", "copied", "restored", "restored"]) {
      const [transport, storage] = [inMemory(), fileStorage(join(folder, name))];
      await using _node = await startReplica({ id: "a", cluster: { a }, machines: [machine], transport, storage });
      await using client = await connect({ ...PATIENT_CLIENT, cluster: [a], transport, machine });
      await check(client);
    }
  }

  if (isThorough && isAtLeast(release, "0.7.0"))
    test(`${release}: stored sagas know their nested steps, and their steps without an undo`, async () => {
      cpSync(fixture, folder, { recursive: true });
      await withNodes(ids, async (transport) => {
        await using jobs = await connectJobs({ ...PATIENT_CLIENT, cluster, transport });
        for (const queue of ["snapshot/nested", "tail/nested"])
          await within("the sagas end", finishNestedSagas(jobs, queue));
      });
    });

  test(`${release}: the fixture has held, shared and cached locks and waiters, before and after its snapshot`, () => {
    const names = (list: { name: string }[]) => [...new Set(list.map(({ name }) => name))].sort();
    const under = (...kinds: string[]) =>
      ["snapshot", "tail"].flatMap((prefix) => kinds.map((kind) => `${prefix}/${kind}`));
    assert.equal(names(expected.held), under("cached", "held", ...(release === "0.1.0" ? [] : ["leased"]), "shared"));
    assert.equal(names(expected.pending), under("held"));
  });

  test(`${release}: every data directory passes log verify`, async () => {
    cpSync(fixture, folder, { recursive: true });
    for (const id of ids) {
      const { code, out, err } = await viewstamp("log", "verify", join(folder, id));
      assert.is(code, 0, out + err);
    }
  });

  // Two of three nodes form a view only if both kept their data, so a directory that was discarded cannot go unnoticed.
  for (const running of [["a", "b"], ...(isThorough ? [["b", "c"]] : [])]) {
    test(`${release}: the directories of ${running.join(" and ")} open whole, and again after the current code has written to them`, async () => {
      cpSync(fixture, folder, { recursive: true });
      await withNodes(running, hasEverything);
      await withNodes(running, hasEverything);
    });
  }

  test(`${release}: the backup file restores whole`, () => restoresWhole(join(fixture, "state.backup")));

  if (!isThorough) return;

  if (isAtLeast(release, ROLLBACK_FLOOR.name))
    test(`${release}: upgradeAfterMs holds the switch`, async () => {
      cpSync(fixture, folder, { recursive: true });
      await withNodes(ids, hasEverything, undefined, Infinity);
    });
  else
    test(`${release}: upgradeAfterMs is refused until the data has switched, which the first call waits for`, async () => {
      cpSync(fixture, folder, { recursive: true });
      const refusal = await withNodes(["a"], async () => {}, undefined, 1).catch((error) => error);
      assert.is(refusal?.code, "InvalidOptions");
      assert.match(refusal.message, `Let viewstamp ${ROLLBACK_FLOOR.name} switch first`);
      await withNodes(ids, async (transport) => {
        await using store = await connect({ ...PATIENT_CLIENT, cluster, transport, machine: kv });
        const write = { key: "long", value: "kept", keep: true };
        assert.is((await store.transact({ writes: [write] })).done, true);
        await using jobs = await connectJobs({ ...PATIENT_CLIENT, cluster, transport });
        await jobs.pause("new", { group: "needs version 6" });
      });
      await withNodes(ids, async () => {}, undefined, Infinity);
    });

  test(`${release}: a stopped directory is saved whole, and is not changed`, async () => {
    const [data, file] = [join(folder, "stopped"), join(folder, "backup")];
    cpSync(join(fixture, "a"), data, { recursive: true });
    const times = () => [".", ...readdirSync(data)].map((name) => statSync(join(data, name)).mtimeMs);
    const before = times();
    const { code, err } = await viewstamp("snapshot", "save", file, "--data", data);
    assert.is(code, 0, err);
    assert.match(err, "may be stale");
    assert.equal(times(), before);
    await restoresWhole(file);
  });

  async function restoresWhole(file: string): Promise<void> {
    const data = listOf(Object.fromEntries(ids.map((id) => [id, join(folder, id)])));
    const { code, err } = await viewstamp(
      "snapshot",
      "restore",
      file,
      "--cluster",
      listOf(expected.urls),
      "--data",
      data,
    );
    assert.is(code, 0, err);
    await withNodes(ids, hasEverything);
  }
}
