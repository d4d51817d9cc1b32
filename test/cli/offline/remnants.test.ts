// Corrupt data, mixed with files of another cluster or with an older snapshot.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Salvaged, salvage } from "../../../src/cli/offline/salvage.ts";
import { viewstampOfState } from "../../../src/kernel/rsm/state/state-chunks.ts";
import { runAsync } from "../../../src/kernel/storage/steps.ts";
import { CrashDisk } from "../../kernel/storage/crash-disk.ts";
import { close, open, perform, setAside } from "../../kernel/storage/drive.ts";
import { entriesFrom, type Happening, viewNumbered } from "../../kernel/storage/model.ts";
import { at, filesOf, storageOn } from "../../kernel/storage/process-run.ts";

type Files = ReadonlyMap<string, Uint8Array>;

function salvaged(files: Files): Promise<Salvaged> {
  return runAsync(salvage(new CrashDisk(files), viewstampOfState));
}

/** A cluster's life with so many appends of five entries; with the same number all are equally long. */
function lifeOf(clusterId: string, appends: number, incarnation = "i1", vid = 1): Happening[] {
  const append = (index: number): Happening => ({
    kind: "append",
    entries: entriesFrom(at(index === 0 ? 0 : vid, 5 * index), vid, 5, 40),
  });
  const members = [{ id: "a", incarnation, url: "ws://a:1" }];
  return [
    { kind: "identity", incarnation, clusterId },
    { kind: "view", view: { ...viewNumbered(vid), members, acceptors: members, primary: "a" } },
    ...Array.from({ length: appends }, (_, index) => append(index)),
  ];
}

/** These files are quarantined, and a new life is lived beside them. */
async function livedAnew(files: Files, life: readonly Happening[]): Promise<Files> {
  const disk = new CrashDisk(files);
  const old = storageOn(disk, 1 << 20);
  await open(old);
  await setAside(old, "why", undefined);
  const storage = storageOn(disk, 1 << 20);
  await open(storage);
  await perform(storage, life);
  await close(storage);
  return disk.contents;
}

function throughOf({ entries, base }: Salvaged): number {
  return (entries.at(-1) ?? base).seqno;
}

const [FIRST, SECOND] = ["log-00000001", "log-00000002"];
const SEGMENT_BYTES = 700;

test("another cluster's segment between one's own is not taken, though it fits", async () => {
  const ours = await filesOf(lifeOf("c1", 8), SEGMENT_BYTES);
  const theirs = await filesOf(lifeOf("c2", 8), SEGMENT_BYTES);
  const found = await salvaged(new Map(ours).set(SECOND, theirs.get(SECOND)!));
  assert.is(throughOf(found), throughOf(await salvaged(new Map([[FIRST, ours.get(FIRST)!]]))));
  assert.is(found.facts.identity?.clusterId, "c1");
  assert.match(found.warnings.join(), "several clusters (c1, c2)");
});

test("another cluster's segment behind one's own log takes nothing of that, and does not go on from its snapshot", async () => {
  const saved: Happening = { kind: "saved", at: at(1, 11), chunks: 1 };
  const ours = await filesOf([...lifeOf("c1", 3), saved], 1 << 20);
  const theirs = await filesOf(lifeOf("c2", 8), SEGMENT_BYTES);
  const found = await salvaged(new Map(ours).set(SECOND, theirs.get(SECOND)!));
  assert.equal([found.facts.identity?.clusterId, throughOf(found)], ["c1", 15]);
});

test("an older snapshot that is still there stands in for the newest", async () => {
  const [identity, view, ...appends] = lifeOf("c1", 4) as [Happening, Happening, ...Happening[]];
  const saved = (seqno: number): Happening => ({ kind: "saved", at: at(1, seqno), chunks: 1 });
  const earlier = await filesOf([identity, view, ...appends.slice(0, 2), saved(10)], 1 << 20);
  const later = await filesOf(
    [identity, view, ...appends.slice(0, 2), saved(10), ...appends.slice(2), saved(20)],
    1 << 20,
  );
  const files = new Map([...earlier, ...later]);
  const [, newest = ""] = [...files.keys()].filter((name) => name.startsWith("snapshot-")).sort();
  files.set(newest, new Uint8Array(10));
  const firstAppend = (await filesOf([identity, view], 1 << 20)).get(FIRST)!.length;
  files.get(FIRST)![firstAppend + 50]! ^= 1;
  const found = await salvaged(files);
  assert.equal([found.base, throughOf(found), found.warnings], [at(1, 10), 20, []]);
});

test("a segment with the next number that is of another log cuts nothing off", async () => {
  const ours = await filesOf(lifeOf("c1", 8), 1 << 20);
  const begunAnew = await livedAnew(ours, [{ kind: "identity", incarnation: "i2", clusterId: "c1" }]);
  const ofPeer = await filesOf(lifeOf("c1", 4, "peer"), SEGMENT_BYTES);
  for (const other of [begunAnew, ofPeer])
    assert.is(throughOf(await salvaged(new Map(ours).set(SECOND, other.get(SECOND)!))), 40);
});

test("what another cluster has left aside does not displace a member's log, and is named", async () => {
  const old = await filesOf(lifeOf("c1", 2, "i1", 7), 1 << 20);
  const found = await salvaged(await livedAnew(old, lifeOf("c2", 8, "i2", 3)));
  assert.equal([found.facts.identity?.clusterId, throughOf(found), found.quarantine], ["c2", 40, undefined]);
  assert.match(found.warnings.join(), "several clusters (c2, c1)");
});

test.run();
