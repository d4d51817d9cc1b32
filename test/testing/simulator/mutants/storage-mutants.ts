// Mutants of the storage, and of the order of writes and messages.
import type { Mutant } from "./mutant.ts";

const SCAN = "src/kernel/storage/scan.ts";
const WRITER = "src/kernel/storage/log-writer.ts";

export const STORAGE_MUTANTS: readonly Mutant[] = [
  {
    name: "messages leave before the disk has what they promise",
    rules: [2],
    patches: [
      {
        file: "src/kernel/replica/write-batcher.ts",
        find: "if (after <= this.#durable) sink.push(message);",
        replace: "if (after <= this.#written) sink.push(message);",
      },
    ],
  },
  {
    name: "torn or corrupt record read as data",
    rules: [11],
    patches: [
      {
        file: "src/kernel/storage/blocks.ts",
        find: "if (u32At(bytes, at) !== crc32(bytes, at + 4, at + size)) return BAD;",
        replace: "",
      },
    ],
  },
  {
    name: "bad record at a synced place cut off as torn",
    rules: [11],
    patches: [
      {
        file: SCAN,
        find: "if (watermark <= end) return end;",
        replace: "if (watermark >= 0) return end;",
      },
    ],
  },
  {
    name: "a write is acknowledged without a sync",
    rules: [11],
    patches: [
      {
        file: WRITER,
        find: "        (next) => file.sync(next),\n        (next) => watermark.write",
        replace: "        (next) => watermark.write",
      },
    ],
  },
  {
    name: "a write is acknowledged without its mark",
    rules: [11],
    patches: [{ file: WRITER, find: "        (next) => watermark.write({ number, id, bytes }, next),\n", replace: "" }],
    why: "corruption of the last batch is then taken for a torn write",
  },
  {
    name: "a new file's name is not synced",
    rules: [11],
    patches: [
      { file: "src/kernel/storage/new-file.ts", find: "    yield (done) => disk.syncDirectory(done);\n", replace: "" },
    ],
  },
  {
    name: "a snapshot counts before it is synced",
    rules: [11, 15],
    patches: [
      {
        file: "src/kernel/storage/snapshot-writer.ts",
        find: "yield* this.#sync();\n    yield* this.#close();",
        replace: "yield* this.#close();",
      },
    ],
  },
  {
    name: "the old snapshot is removed before the new one counts",
    rules: [11],
    patches: [
      {
        file: "src/kernel/storage/log-storage.ts",
        find: `yield (done) => log.write([{ kind: "snapshot", note: stored.note }], done);
    const old = this.#snapshot;`,
        replace: `const gone = this.#snapshot;
    if (gone !== undefined) this.#options.disk.remove(snapshotName(gone.note.number), () => {});
    yield (done) => log.write([{ kind: "snapshot", note: stored.note }], done);
    const old = undefined;`,
      },
    ],
    overrides: { faults: ["crash at the disk"] },
    why: `the crash has to come within the one write that makes the new snapshot count: in the usual draw, where this fault is
one among forty, once in some thousand seeds`,
  },
  {
    name: "a corrupt snapshot is never replaced",
    rules: [15],
    patches: [
      {
        file: "src/kernel/rsm/snapshots/manager.ts",
        find: "return policy.isSaving ? undefined : this.save();",
        replace: "return;",
      },
    ],
    overrides: { faults: ["rot before a transfer"] },
    why: "the recorded seeds are older than this fault, and have it only on request",
  },
  {
    name: "a dropped tail is back after a restart",
    rules: [3, 11],
    patches: [
      {
        file: "src/kernel/storage/stored-state.ts",
        find: "this.#entries.length = Math.min(this.#entries.length, seqno - this.#floor);",
        replace: "this.#entries.length = Math.min(this.#entries.length, seqno + 1 - this.#floor);",
      },
    ],
    why: "one entry too many is kept",
  },
];
