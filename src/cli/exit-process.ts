/**
 * Exits the process, even if its disk hangs.
 * @module
 */

/** A healthy disk finishes its pending operations within this time. */
const DISK_WAIT_MS = 500;

/**
 * Exits with `code`. Node's own exit waits for pending disk operations, so if the disk hangs the process kills itself
 * with SIGKILL. Process 1 of a container cannot do that, and waits until the container runtime kills it.
 */
export async function endProcess(code: number): Promise<never> {
  const end = performance.now() + DISK_WAIT_MS;
  while (hasPendingFileOperations()) {
    if (performance.now() > end) {
      if (process.pid === 1) break;
      process.kill(process.pid, "SIGKILL");
    }
    await new Promise((resume) => setTimeout(resume, 5));
  }
  return process.exit(code);
}

/** Only Node reports pending file operations, and only Node waits for them at exit. */
function hasPendingFileOperations(): boolean {
  const resources = process.getActiveResourcesInfo?.() ?? [];
  return resources.some((name) => name.startsWith("FSReq"));
}
