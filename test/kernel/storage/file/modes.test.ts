// Only the owner can read new data and backups.
import { chmodSync, mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { BackupWriter } from "../../../../src/cli/offline/backup.ts";
import { fileDisk } from "../../../../src/kernel/storage/file/disk.ts";
import { fileStorage } from "../../../../src/kernel/storage/file.ts";
import { close, MUTEX, open, perform } from "../drive.ts";
import { life } from "../process-run.ts";

const modes = suite("file modes");
const folder = mkdtempSync(join(tmpdir(), "viewstamp-modes-"));
const hasModes = process.platform !== "win32";
const modeOf = (...path: string[]) => (statSync(join(...path)).mode & 0o777).toString(8);

modes("a new directory is 0700, and its lock, log, watermark and snapshot are 0600", async () => {
  const directory = join(folder, "new");
  const storage = fileStorage(directory);
  await open(storage);
  await perform(storage, life);
  const names = readdirSync(directory);
  assert.equal(
    new Set(names.map((name) => name.split("-")[0])),
    new Set(["lock", "log", "mark", ...MUTEX, "owner", "previous", "snapshot"]),
  );
  if (hasModes) assert.equal([...new Set(names.map((name) => modeOf(directory, name)))], ["600"]);
  if (hasModes) assert.is(modeOf(directory), "700");
  await close(storage);
});

modes("existing data with wider modes opens, and its directory keeps its mode", async () => {
  const directory = join(folder, "old");
  const first = fileStorage(directory);
  await open(first);
  await perform(first, life.slice(0, 5));
  await close(first);
  chmodSync(directory, 0o755);
  for (const name of readdirSync(directory)) chmodSync(join(directory, name), 0o644);
  const second = fileStorage(directory);
  const { identity, setAside } = await open(second);
  await close(second);
  assert.ok(identity !== undefined && setAside === undefined);
  if (hasModes) assert.is(modeOf(directory), "755");
});

modes("a backup is 0600", async () => {
  const writer = new BackupWriter(fileDisk(folder), "state.backup", "0123456789abcdef");
  const info = { clusterId: "c1", at: { vid: 1, seqno: 1 }, savedAt: 1, machines: [{ name: "kv", version: 1 }] };
  await writer.begin();
  await writer.chunk(Uint8Array.of(1));
  await writer.finish(info);
  assert.is(modeOf(folder, "state.backup"), hasModes ? "600" : "666");
});

modes.after(() => rmSync(folder, { recursive: true }));

modes.run();
