/**
 * Gives the storage the newest result that was served to clients. The node works without that record, so a failure is
 * only a warning.
 * @module
 */
import type { RecordedResult } from "../protocol/results.ts";
import type { Storage } from "../protocol/storage.ts";

export type RecordResult = (record: RecordedResult, sync: boolean) => void;

export function resultRecorder(storage: Storage, warn: (text: string) => void): RecordResult {
  let hasWarned = false;
  return (record, sync) =>
    storage.recordResult?.(record, sync, (error) => {
      if (error === undefined || hasWarned) return;
      hasWarned = true;
      warn(`cannot record the running hash, so a changed handler may go unnoticed after a restart: ${error.message}`);
    });
}
