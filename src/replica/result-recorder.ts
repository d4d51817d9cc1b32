/**
 * Gives the storage the records by which a replay is checked. The node works without them, so a failure is only a
 * warning.
 * @module
 */
import type { NodeStorage } from "../protocol/rows.ts";
import type { Done } from "../protocol/storage.ts";
import type { Effect } from "../rsm/events.ts";

export type RecordResult = (effect: Extract<Effect, { readonly type: "recordResult" | "recordRows" }>) => void;

export function resultRecorder(storage: NodeStorage, warn: (text: string) => void): RecordResult {
  let hasWarned = false;
  return ({ type, record, sync }) => {
    const done: Done = (error) => {
      if (error === undefined || hasWarned) return;
      hasWarned = true;
      const what = type === "recordRows" ? "digests of the tables" : "running hash";
      warn(`cannot record the ${what}, so a changed handler may go unnoticed after a restart: ${error.message}`);
    };
    if (type === "recordRows") storage.recordRows?.(record, sync, done);
    else storage.recordResult?.(record, sync, done);
  };
}
