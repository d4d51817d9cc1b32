// Machines whose state fits into no snapshot: every replica meets that at the same place, so none may stop for it.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import {
  command,
  connect,
  defineMachine,
  memoryStorage,
  query,
  type ReplicaEvent,
  startCluster,
  startReplica,
} from "../../mod.ts";
import { downloadState } from "../../src/kernel/client/admin/backup.ts";
import { systemEnvironment } from "../../src/kernel/time/environment.ts";
import { memory, memoryNetwork } from "../../transports/memory.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../harness/patient.ts";
import { until } from "../harness/until.ts";
import { HANG_MS } from "../harness/within.ts";

type Nested = { inner?: Nested };
type State = { tree: Nested; count: number };

const depthOf = ({ inner }: Nested): number => (inner === undefined ? 0 : 1 + depthOf(inner));

const plainTrees = defineMachine({
  name: "trees",
  version: 1,
  init: (): State => ({ tree: {}, count: 0 }),
  commands: {
    grow: command(v.number(), (state: State, levels) => {
      for (let level = 0; level < levels; level++) state.tree = { inner: state.tree };
    }),
    fell: command(v.undefined(), (state: State) => {
      state.tree = {};
    }),
    count: command(v.string(), (state: State) => ++state.count),
  },
  queries: {
    counted: query(v.undefined(), (state: State) => state.count),
    depth: query(v.undefined(), (state: State) => depthOf(state.tree)),
  },
});

/** Only a machine that saves itself can reach such a state. */
const trees = defineMachine({
  ...plainTrees,
  snapshot: (state: State) => [{ ...state }].values(),
  restore: () => {
    const state: State = { tree: {}, count: 0 };
    return { chunk: (saved) => void Object.assign(state, saved), finish: () => state };
  },
});

function work(ms: number): void {
  const began = performance.now();
  while (performance.now() - began < ms);
}

const TEXT = "x".repeat(1000);

test("a plain state of any depth is saved", async () => {
  await using cluster = await startCluster({
    ...PATIENT_NODE,
    nodes: 1,
    machine: plainTrees,
    snapshotEveryBytes: 4096,
  });
  const client = await cluster.connect(PATIENT_CLIENT);
  await client.grow(200);
  for (let i = 0; i < 20; i++) await client.count(TEXT);
  assert.is((await cluster.status("a")).trouble, "");
  await cluster.kill("a");
  await cluster.restart("a");
  assert.is(await client.depth(), 200);
});

test("a state that cannot be encoded stops no replica: the log is kept, status says so, and all of it comes back", async () => {
  const told: string[] = [];
  const observer = (id: string, event: ReplicaEvent): void => {
    if (event.event === "warning") told.push(`${id}: ${event.text}`);
  };
  await using cluster = await startCluster({ machine: trees, snapshotEveryBytes: 4096, observer });
  const client = await cluster.connect(PATIENT_CLIENT);
  const write = async (): Promise<void> => {
    for (let i = 0; i < 20; i++) await client.count(TEXT);
  };
  const problemOf = async (id: string) => (await cluster.status(id)).trouble;
  await client.grow(200);
  await write();
  for (const id of cluster.ids) {
    await until(`the problem of ${id}`, async () =>
      /cannot take a snapshot.*log keeps growing/.test(await problemOf(id)),
    );
    assert.ok(told.some((text) => text.startsWith(`${id}: machine "trees" failed in snapshot: value.tree`)));
  }
  await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
  await Promise.all(cluster.ids.map((id) => cluster.restart(id)));
  assert.is(await client.counted(), 20);

  await client.fell();
  await write();
  for (const id of cluster.ids) await until(`${id} has no problem`, async () => (await problemOf(id)) === "");
});

test("a failed save at a pause is only a warning, and does not postpone the snapshot that the log needs", async () => {
  let warnings = 0;
  const observer = (_id: string, event: ReplicaEvent): void => {
    if (event.event === "warning" && event.text.includes("failed in snapshot")) warnings++;
  };
  await using cluster = await startCluster({
    ...PATIENT_NODE,
    nodes: 1,
    machine: trees,
    snapshotEveryBytes: 8192,
    observer,
  });
  const client = await cluster.connect(PATIENT_CLIENT);
  await client.grow(200);
  await client.count(TEXT.repeat(5));
  await until("the save at the pause", () => warnings > 0);
  assert.is((await cluster.status("a")).trouble, "");
  await client.count(TEXT.repeat(5));
  await until("the problem", async () => (await cluster.status("a")).trouble.includes("cannot take a snapshot"));
});

