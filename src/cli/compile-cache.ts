/**
 * Node's compile cache, for the built CLI. It only saves time, so in any doubt the command runs without it.
 * @module
 */

/** By then a node has started, and the functions that a start needs have been compiled. */
const FLUSH_AFTER_MS = 3000;

/** The temporary folder may share its disk with a node's data, which needs the last free space more. */
const MIN_FREE_BYTES = 256 * 2 ** 20;

/**
 * At least twice what each kind of command adds to the cache. A larger trial would cost the time that the cache saves.
 */
const TRIAL_BYTES = { client: 2 ** 20, serve: 5 * 2 ** 20, other: 5 * 2 ** 20 };

/** In a user namespace, Linux shows this id for every owner that the namespace does not map. */
const OVERFLOW_UID = 65534;

/** Turns on the cache. In Node's default directory, other users could plant code. */
export function keepCompiledCode(command: "client" | "serve" | "other"): void {
  const { enableCompileCache, flushCompileCache } = process.getBuiltinModule("module");
  if (process.env["NODE_DISABLE_COMPILE_CACHE"]) return;
  try {
    const directory = privateDirectory();
    if (directory !== undefined) {
      tryWriting(directory, TRIAL_BYTES[command]);
      enableCompileCache(directory);
    }
  } catch {
    // The disk is read-only, or a quota is reached.
  }
  // Node writes the cache at exit, which a node that is killed never reaches.
  if (command === "serve") setTimeout(flushCompileCache, FLUSH_AFTER_MS).unref();
}

/** A directory that is known to belong to this user, on a disk with space to spare. */
function privateDirectory(): string | undefined {
  const { existsSync, lstatSync, mkdirSync, statfsSync } = process.getBuiltinModule("fs");
  // Windows has no user ids.
  const user = process.geteuid?.();
  if (user === undefined || user === OVERFLOW_UID) return undefined;
  const temporary = process.getBuiltinModule("os").tmpdir();
  const { bavail, bsize } = statfsSync(temporary);
  if (bavail * bsize < MIN_FREE_BYTES) return undefined;
  const directory = `${temporary}/viewstamp-compiled-${user}`;
  if (!existsSync(directory)) mkdirSync(directory, 0o700);
  return lstatSync(directory).uid === user ? directory : undefined;
}

/** Throws if the cache would not fit, as under a quota. Node leaves a new file behind for each write that fails. */
function tryWriting(directory: string, bytes: number): void {
  const { closeSync, openSync, unlinkSync, writeFileSync } = process.getBuiltinModule("fs");
  const path = `${directory}/trial`;
  const descriptor = openSync(path, "w");
  try {
    // Without a name, the file's space is freed even if the process is killed.
    unlinkSync(path);
    writeFileSync(descriptor, new Uint8Array(bytes));
  } finally {
    closeSync(descriptor);
  }
}
