// A new cluster from what one node has left: what clients were told is still true there.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { clusterFromSalvage, type NewCluster } from "../../../src/cli/offline/new-cluster.ts";
import { type Salvaged, salvage } from "../../../src/cli/offline/salvage.ts";
import type { AnyMachine } from "../../../src/kernel/machine/definitions/definition.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { makeEntry } from "../../../src/kernel/protocol/codec/entry-codec.ts";
import { LazyEntry } from "../../../src/kernel/protocol/codec/lazy-entry.ts";
import { encodeUpgrade } from "../../../src/kernel/protocol/codec/upgrade-body.ts";
import { encodeValue } from "../../../src/kernel/protocol/codec/values.ts";
import type { Entry } from "../../../src/kernel/protocol/entry.ts";
import { ViewstampError } from "../../../src/kernel/protocol/errors.ts";
import type { MachineVersion } from "../../../src/kernel/protocol/machine.ts";
import { ORIGIN, type Viewstamp } from "../../../src/kernel/protocol/view.ts";
import { ReplicatedState } from "../../../src/kernel/rsm/state/state.ts";
import { run, runAsync } from "../../../src/kernel/storage/steps.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { askState } from "../../../src/testing/simulator/oracle/replay.ts";
import { rejection } from "../../harness/rejection.ts";
import { CrashDisk } from "../../kernel/storage/crash-disk.ts";
import { commit, open, write, writeChunk } from "../../kernel/storage/drive.ts";
import { storageOn } from "../../kernel/storage/process-run.ts";
import { tester, testerOf } from "../../testing/simulator/workloads/tester-machine.ts";

const SESSION = { vid: 1, seqno: 1 };
const SKIP = 1000;

function entry(seqno: number, fields: Pick<Entry, "kind" | "body"> & { readonly number?: number }): Entry {
  const session: Viewstamp = fields.kind === "command" ? SESSION : ORIGIN;
  return makeEntry({ number: 0, acknowledgedThrough: 0, ...fields, vid: 1, seqno, time: 5, session });
}

function call(seqno: number, number: number, name: string, input: unknown): Entry {
  return entry(seqno, { kind: "command", number, body: encodeCall("kv", name, input) });
}

/** As they are read: a put at place 2, whose version is that place, and a compareAndSet that was done because of it. */
const ENTRIES: readonly Entry[] = [
  entry(1, { kind: "open", body: encodeValue(1000) }),
  call(2, 1, "put", { key: "color", value: "green" }),
  call(3, 2, "compareAndSet", { key: "color", version: 2, value: "blue" }),
].map((one) => new LazyEntry(one));

function recovered(
  machines: readonly AnyMachine[],
  skip: number,
  entries: readonly Entry[] = ENTRIES,
  facts: Partial<Salvaged["facts"]> = { machines: { origin: [{ name: "kv", version: 1 }], promised: [] } },
): { made: NewCluster | undefined; error: Error | undefined } {
  const found = { facts, snapshot: undefined, base: ORIGIN, entries, corruption: undefined, highest: entries.length };
  const member = { id: "a", incarnation: "0123456789abcdef", url: "memory://a" };
  const machine = replicated(machines);
  let result: { made: NewCluster | undefined; error: Error | undefined } = { made: undefined, error: undefined };
  const options = { clusterId: "c1", found: found as unknown as Salvaged, member, skip, machine };
  run(clusterFromSalvage(options), (error, made) => {
    result = { made, error };
  });
  return result;
}

function restoreInto(state: ReplicatedState, snapshot: NewCluster["snapshot"]): void {
  if (snapshot === undefined) return;
  const restoration = state.restore(snapshot.at);
  for (let index = 0; index < snapshot.count; index++)
    run(snapshot.chunk(index), (_error, bytes) => restoration.chunk(bytes as Uint8Array));
  restoration.finish();
}

/** The state that a node of the new cluster comes to. */
function stateOf({ snapshot, entries }: NewCluster): ReplicatedState {
  const state = new ReplicatedState(replicated([kv]));
  state.begin([{ name: "kv", version: 1 }]);
  restoreInto(state, snapshot);
  for (const one of entries) state.apply(one);
  return state;
}

for (const skip of [0, SKIP]) {
  test(`a write that was done because of a version is still there, ${skip} places later`, () => {
    const { made } = recovered([kv], skip);
    const state = stateOf(made as NewCluster);
    assert.is(state.applied.seqno, 3 + skip);
    assert.equal(askState(state, "kv", "get", "color"), { value: "blue", version: 3 });
    assert.ok(state.sessions.get(SESSION), "a session has the id that it had");
  });
}

test("a log that reaches versions that the program lacks is refused", () => {
  const [from, to] = [1, kv.version + 1].map((version) => [{ name: "kv", version }]);
  const body = encodeUpgrade({ from: from as MachineVersion[], to: to as MachineVersion[] });
  const { made, error } = recovered([kv], SKIP, [...ENTRIES, entry(4, { kind: "upgrade", body })]);
  assert.is(made, undefined);
  assert.match(error?.message ?? "", "--machine FILE");
});

