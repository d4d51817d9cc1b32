/**
 * Flushes the drive's cache after a sync, for Bun on macOS. A sync on macOS needs `F_FULLFSYNC` to flush the cache.
 * Node and Deno make that call in every sync, but Bun never does.
 * @module
 */
import process from "node:process";

const F_FULLFSYNC = 51;

/** The part of `bun:ffi` that is used. */
interface Ffi {
  dlopen(
    library: string,
    symbols: { readonly fcntl: { readonly args: readonly string[]; readonly returns: string } },
  ): { readonly symbols: { fcntl(descriptor: number, command: number): number } };
}

/** The returned function blocks until the drive has flushed. It warns at its first failure, and keeps trying. */
function fullSync(): (descriptor: number) => void {
  let library: ReturnType<Ffi["dlopen"]> | undefined;
  let hasWarned = false;
  return (descriptor) => {
    try {
      // `fcntl` is variadic, which is harmless here, because this command takes no third argument.
      library ??= (process.getBuiltinModule("bun:ffi") as Ffi).dlopen("/usr/lib/libSystem.B.dylib", {
        fcntl: { args: ["i32", "i32"], returns: "i32" },
      });
      if (library.symbols.fcntl(descriptor, F_FULLFSYNC) === -1) throw new Error("F_FULLFSYNC failed");
    } catch (error) {
      if (hasWarned) return;
      hasWarned = true;
      process.emitWarning(
        `viewstamp: Bun could not flush the drive's cache (${(error as Error).message}), so a power failure can lose acknowledged writes: keep the data on a local disk`,
      );
    }
  };
}

/** Call after each successful sync. A sync alone may leave the bytes in the drive's volatile cache. */
export const flushDriveCache: (descriptor: number) => void =
  process.platform === "darwin" && "bun" in process.versions ? fullSync() : () => {};
