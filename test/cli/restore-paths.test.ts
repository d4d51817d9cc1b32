// `viewstamp snapshot restore` and `recover` in places and on files that people name by mistake, or by another name.

import {
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { commands } from "../../src/cli/command-list.ts";
import { createDirectories } from "../../src/cli/new-data.ts";
import { BackupWriter } from "../../src/cli/offline/backup.ts";
import { firstView } from "../../src/cli/offline/new-cluster.ts";
import { runCli } from "../../src/cli/run.ts";
import { replicated } from "../../src/kernel/machine/replicated.ts";
import { encodeCall } from "../../src/kernel/protocol/calls.ts";
import { encodeValue } from "../../src/kernel/protocol/codec/values.ts";
import type { ViewstampError } from "../../src/kernel/protocol/errors.ts";
import { ORIGIN } from "../../src/kernel/protocol/view.ts";
import { ReplicatedState } from "../../src/kernel/rsm/state/state.ts";
import { fileDisk } from "../../src/kernel/storage/file/disk.ts";
import { fileStorage } from "../../src/kernel/storage/file.ts";
import { callAsync } from "../../src/kernel/storage/steps.ts";
import { crc32 } from "../../src/kernel/util/crc32.ts";
import { kv } from "../../src/services/kv/machine.ts";
import { close, MUTEX, open, perform } from "../kernel/storage/drive.ts";
import { life } from "../kernel/storage/process-run.ts";
import { entry } from "../testing/simulator/oracle/scene.ts";
import { recordingTerminal } from "./recording-terminal.ts";

const dataFilesIn = (directory) => readdirSync(directory).filter((name) => !MUTEX.includes(name));
const folder = realpathSync(mkdtempSync(join(tmpdir(), "viewstamp-places-")));
const BACKUP = join(folder, "state.backup");
let made = 0;

function fresh(name: string): string {
  return join(folder, `${name}-${++made}`);
}

async function save(name = "state.backup", savedAt = 1): Promise<void> {
  const writer = new BackupWriter(fileDisk(folder), name, "0123456789abcdef");
  await writer.begin();
  // The first chunk of a state: its kind, its number, and where it is.
  const at = { vid: 2, seqno: 7 };
  const header = encodeValue({ at, time: 1, hash: 2, sessions: 0 });
  await writer.chunk(Uint8Array.from([0, 0, 0, 0, 0, ...header]));
  const info = { clusterId: "c1", at, savedAt, machines: [{ name: "kv", version: 1 }] };
  await writer.finish(info);
}

async function lived(directory: string = fresh("data")): Promise<string> {
  const storage = fileStorage(directory);
  await open(storage);
  await perform(storage, life);
  await close(storage);
  return directory;
}

interface Ended {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

async function viewstamp(...args: string[]): Promise<Ended> {
  const { terminal, data, messages } = recordingTerminal();
  const code = await runCli(args, commands, terminal);
  return { code, out: data.join("\n"), err: messages.join("\n") };
}

function restore(file: string, data: string): Promise<Ended> {
  return viewstamp("snapshot", "restore", file, "--cluster", "a=ws://a:1,b=ws://b:1", "--data", data);
}

/** As a later version would write it. */
function makeNewer(path: string): void {
  const bytes = readFileSync(path);
  bytes[7] = 99;
  new DataView(bytes.buffer, bytes.byteOffset).setUint32(16, crc32(bytes, 0, 16));
  writeFileSync(path, bytes);
}

const places = suite("paths of snapshot and recover");

places.before(() => save());

places("saving a snapshot checks the target directory before it contacts a node", async () => {
  const nowhere = join(folder, "nowhere");
  for (const [file, text] of [
    [join(nowhere, "state"), `there is no directory ${nowhere}`],
    [join(BACKUP, "state"), `${BACKUP} is not a directory`],
    // What an unset variable of the shell gives; it would name the current directory.
    ["", "FILE is an empty string"],
    // It would be a file of that name, beside which the next one is refused.
    [`${nowhere}/`, `${nowhere}/ names a directory`],
  ] as const) {
    const { code, err } = await viewstamp("snapshot", "save", file, "--cluster", "ws://127.0.0.1:1");
    assert.is(code, 2);
    assert.match(err, text);
  }
});

places("a symlink to a directory is followed and kept", async () => {
  const [target, link] = [fresh("target"), fresh("link")];
  mkdirSync(target);
  symlinkSync(target, link);
  const { code, err } = await restore(BACKUP, `a=${link}`);
  assert.is(code, 0, err);
  assert.ok(lstatSync(link).isSymbolicLink());
  assert.equal(readdirSync(target).sort(), ["log-00000001", "mark-00000001", ...MUTEX, "snapshot-00000002"]);

  const forced = await viewstamp("recover", link, "--force", "--id", "a", "--url", "ws://a:1");
  assert.is(forced.code, 0, forced.err);
  assert.ok(lstatSync(link).isSymbolicLink(), "the new data is where the link leads");
  assert.match(forced.out, `the old data is in ${target}.before-recovery`);
  assert.ok(lstatSync(`${target}.before-recovery`).isDirectory());
});

places("a dangling symlink, a file and nested directories are refused, and nothing is created", async () => {
  const [dangling, file, outer] = [fresh("dangling"), fresh("file"), fresh("outer")];
  symlinkSync(fresh("nowhere"), dangling);
  writeFileSync(file, "x");
  const before = readdirSync(folder).sort();
  for (const [data, why] of [
    [`a=${dangling}`, "broken symbolic link"],
    [`a=${file}`, "is not a directory"],
    [`a=${outer},b=${join(outer, "b")}`, "is inside the directory of a"],
    [`a=${join(outer, "a")},b=${outer}`, "is inside the directory of b"],
  ] as const) {
    const { code, err } = await restore(BACKUP, data);
    assert.is(code, 2, err);
    assert.match(err, why);
    assert.equal(readdirSync(folder).sort(), before, data);
  }
});

places("a file from a data directory is reported as such, not as a corrupt backup", async () => {
  const directory = await lived();
  for (const name of dataFilesIn(directory)) {
    const { code, err } = await restore(join(directory, name), `a=${fresh("new")}`);
    assert.is(code, 2, err);
    assert.match(
      err,
      /is a (log|mark|snapshot) file from a data directory, not a backup from "viewstamp snapshot save"/,
    );
  }
});

places("every tool recognizes data written by a newer version", async () => {
  const directory = await lived();
  for (const name of dataFilesIn(directory)) makeNewer(join(directory, name));
  const backup = fresh("backup");
  writeFileSync(backup, readFileSync(BACKUP));
  makeNewer(backup);
  const look = await viewstamp("recover", directory);
  assert.match(look.err, "format 99");
  assert.match(look.err, `the data in ${directory} was written by a newer version of viewstamp (`);
  const restored = await restore(backup, `a=${fresh("new")}`);
  assert.match(restored.err, `${backup} was written by a newer version of viewstamp (`);
});

function refusalOf(directory: string): Promise<ViewstampError | undefined> {
  const storage = fileStorage(directory);
  return new Promise((resolve) => {
    storage.open((error) => {
      if (error === undefined) storage.close(() => resolve(undefined));
      else resolve(error as ViewstampError);
    });
  });
}

places("a built-in machine does not execute the log of another machine of the same name", async () => {
  const directory = fresh("namesake");
  const members = [{ id: "a", incarnation: "0123456789abcdef", url: "ws://a:1" }];
  const entries = ["set", "increase"].map((name, at) => entry(2, at + 1, { body: encodeCall("kv", name, "x") }));
  const machines = { origin: [{ name: "kv", version: 1 }], promised: [] };
  const cluster = { clusterId: "c1", view: firstView(members, 1), machines, snapshot: undefined, entries };
  await createDirectories(cluster, [{ directory, member: members[0]! }]);
  const refused = await viewstamp("recover", directory, "--force");
  assert.is(refused.code, 2, refused.err);
  assert.match(refused.err, /this build lacks \(it starts with "kv" version 1\).*--skip 0/);
  const kept = await viewstamp("recover", directory, "--force", "--skip", "0");
  assert.is(kept.code, 0, kept.err);
});

places(
  "a second recovery of the same data starts no lower than the first, even if the data was opened since",
  async () => {
    const directory = fresh("twice");
    await restore(BACKUP, `a=${directory}`);
    const longAgo = new Date(Date.now() - 40 * 24 * 3_600_000);
    for (const name of readdirSync(directory)) utimesSync(join(directory, name), longAgo, longAgo);
    const renewed = async (): Promise<number> => {
      const { code, err } = await viewstamp("recover", directory, "--force");
      assert.is(code, 0, err);
      const storage = fileStorage(directory);
      const { base } = await open(storage);
      await close(storage);
      return base.seqno;
    };
    const first = await renewed();
    rmSync(directory, { recursive: true });
    renameSync(`${directory}.before-recovery`, directory);
    assert.is(await refusalOf(directory), undefined, "it is looked at");
    assert.ok((await renewed()) >= first);
  },
);

places(
  "recover that was interrupted between its two renames says where the old data is, also through a symlink",
  async () => {
    const directory = fresh("interrupted");
    const link = fresh("link");
    symlinkSync(directory, link);
    await lived(`${directory}.before-recovery`);
    await lived(`${directory}.new-0123`);
    for (const name of [directory, link]) {
      const { code, err } = await viewstamp("recover", name, "--force");
      assert.is(code, 2);
      assert.match(err, `Rename ${directory}.before-recovery to ${directory}`);
      const refusal = await refusalOf(name);
      assert.is(refusal?.code, "StorageFailed", "nor does a node begin with nothing");
      assert.match(refusal?.message ?? "", `Rename ${directory}.before-recovery to ${directory}`);
      assert.not(existsSync(directory));
    }
    mkdirSync(directory);
    for (const name of [directory, link]) {
      for (const tool of [
        ["recover", name],
        ["log", "verify", name],
      ]) {
        const { code, err } = await viewstamp(...tool);
        assert.is(code, 2);
        assert.match(err, `Delete ${directory}, rename ${directory}.before-recovery to ${directory}`);
      }
      const again = await refusalOf(name);
      assert.match(
        again?.message ?? "",
        `rename ${directory}.before-recovery to ${directory}`,
        "nor with an empty directory",
      );
    }
  },
);

places("a node starts fresh in a directory that was emptied after a recovery", async () => {
  const directory = fresh("emptied");
  await restore(BACKUP, `a=${directory}`);
  assert.is((await viewstamp("recover", directory, "--force")).code, 0);
  rmSync(directory, { recursive: true });
  assert.is(await refusalOf(directory), undefined);
  assert.ok(existsSync(`${directory}.before-recovery`));
});

places("recover --force locks the directory until the new data is in place", async () => {
  const directory = fresh("held");
  await restore(BACKUP, `a=${directory}`);
  const refusals: Promise<Error | undefined>[] = [];
  const { terminal, messages } = recordingTerminal();
  const message = (line: string): void => {
    terminal.message(line);
    if (!line.startsWith("kept:")) return;
    const storage = fileStorage(directory);
    refusals.push(new Promise((resolve) => storage.open((error) => resolve(error))));
  };
  assert.is(
    await runCli(["recover", directory, "--force"], commands, { ...terminal, message }),
    0,
    messages.join("\n"),
  );
  assert.is(refusals.length, 1);
  assert.is(((await refusals[0]) as ViewstampError | undefined)?.code, "DataInUse");
  for (const one of [directory, `${directory}.before-recovery`])
    assert.not(readdirSync(one).some((name) => name.startsWith("lock-")));
});

places("recover uses an intact snapshot even if the whole log is missing", async () => {
  const directory = fresh("logless");
  const storage = fileStorage(directory);
  await open(storage);
  await perform(storage, life.slice(0, 1));
  const state = new ReplicatedState(replicated([kv]));
  state.begin([{ name: "kv", version: 1 }]);
  const session = { vid: 3, seqno: 1 };
  const put = encodeCall("kv", "put", { key: "greeting", value: new Uint8Array([1]) });
  state.apply(entry(3, 1, { kind: "open", session: ORIGIN, number: 0, body: encodeValue(1000) }));
  state.apply(entry(3, 2, { session, number: 1, body: put }));
  const writer = storage.writeSnapshot(state.applied);
  for (const chunk of [...{ [Symbol.iterator]: () => state.snapshot() }])
    await callAsync((next) => writer.write(chunk, next));
  await callAsync((next) => writer.commit(next));
  await close(storage);
  for (const name of readdirSync(directory)) if (!name.startsWith("snapshot-")) rmSync(join(directory, name));
  const { code, err } = await viewstamp("recover", directory);
  assert.is(code, 1, err);
  assert.match(err, /kept: .*3\.2/);
  assert.match(err, /no readable log record refers to snapshot-\d+\. If it was copied here from elsewhere/);
  const forced = await viewstamp("recover", directory, "--force", "--id", "a", "--url", "ws://a:1");
  assert.is(forced.code, 0, forced.err);
  const renewed = await viewstamp("recover", directory, "--json");
  assert.ok(JSON.parse(renewed.out).through.seqno >= 2 + 2 ** 32);
});

places("a second cluster made of the same data starts above the first one's log indexes", async () => {
  await save("hour.backup", Date.now() - 3_600_000);
  const [one, other] = [fresh("restored"), fresh("restored")];
  const placeNow = async (directory: string): Promise<number> =>
    JSON.parse((await viewstamp("recover", directory, "--json")).out).through.seqno;
  await restore(join(folder, "hour.backup"), `a=${one}`);
  await sleep(20);
  await restore(join(folder, "hour.backup"), `a=${other}`);
  assert.ok((await placeNow(one)) >= 7 + 2 ** 32 + 3_600_000);
  assert.ok((await placeNow(other)) >= (await placeNow(one)) + 20);

  const before = `${one}.before-recovery`;
  await viewstamp("recover", one, "--force");
  const first = await placeNow(one);
  rmSync(one, { recursive: true });
  renameSync(before, one);
  await sleep(20);
  await viewstamp("recover", one, "--force");
  assert.ok((await placeNow(one)) >= first + 20);
});

places("recover reports when it would keep nothing", async () => {
  const directory = fresh("nothing");
  const storage = fileStorage(directory);
  await open(storage);
  await perform(storage, life.slice(0, 1));
  await close(storage);
  const { code, err } = await viewstamp("recover", directory);
  assert.is(code, 1, err);
  assert.match(err, "kept: only the cluster configuration");
});

places("recover refuses an invalid node id", async () => {
  const directory = await lived();
  const { code, err } = await viewstamp("recover", directory, "--force", "--id", "z w", "--url", "ws://a:1");
  assert.is(code, 2, err);
  assert.match(err, /--id must be letters, digits.*"z w"/);
  assert.not(existsSync(`${directory}.before-recovery`));
});

places("recover reports both a dry run and a real run as JSON", async () => {
  const look = await viewstamp("recover", await lived(), "--json");
  assert.is(look.code, 1);
  const found = JSON.parse(look.out);
  assert.equal(
    [found.of, found.vid, found.through, found.isMember, found.damage, found.wasQuarantined, found.clusterId],
    ["c1", 5, { vid: 5, seqno: 59 }, false, null, false, undefined],
  );
  const directory = fresh("restored");
  await restore(BACKUP, `a=${directory}`);
  const forced = await viewstamp("recover", directory, "--json", "--force");
  const done = JSON.parse(forced.out);
  assert.equal([done.through.vid, done.isMember], [2, true]);
  assert.equal([done.member.id, done.kept], ["a", `${directory}.before-recovery`]);
  assert.match(forced.err, "start this node, and the others with empty directories");
  assert.ok(existsSync(done.kept));
});

places.after(() => rmSync(folder, { recursive: true, force: true }));
places.run();
