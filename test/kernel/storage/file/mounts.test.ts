// File systems that differ from a local disk, and the options of fileStorage.
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { startReplica } from "../../../../mod.ts";
import { saveToFile, verifyFile } from "../../../../src/cli/backup/file.ts";
import { directoryStore } from "../../../../src/cli/backup/store.ts";
import { fileDisk } from "../../../../src/kernel/storage/file/disk.ts";
import { fileStorage } from "../../../../src/kernel/storage/file.ts";
import { kv } from "../../../../src/services/kv/machine.ts";
import { LINUX, needing, PATCHABLE_FS } from "../../../harness/needs.ts";
import { rejection } from "../../../harness/rejection.ts";

const onNode = needing(test, LINUX, PATCHABLE_FS);
const { statfs, fsync } = fs;
const { warn } = console;
let directory: string;

function replace(calls) {
  Object.assign(fs, calls);
  syncBuiltinESMExports();
}

test.before.each(() => (directory = fs.mkdtempSync(join(tmpdir(), "viewstamp-mounts-"))));
test.after.each(() => {
  if (fs.statfs !== statfs || fs.fsync !== fsync) replace({ statfs, fsync });
  console.warn = warn;
  fs.rmSync(directory, { recursive: true });
});

onNode("free blocks are counted in frsize, or in bsize where the runtime gives no frsize", async () => {
  for (const sizes of [{ bsize: 1 << 20, frsize: 4096 }, { bsize: 4096 }, { bsize: 4096, frsize: 0 }]) {
    replace({ statfs: (_, done) => done(null, { blocks: 1e8, bfree: 256, bavail: 256, ...sizes }) });
    assert.is(await new Promise((resolve) => fileDisk(directory).freeBytes((_, bytes) => resolve(bytes))), 1 << 20);
  }
});

onNode("a share that cannot sync a directory takes a backup, but not a node's data", async () => {
  const failWith = (code) => replace({ fsync: (_, done) => done(Object.assign(new Error(code), { code })) });
  const { signal } = new AbortController();
  const copy = async (take) => {
    await take(new Uint8Array(9));
    return { at: { vid: 1, seqno: 1 }, chunks: 1, clusterId: "0123456789abcdef", machines: [] };
  };
  const save = () => saveToFile(join(directory, "staged"), copy, signal);
  failWith("EINVAL");
  await save();
  await directoryStore(directory).add("kept", join(directory, "staged"), signal);
  await verifyFile(join(directory, "kept"));
  const storage = fileStorage(join(directory, "data"));
  const start = startReplica({ id: "a", cluster: "a=ws://127.0.0.1:0", machine: kv, storage });
  assert.match((await rejection(start, Error)).message, "EINVAL");
  failWith("EIO");
  assert.match((await rejection(save(), Error)).message, "EIO");
});

test("fileStorage refuses an unknown option", () => {
  [directory, directory].map(fileStorage);
  assert.throws(() => fileStorage(directory, { inlinesync: true }), /did you mean "inlineSync"/);
});

test.run();
