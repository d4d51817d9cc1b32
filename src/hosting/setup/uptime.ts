/**
 * The uptime of the real host.
 * @module
 */
import { builtin } from "../../../transports/builtin.ts";
import type { HostUptime } from "../../kernel/replica/uptime-watch.ts";
import { unlessThrown } from "../../kernel/util/unless-thrown.ts";
import { hasEveryPermission } from "./runtime.ts";

/** A time namespace shifts the uptime that its processes see. */
const OFFSETS_FILE = "/proc/self/timens_offsets";

/** A sandbox may hide the uptime. The node then counts no downtime. */
export function hostUptime(): HostUptime | undefined {
  if (!hasEveryPermission()) return undefined;
  const [fs, os] = unlessThrown(() => [builtin("fs"), builtin("os")] as const) ?? [];
  if (fs === undefined || os === undefined) return undefined;
  const read = (path: string): string => fs.readFileSync(path, "utf8").replace(/\s+/g, " ");
  return () => {
    try {
      // Some systems cut the uptime to whole seconds, so the errors of two readings add up to one.
      // Without a boot id, a reboot goes unnoticed. That only makes the difference of two uptimes too small.
      if (process.platform !== "linux") return { clockId: os.hostname(), uptimeMs: os.uptime() * 1000, errorMs: 500 };
      const clockId = read("/proc/sys/kernel/random/boot_id") + (fs.existsSync(OFFSETS_FILE) ? read(OFFSETS_FILE) : "");
      const uptimeMs = Number.parseFloat(read("/proc/uptime")) * 1000;
      return Number.isFinite(uptimeMs) ? { clockId, isPerBoot: true, uptimeMs, errorMs: 10 } : undefined;
    } catch {
      return undefined;
    }
  };
}
