/**
 * Describes an exception in a machine's code, for the node's log.
 * @module
 */
import type { MachineFault } from "../../machine/definitions/parts.ts";

export function faultText({ machine, where, viewstamp, error }: MachineFault): string {
  const at = viewstamp === undefined ? "" : ` at ${viewstamp.vid}.${viewstamp.seqno}`;
  const why = error instanceof Error ? error.message : String(error);
  // The error names the index and the row. Its stack has no frame of the machine's code.
  if (where === "indexes") return `machine "${machine}" cannot build its indexes: ${why}${INDEX_ADVICE}`;
  if (where === "the quota") return `machine "${machine}" keeps its version for now: ${why}`;
  if (where === "a rebuild") return `machine "${machine}": ${why}`;
  const advice = where === "migrate" ? MIGRATE_ADVICE : "";
  return `machine "${machine}" failed in ${where}${at}: ${why}${lineOf(error)}${advice}`;
}

/** Returns the first stack frame below those of `Table`, which is a line of the machine's own code. */
function lineOf(error: unknown): string {
  const stack = (error instanceof Error && error.stack) || "";
  const frames = Array.from(stack.matchAll(/\n\s*at ([^\n]+)/g), ([, frame = ""]) => frame);
  const line = frames[frames.findLastIndex((frame) => /^(new )?_?Table[. ]/.test(frame)) + 1];
  return line === undefined ? "" : ` (at ${line})`;
}

const INDEX_ADVICE =
  ". The previous version keeps running: fix the index under the same version number, or the rows, then restart the nodes one by one";

const MIGRATE_ADVICE =
  ". The previous version keeps running: fix the definition under the same version number, then restart the nodes one by one";
