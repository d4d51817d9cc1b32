import type { MachineVersion } from "../../../kernel/protocol/machine.ts";
import { versionOf } from "../../../kernel/protocol/machine-versions.ts";

/** A replay cannot tell whether it has met this fault, because the snapshot that it began with shows no trace of it. */
export function knownFault(versions: readonly MachineVersion[]): string {
  if (versionOf(versions, "viewstampJobs") !== 3) return "";
  return ". If jobs had children in their parent's queue, the cause is probably a fault of viewstamp 0.5.0 instead";
}