test("an upgrade that had failed does so in the new cluster too, and none that is lost is said to have", () => {
  const [from, to] = [[{ name: "tester", version: 1 }], [{ name: "tester", version: 2 }]];
  const entries = [entry(1, { kind: "upgrade", body: encodeUpgrade({ from, to }) })];
  const outcomes = [1, 7].map((seqno) => ({ seqno, isMigrated: false }));
  const facts = { machines: { origin: from, promised: to, outcomes } };
  assert.equal(recovered([tester], 0, entries, facts).made?.machines?.outcomes, outcomes.slice(0, 1));
  const { snapshot } = recovered([testerOf(2)], SKIP, entries, facts).made as NewCluster;
  const state = new ReplicatedState(replicated([testerOf(2)]));
  restoreInto(state, snapshot);
  assert.equal(state.versions, from);
});

test("a log whose beginning is corrupt is executed in the versions that its commands name", () => {
  const { made } = recovered([kv], SKIP, ENTRIES, {});
  assert.equal(made?.machines?.origin, [{ name: "kv", version: 1 }]);
  assert.equal(askState(stateOf(made as NewCluster), "kv", "get", "color"), { value: "blue", version: 3 });
});

test("a log is not left to whatever version a node has, if the version in which it begins is unknown", () => {
  for (const skip of [0, SKIP]) {
    const { made, error } = recovered([tester], skip, ENTRIES, {});
    assert.is(made, undefined);
    assert.match(error?.message ?? "", "--machines (the log has calls to kv=1)");
  }
});

test("an upgrade says in which versions a log begins", () => {
  const [from, to] = [[{ name: "kv", version: 3 }], [{ name: "kv", version: 4 }]];
  const upgrade = entry(4, { kind: "upgrade", body: encodeUpgrade({ from, to }) });
  assert.equal(recovered([tester], 0, [...ENTRIES, upgrade], {}).made?.machines?.origin, from);
});

test("a program that does not have the machines makes nothing of a log without a snapshot", () => {
  const { made, error } = recovered([tester], SKIP);
  assert.is(made, undefined);
  assert.match(error?.message ?? "", /--skip 0/);
});

/** A recovery of `ENTRIES`, of which a stored snapshot covers the first two if `hasSnapshot`. */
async function recoverWith(machine, hasSnapshot) {
  const disk = new CrashDisk();
  const storage = storageOn(disk);
  await open(storage);
  const begun = { kind: "machines", origin: [{ name: "kv", version: 1 }], promised: [] };
  await write(storage, begun, { kind: "append", entries: ENTRIES });
  if (hasSnapshot) {
    const state = stateOf({ entries: ENTRIES.slice(0, 2) });
    const writer = storage.writeSnapshot(state.applied);
    for (const chunk of { [Symbol.iterator]: () => state.snapshot() }) await writeChunk(writer, chunk);
    await commit(writer);
  }
  const found = await runAsync(salvage(disk, () => undefined));
  const member = { id: "a", incarnation: "0123456789abcdef", url: "memory://a" };
  return runAsync(clusterFromSalvage({ clusterId: "c1", found, member, skip: SKIP, machine }));
}

test("a bug of ours fails a recovery, whereas a machine's failure is a refusal", async () => {
  const plants = [
    (machine, fail) => (machine.restore = () => ({ chunk: fail, finish() {} })),
    (machine, fail) => (machine.restore = () => ({ chunk() {}, finish: fail })),
    (machine, fail) => (machine.apply = fail),
    (machine, fail) => (machine.snapshot = fail),
  ];
  const failingWith = (plant, error) => {
    const machine = replicated([kv]);
    plant(machine, () => {
      throw error;
    });
    return machine;
  };
  assert.equal((await recoverWith(replicated([kv]), true)).entries, []);
  for (const plant of plants) {
    for (const bug of [new TypeError("a bug"), new ViewstampError("Internal", "broken invariant")])
      assert.is(await rejection(recoverWith(failingWith(plant, bug), true)), bug, String(plant));
    const failure = new ViewstampError("MachineFailed", "the hook failed", { cause: new TypeError("the user's bug") });
    const refusal = await rejection(recoverWith(failingWith(plant, failure), true));
    assert.match(refusal.message, /nothing was changed.*the hook failed.*--machine FILE/, String(plant));
  }
});

test("a bug in saving the state fails a recovery that has no snapshot", async () => {
  const machine = replicated([kv]);
  const bug = new TypeError("a bug");
  machine.snapshot = () => {
    delete machine.snapshot;
    throw bug;
  };
  assert.is(await rejection(recoverWith(machine, false)), bug);
});

test.run();
