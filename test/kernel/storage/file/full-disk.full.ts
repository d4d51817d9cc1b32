// The previous snapshot and log give way when the disk fills. The disk here is full exactly while they exist.
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ORIGIN } from "../../../../src/kernel/protocol/view.ts";
import { fileStorage } from "../../../../src/kernel/storage/file.ts";
import { close, codeOf, commit, open, readChunk, save, write, writeChunk } from "../drive.ts";
import { entriesFrom, viewNumbered } from "../model.ts";

const full = Object.assign(new Error("no space left on device"), { code: "ENOSPC" });
const fail = (...args) => setImmediate(args.at(-1), full);
const FAULTS = {
  write: fail,
  open: fail,
  statfs: (_, done) => done(null, { blocks: 9, bfree: 1, bavail: 1, bsize: 4096 }),
};

async function saveTwice(storage) {
  await open(storage);
  const members = viewNumbered(1).members.slice(0, 1);
  await write(storage, { kind: "view", view: { ...viewNumbered(1), members, acceptors: members } });
  await write(storage, { kind: "append", entries: entriesFrom(ORIGIN, 1, 2) });
  for (const seqno of [1, 2]) await save(storage, { vid: 1, seqno }, 1);
}

for (const [call, fault] of Object.entries(FAULTS))
  test(`a full disk that shows in ${call} costs the previous files, and no write`, async () => {
    const directory = fs.mkdtempSync(join(tmpdir(), "viewstamp-full-"));
    const hasPrevious = () => fs.readdirSync(directory).includes("previous-snapshot-00000002");
    const storage = fileStorage(directory);
    const real = fs[call];
    try {
      await saveTwice(storage);
      assert.ok(hasPrevious());
      fs[call] = (...args) => (hasPrevious() ? fault : real)(...args);
      syncBuiltinESMExports();
      await write(storage, { kind: "append", entries: entriesFrom({ vid: 1, seqno: 2 }, 1, 1, 50_000) });
      const writer = storage.writeSnapshot({ vid: 1, seqno: 3 });
      for (let chunk = 0; chunk < 20; chunk++) await writeChunk(writer, new Uint8Array(60_000));
      assert.not.ok(hasPrevious());
      await commit(writer);
      await close(storage);
      const { entries, snapshot } = await open(storage);
      assert.equal([entries.length, snapshot.chunks], [3, 20]);
    } finally {
      fs[call] = real;
      syncBuiltinESMExports();
      await close(storage);
      fs.rmSync(directory, { recursive: true });
    }
  });

for (const [call, fault] of Object.entries(FAULTS))
  test(`a full disk that shows in ${call} keeps the previous files while the newest snapshot is missing`, async () => {
    const directory = fs.mkdtempSync(join(tmpdir(), "viewstamp-full-"));
    const storage = fileStorage(directory);
    const real = fs[call];
    const at = { vid: 1, seqno: 2 };
    try {
      await saveTwice(storage);
      fs.rmSync(join(directory, "snapshot-00000003"));
      assert.is(await codeOf(readChunk(storage, at, 0)), "StorageFailed");
      await write(storage, { kind: "append", entries: entriesFrom(at, 1, 1) });
      fs[call] = fault;
      syncBuiltinESMExports();
      assert.is(await codeOf(writeChunk(storage.writeSnapshot(at), new Uint8Array(2 << 20))), "StorageFailed");
      assert.ok(fs.readdirSync(directory).includes("previous-snapshot-00000002"));
    } finally {
      fs[call] = real;
      syncBuiltinESMExports();
      await close(storage);
      fs.rmSync(directory, { recursive: true });
    }
  });

for (const refused of ["", "set-aside", "log-"])
  for (const isCorrupt of refused === "" ? [false, true] : [true])
    test(`a start with no space for ${refused}* ${isCorrupt ? "keeps" : "removes"} the previous files`, async () => {
      const directory = fs.mkdtempSync(join(tmpdir(), "viewstamp-full-"));
      const hasPrevious = () => fs.readdirSync(directory).includes("previous-snapshot-00000002");
      const lacksSpace = (path, flags) => /^w/.test(flags) && path.includes(`${directory}/${refused}`) && hasPrevious();
      const storage = fileStorage(directory);
      const real = { open: fs.open, openSync: fs.openSync };
      try {
        await saveTwice(storage);
        await close(storage);
        if (isCorrupt) fs.truncateSync(join(directory, "snapshot-00000003"), 30);
        fs.open = (...args) => (lacksSpace(...args) ? fail : real.open)(...args);
        fs.openSync = (...args) => {
          if (lacksSpace(...args)) throw full;
          return real.openSync(...args);
        };
        syncBuiltinESMExports();
        for (let start = 0; start < 2; start++) {
          const error = await open(storage).then(() => close(storage), String);
          assert.equal([hasPrevious(), /no space/.test(error)], [isCorrupt, isCorrupt], error);
        }
      } finally {
        Object.assign(fs, real);
        syncBuiltinESMExports();
        fs.rmSync(directory, { recursive: true });
      }
    });

test.run();