test("what a copy of a state in one piece has cost is in the status", async () => {
  const slow = defineMachine({
    name: "slow",
    version: 1,
    init: () => ({}),
    commands: {},
    snapshot: () => {
      work(30);
      return [1].values();
    },
    restore: () => ({ chunk: () => {}, finish: () => ({}) }),
  });
  await using cluster = await startCluster({ ...PATIENT_NODE, nodes: 1, machine: slow });
  const { urls, transport } = cluster;
  await downloadState({
    cluster: urls,
    transport,
    environment: systemEnvironment,
    timeoutMs: HANG_MS,
    take: async () => {},
  });
  const { snapshotPauseMs } = await cluster.status("a");
  assert.ok(snapshotPauseMs >= 30, `${snapshotPauseMs} ms`);
});

test("what it costs to try a migration of a state in one piece is in the status, also where no snapshot was ever taken", async () => {
  const definition = {
    name: "slow",
    init: () => ({ count: 0 }),
    commands: { count: command(v.undefined(), (state: { count: number }) => ++state.count) },
    snapshot: ({ count }: { count: number }) => {
      work(30);
      return [count].values();
    },
    restore: () => ({ chunk: () => {}, finish: () => ({ count: 0 }) }),
  };
  const first = defineMachine({ ...definition, version: 1 });
  const migrate = (state: { count: number }) => state;
  const second = defineMachine({ ...definition, version: 2, previous: first, migrate });
  const cluster = { a: "memory://a" };
  const common = { id: "a", cluster, storage: memoryStorage(), transport: memory(memoryNetwork()) };
  const before = await startReplica({ ...common, machine: first });
  const client = await connect({
    cluster: [before.url],
    machine: first,
    transport: common.transport,
    ...PATIENT_CLIENT,
  });
  await client.count();
  await Promise.all([client.close(), before.stop()]);
  let upgraded = (): void => {};
  const isUpgraded = new Promise<void>((resolve) => (upgraded = resolve));
  const observer = ({ event }: ReplicaEvent): void => {
    if (event === "upgraded") upgraded();
  };
  await using after = await startReplica({ ...common, machine: second, observer });
  await isUpgraded;
  const { restorePauseMs } = await after.status();
  assert.ok(restorePauseMs >= 30, `${restorePauseMs} ms`);
});

test("a bug in a machine is told with its place in the code", async () => {
  const told: string[] = [];
  const buggy = defineMachine({
    name: "buggy",
    version: 1,
    init: () => ({}),
    commands: {
      fail: command(v.undefined(), () => {
        throw new Error("a bug");
      }),
    },
  });
  const observer = (_id: string, event: ReplicaEvent): void => {
    if (event.event === "warning") told.push(event.text);
  };
  await using cluster = await startCluster({ ...PATIENT_NODE, nodes: 1, machine: buggy, observer });
  const client = await cluster.connect(PATIENT_CLIENT);
  const failure = await client.fail().catch((error) => error);
  assert.is(failure.code, "MachineFailed");
  assert.match(told.join(), /^machine "buggy" failed in fail at 1\.\d+: a bug \(at .*unsavable\.test\.ts/);
});

test("a node whose machine cannot restore its own snapshot says so, not that it is of other machines", async () => {
  let isBroken = false;
  const fussy = defineMachine({
    name: "fussy",
    version: 1,
    init: () => ({ count: 0 }),
    commands: { count: command(v.string(), (state) => ++state.count) },
    snapshot: ({ count }) => {
      work(2);
      return [count].values();
    },
    restore: () => {
      if (isBroken) throw new Error("a bug in restore");
      return { chunk: () => {}, finish: () => ({ count: 0 }) };
    },
  });
  await using cluster = await startCluster({ ...PATIENT_NODE, nodes: 1, machine: fussy, snapshotEveryBytes: 1024 });
  const client = await cluster.connect(PATIENT_CLIENT);
  while ((await cluster.status("a")).snapshotPauseMs === 0) await client.count(TEXT);
  await cluster.kill("a");
  isBroken = true;
  const refusal = await cluster.restart("a").catch((error) => error);
  assert.is(refusal.code, "MachineFailed");
  assert.match(refusal.message, 'restore of machine "fussy" failed: a bug in restore');
});

test.run();
