// Data directories of new clusters: all of them are made, or none.
import fs, {
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { createDirectories, replaceData } from "../../src/cli/new-data.ts";
import { firstView, type NewCluster } from "../../src/cli/offline/new-cluster.ts";
import { ViewstampError } from "../../src/kernel/protocol/errors.ts";
import { fileStorage } from "../../src/kernel/storage/file.ts";
import { condition, needing, PATCHABLE_FS, POSIX } from "../harness/needs.ts";
import { close, open } from "../kernel/storage/drive.ts";

const folder = mkdtempSync(join(tmpdir(), "viewstamp-new-data-"));
const members = ["a", "b"].map((id) => ({ id, incarnation: `i${id}`, url: `ws://${id}:1` }));
const cluster: NewCluster = {
  clusterId: "c1",
  view: firstView(members, 3),
  machines: { origin: [{ name: "kv", version: 1 }], promised: [] },
  snapshot: undefined,
  entries: [],
};

/** Renaming onto or from this path fails, as of a mount point. */
function whileMounted<T>(path: string, run: () => Promise<T>): Promise<T> {
  return whileFailing((from, to) => from === path || to === path, run);
}

async function whileFailing<T>(fails: (from: string, to: string) => boolean, run: () => Promise<T>): Promise<T> {
  const { rename } = fs.promises;
  fs.promises.rename = async (from, to) => {
    if (!fails(String(from), String(to))) return await rename(from, to);
    throw Object.assign(new Error(`EBUSY: resource busy or locked, rename '${from}'`), { code: "EBUSY", path: from });
  };
  syncBuiltinESMExports();
  try {
    return await run();
  } finally {
    fs.promises.rename = rename;
    syncBuiltinESMExports();
  }
}

/** The sync of the parent directory after so many renames fails. */
async function whileUnsynced<T>(which: number, run: () => Promise<T>): Promise<T> {
  const { fsync } = fs;
  const { rename } = fs.promises;
  let renamed = 0;
  fs.promises.rename = async (from, to) => {
    await rename(from, to);
    if (!statSync(to).isDirectory() || ++renamed !== which) return;
    fs.fsync = (_descriptor, done) => {
      fs.fsync = fsync;
      syncBuiltinESMExports();
      done(new Error("EIO: i/o error, fsync"));
    };
    syncBuiltinESMExports();
  };
  syncBuiltinESMExports();
  try {
    return await run();
  } finally {
    fs.fsync = fsync;
    fs.promises.rename = rename;
    syncBuiltinESMExports();
  }
}

const data = suite("new data");

data("appears in the named directories with the expected contents", async () => {
  const wanted = members.map((member) => ({ directory: join(folder, "whole", member.id), member }));
  await createDirectories(cluster, wanted);
  for (const { directory, member } of wanted) {
    const storage = fileStorage(directory);
    const { identity, view } = await open(storage);
    await close(storage);
    assert.equal([identity, view?.vid], [{ incarnation: member.incarnation, clusterId: "c1" }, 4]);
  }
  assert.equal(readdirSync(join(folder, "whole")).sort(), ["a", "b"]);
});

needing(data, POSIX)(
  "gets the owner of the prepared directory, and removes the leftovers of a killed attempt",
  async () => {
    const directory = join(folder, "prepared");
    mkdirSync(directory, { mode: 0o700 });
    // Only root can give files away.
    const isRoot = process.getuid?.() === 0;
    if (isRoot) chownSync(directory, 65534, 65534);
    mkdirSync(`${directory}.new-0123456789abcdef`);
    await createDirectories(cluster, [{ directory, member: members[0]! }]);
    const { mode, uid } = statSync(directory);
    assert.is(mode & 0o777, 0o700);
    if (isRoot) assert.equal([uid, statSync(join(directory, "log-00000001")).uid], [65534, 65534]);
    assert.equal(
      readdirSync(folder).filter((name) => name.startsWith("prepared")),
      ["prepared"],
    );
  },
);

needing(data, PATCHABLE_FS)("leaves no partial result if a rename fails", async () => {
  const wanted = members.map((member) => ({ directory: join(folder, "part", member.id), member }));
  const error = await whileMounted(wanted[1]!.directory, () => createDirectories(cluster, wanted)).catch(
    (fault) => fault,
  );
  assert.ok(error instanceof ViewstampError && error.code === "InvalidInput", String(error));
  assert.match(error.message, "use a directory in it");
  assert.equal(readdirSync(join(folder, "part")), []);
});

/** A real mount point, where this system has one. */
const mounted = "/dev/shm";
const isMounted = existsSync(mounted) && statSync(mounted).dev !== statSync("/dev").dev;

needing(data, condition(`a mount at ${mounted}`, isMounted))(
  "is refused for a mount point, such as a container's volume",
  async () => {
    const before = readdirSync("/dev");
    const [member] = members;
    for (const attempt of [
      () => createDirectories(cluster, [{ directory: mounted, member: member! }]),
      () => replaceData(mounted, `${mounted}.kept`, cluster, member!),
    ]) {
      const error = await attempt().catch((fault) => fault);
      assert.ok(error instanceof ViewstampError && error.code === "InvalidInput", String(error));
      assert.match(error.message, "use a directory in it");
    }
    assert.equal(readdirSync("/dev"), before);
  },
);

needing(data, PATCHABLE_FS)("leaves the old directory unchanged if that cannot be renamed", async () => {
  const directory = join(folder, "mounted");
  mkdirSync(directory);
  writeFileSync(join(directory, "log-00000001"), "old");
  const replaced = whileMounted(directory, () => replaceData(directory, `${directory}.kept`, cluster, members[0]!));
  const error = await replaced.catch((fault) => fault);
  assert.ok(error instanceof ViewstampError && error.code === "InvalidInput", String(error));
  assert.match(error.message, `${directory} is a mount point`);
  assert.equal(readdirSync(directory), ["log-00000001"]);
  assert.not(existsSync(`${directory}.kept`));
  assert.not(readdirSync(folder).some((name) => name.startsWith("mounted.new")));
});

needing(data, PATCHABLE_FS)("restores the old directory's name if the new one cannot be renamed", async () => {
  const directory = join(folder, "replaced");
  mkdirSync(directory);
  writeFileSync(join(directory, "log-00000001"), "old");
  const isLast = (from: string): boolean => from.includes(".new-");
  const replaced = whileFailing(isLast, () => replaceData(directory, `${directory}.kept`, cluster, members[0]!));
  await replaced.catch((fault) => fault);
  assert.equal(
    readdirSync(folder).filter((name) => name.startsWith("replaced")),
    ["replaced"],
  );
  assert.equal(readdirSync(directory), ["log-00000001"]);
});

needing(
  data,
  PATCHABLE_FS,
  POSIX,
)("leaves the old data, or nothing, if a rename cannot be made durable", async () => {
  const directory = join(folder, "unsynced", "data");
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, "log-00000001"), "old");
  for (const which of [1, 2]) {
    const replaced = whileUnsynced(which, () => replaceData(directory, `${directory}.kept`, cluster, members[0]!));
    assert.match(String(await replaced.catch((fault) => fault)), "EIO");
    assert.equal(readdirSync(join(folder, "unsynced")), ["data"]);
    assert.equal(readdirSync(directory), ["log-00000001"]);
  }
  const wanted = members.map((member) => ({ directory: join(folder, "unsynced", member.id), member }));
  for (const which of [1, 2]) {
    assert.match(
      String(await whileUnsynced(which, () => createDirectories(cluster, wanted)).catch((fault) => fault)),
      "EIO",
    );
    assert.equal(readdirSync(join(folder, "unsynced")), ["data"]);
  }
});

data("keeps the owner and the permissions of the old directory", async () => {
  const directory = join(folder, "hidden");
  mkdirSync(directory, { mode: 0o700 });
  // Only root can give files away.
  const owner = process.getuid?.() === 0 ? 65534 : statSync(directory).uid;
  chownSync(directory, owner, owner);
  await replaceData(directory, `${directory}.kept`, cluster, members[0]!);
  const files = readdirSync(directory).map((name) => join(directory, name));
  assert.ok(files.length > 0);
  for (const path of [directory, ...files]) assert.is(statSync(path).uid, owner, path);
  if (process.platform !== "win32") assert.is(statSync(directory).mode & 0o777, 0o700);
});

data.after(() => rmSync(folder, { recursive: true, force: true }));
data.run();
