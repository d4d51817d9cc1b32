/**
 * Mutants of the storage: durability and recovery (docs/internals/storage.md).
 * @module
 */
import type { Mutant } from "./mutant.ts";

const WRITER = "src/storage/log-writer.ts";
const SCAN = "src/storage/scan.ts";

export const STORAGE_MUTANTS: readonly Mutant[] = [
  {
    name: "torn or corrupt record read as data",
    rules: [11],
    patches: [
      {
        file: "src/storage/blocks.ts",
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
    name: "a mark is written before the sync that it speaks of",
    rules: [11],
    patches: [
      {
        file: WRITER,
        find: `        (next) => file.sync(next),
        (next) => watermark.write({ number, id, bytes }, next),`,
        replace: `        (next) => watermark.write({ number, id, bytes }, next),
        (next) => file.sync(next),`,
      },
    ],
    why: "a torn end is then taken for corruption, and whole data is quarantined",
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
    name: "a log that ends before its mark is taken for one after a crash",
    rules: [11],
    patches: [
      {
        file: "src/storage/replay.ts",
        find: "let durableBytes = watermark !== undefined && isOf(watermark, head) ? watermark.bytes : 0;",
        replace: "let durableBytes = 0;",
      },
    ],
  },
  {
    name: "what a failed sync has left in memory is synced once more, and not written again",
    rules: [11],
    patches: [
      {
        file: "src/storage/recovery.ts",
        find: "of aboveWatermark)",
        replace: "of aboveWatermark.slice(0, 0))",
      },
    ],
    why: "the disk never has it, though it was given away and marked: with the power it is gone",
  },
  {
    name: "a new file's name is not synced",
    rules: [11],
    patches: [
      { file: "src/storage/new-file.ts", find: "    yield (done) => disk.syncDirectory(done);\n", replace: "" },
    ],
  },
  {
    name: "a snapshot counts before it is synced",
    rules: [11, 15],
    patches: [
      {
        file: "src/storage/snapshot-writer.ts",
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
        file: "src/storage/log-storage.ts",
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
    name: "a corrupt snapshot stops the primary that sends it",
    rules: [15],
    patches: [
      {
        file: "src/storage/log-storage.ts",
        find: "done(this.#readFailed(error), undefined)",
        replace: "done(this.#fail(error), undefined)",
      },
    ],
    overrides: { faults: ["rot before a transfer"] },
    why: "the recorded seeds are older than this fault, and have it only on request",
  },
  {
    name: "a corrupt snapshot is never replaced",
    rules: [15],
    patches: [
      {
        file: "src/rsm/snapshots/manager.ts",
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
        file: "src/storage/stored-state.ts",
        find: "this.#entries.length = Math.min(this.#entries.length, seqno - this.#floor);",
        replace: "this.#entries.length = Math.min(this.#entries.length, seqno + 1 - this.#floor);",
      },
    ],
    why: "one entry too many is kept",
  },
  {
    name: "what was accepted is missing from the head of a new segment",
    rules: [1, 11],
    patches: [
      {
        file: "src/storage/stored-state.ts",
        find: "return { previousBytes, facts: this.#facts,",
        replace: "return { previousBytes, facts: { ...this.#facts, accepted: undefined },",
      },
    ],
    why: "a segment has to end between an acceptance and the view that it leads to, and the node right after: segments are small",
    overrides: { nodes: 3, work: "calls", faults: ["crash at a message", "messages lost"] },
  },
  {
    name: "the learner's promise is not remembered",
    rules: [3, 11],
    patches: [
      {
        file: "src/storage/stored-state.ts",
        find: "this.#learn({ level: { vid: record.vid, through: record.through } });",
        replace: "this.#learn({ level: undefined });",
      },
    ],
    why: "a learner has to be restarted between its promise and the view that admits it",
    overrides: { nodes: 3, faults: ["kill", "crash at a message", "lost disk"] },
  },
];
