/**
 * The end of this process, also where its disk hangs.
 * @module
 */

/** What is on its way to the disk is there within this, if the disk is well. */
const DISK_MS = 500;

/**
 * Ends this process with an exit code; where a disk hangs, with SIGKILL: Node's own exit waits for the disk. The first process
 * of a container cannot be killed from inside: it waits for what it reads, and its container's runtime for no longer than it wants.
 */
export async function endProcess(code: number): Promise<never> {
  const end = performance.now() + DISK_MS;
  while (isAtDisk()) {
    if (performance.now() > end) {
      if (process.pid === 1) break;
      process.kill(process.pid, "SIGKILL");
    }
    await new Promise((resume) => setTimeout(resume, 5));
  }
  return process.exit(code);
}

/** Only Node says so, and only Node waits. */
function isAtDisk(): boolean {
  const resources = process.getActiveResourcesInfo?.() ?? [];
  return resources.some((name) => name.startsWith("FSReq"));
}
