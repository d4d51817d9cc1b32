/**
 * The memory limit of this process's cgroup and its ancestors. Runtimes read only the first, but ECS limits a task, and
 * systemd a slice.
 * @module
 */
import { unlessThrown } from "../../kernel/util/unless-thrown.ts";

const ROOT = "/sys/fs/cgroup";

/** Infinite if no limit is visible. `readFile` throws for a file that cannot be read. */
export function cgroupLimitBytes(readFile: (path: string) => string): number {
  const find = (pattern: RegExp, path: string): string | undefined =>
    unlessThrown(() => pattern.exec(readFile(path))?.[1]);
  const version1 = find(/^\d+:[^:]*\bmemory\b[^:]*:(.*)/m, "/proc/self/cgroup");
  const names = (version1 ?? find(/^0::(.*)/m, "/proc/self/cgroup"))?.split("/") ?? [];
  const limits = names.map((_, depth) => {
    const group = names.slice(0, depth + 1).join("/");
    // Version 1 also tells the limit of ancestors that a container cannot see.
    return version1 === undefined
      ? find(/^(\d+)/, `${ROOT}${group}/memory.max`)
      : find(/^hierarchical_memory_limit (\d+)/m, `${ROOT}/memory${group}/memory.stat`);
  });
  return Math.min(...limits.map((limit) => Number(limit) || Infinity));
}
