// Reading ahead in the snapshot that a start has found gives what reading chunk by chunk gives, with fewer reads.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Unreadable } from "../../../src/kernel/storage/errors.ts";
import { SCAN_BYTES } from "../../../src/kernel/storage/scan.ts";
import { crc32 } from "../../../src/kernel/util/crc32.ts";
import { fc } from "../../harness/properties.ts";
import { sample } from "../../harness/seeds.ts";
import { CrashDisk } from "./crash-disk.ts";
import { close, commit, open, readChunk, write, writeChunk } from "./drive.ts";
import { entriesFrom } from "./model.ts";
import { at, storageOn } from "./process-run.ts";

const AT = at(1, 2);

const chunkOf = (length, index) => new Uint8Array(length).fill(index + 1);
const textOf = (chunk) => `${chunk.length} bytes with the checksum ${crc32(chunk)}`;

async function saveChunks(storage, stamp, chunks) {
  const writer = storage.writeSnapshot(stamp);
  for (const chunk of chunks) await writeChunk(writer, chunk);
  await commit(writer);
}

/** A storage that has saved these chunks. It reads ahead only if it has restarted since. */
async function storageWith(lengths, hasRestarted) {
  const disk = new CrashDisk();
  const first = storageOn(disk, 1 << 20);
  await open(first);
  await write(first, { kind: "append", entries: entriesFrom(at(0, 0), 1, 9) });
  await saveChunks(first, AT, lengths.map(chunkOf));
  if (!hasRestarted) return { disk, storage: first };
  await close(first);
  const storage = storageOn(disk, 1 << 20);
  await open(storage);
  return { disk, storage };
}

function inject(disk, { kind, share }) {
  const [, bytes] = [...disk.contents].find(([name]) => name.startsWith("snapshot-"));
  const place = Math.floor(share * (bytes.length - 1));
  if (kind === "flipped") bytes[place] ^= 1;
  const { read } = disk;
  disk.read = (name, offset, length, done) => {
    if (kind === "unreadable" && offset <= place && place < offset + length)
      queueMicrotask(() => done(new Unreadable(`${name} cannot be read`), undefined));
    else read.call(disk, name, offset, kind === "cut" ? Math.max(0, Math.min(length, place - offset)) : length, done);
  };
}

const anyLengths = fc.array(
  fc.oneof(
    { arbitrary: fc.nat(90_000), weight: 9 },
    { arbitrary: fc.integer({ min: SCAN_BYTES - 34, max: SCAN_BYTES }), weight: 1 },
  ),
  { minLength: 1, maxLength: 16, size: "max" },
);
const anyFault = fc.record({
  kind: fc.constantFrom("none", "flipped", "unreadable", "cut"),
  share: fc.nat(1000).map((n) => n / 1000),
});
/** After each chunk of a pass, perhaps one out of order. */
const anyDetours = fc.array(fc.option(fc.nat(), { freq: 2 }), { maxLength: 16 });

test("the chunks and the errors are those of plain reads, in any order and with any fault", async () => {
  await fc.assert(
    fc.property(anyLengths, anyFault, anyDetours, async (lengths, fault, detours) => {
      const order = lengths.flatMap((_, index) => [index, (detours[index] ?? Number.NaN) % lengths.length]);
      const outcomes = async (hasRestarted) => {
        const { disk, storage } = await storageWith(lengths, hasRestarted);
        inject(disk, fault);
        const seen = [];
        for (const index of order.filter(Number.isInteger))
          seen.push(await readChunk(storage, AT, index).then(textOf, String));
        return seen;
      };
      assert.equal(await outcomes(true), await outcomes(false));
    }),
    { numRuns: sample(8, 30) },
  );
});

test("overlapping reads each get their own chunk, and none calls back at once", async () => {
  const lengths = Array.from({ length: 30 }, (_, index) => 30_000 + index);
  const { storage } = await storageWith(lengths, true);
  await readChunk(storage, AT, 0);
  let hasCalledBack = false;
  storage.readSnapshotChunk(AT, 1, () => (hasCalledBack = true));
  assert.not.ok(hasCalledBack);
  const chunks = await Promise.all(lengths.map((_, index) => readChunk(storage, AT, index)));
  assert.equal(chunks.map(textOf), lengths.map(chunkOf).map(textOf));
});

test("only the first pass reads ahead", async () => {
  const { disk, storage } = await storageWith(new Array(30).fill(32_000), true);
  const readsOfPass = async () => {
    const before = disk.operations;
    for (let index = 0; index < 30; index++) await readChunk(storage, AT, index);
    return disk.operations - before;
  };
  assert.equal([await readsOfPass(), await readsOfPass()], [3, 30]);
});

test("a newer snapshot is never answered from what was read ahead", async () => {
  const { storage } = await storageWith([10, 10], true);
  await readChunk(storage, AT, 0);
  await saveChunks(storage, at(1, 5), [chunkOf(10, 7), chunkOf(10, 8)]);
  assert.is(textOf(await readChunk(storage, at(1, 5), 1)), textOf(chunkOf(10, 8)));
});

test.run();
