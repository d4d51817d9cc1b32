/**
 * What a report adds if `kv` takes most of the quota.
 * @module
 */
import type { Gauge } from "../../kernel/protocol/machine.ts";

/** About what the fence of a deleted key takes, without the characters of its key. */
const FENCE_BYTES = 140;

/** Empty unless the fences of deleted keys take much of the machine's `bytes`. */
export function fencesAdvice(bytes: number, gauges: readonly Gauge[]): string {
  const count = gauges.find((gauge) => gauge.name === "kv.deleted_fences")?.value ?? 0;
  return count * FENCE_BYTES > bytes / 4
    ? `, much of it for the fences of ${count} deleted or expired keys (kv.forgetFences(prefix) removes them; call it once no former holder can still write)`
    : "";
}
