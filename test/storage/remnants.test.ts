// Damaged data among which lie files of another cluster, or an older snapshot.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { placeOfState } from "../../src/rsm/state-chunks.ts";
import { type Salvaged, salvage } from "../../src/storage/salvage.ts";
import { CrashDisk } from "./crash-disk.ts";
import { at, filesOf } from "./life.ts";
import { entriesFrom, type Happening, viewNumbered } from "./model.ts";

type Files = ReadonlyMap<string, Uint8Array>;

function salvaged(files: Files): Promise<Salvaged> {
  return new Promise((resolve, reject) => {
    salvage(new CrashDisk(files), placeOfState, (error, found) => (found ? resolve(found) : reject(error)));
  });
}

/** A cluster's life with so many appends of five entries; with the same number all are equally long. */
function lifeOf(clusterId: string, appends: number): Happening[] {
  const append = (index: number): Happening => ({
    kind: "append",
    entries: entriesFrom(at(Math.min(index, 1), 5 * index), 1, 5, 40),
  });
  return [
    { kind: "identity", incarnation: "i1", clusterId },
    { kind: "view", view: viewNumbered(1) },
    ...Array.from({ length: appends }, (_, index) => append(index)),
  ];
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
  assert.match(found.doubts.join(), "several clusters (c1, c2)");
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
  assert.equal([found.base, throughOf(found), found.doubts], [at(1, 10), 20, []]);
});

test.run();
