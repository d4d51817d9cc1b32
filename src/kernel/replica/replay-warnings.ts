/**
 * The warnings about replays: that one cannot be checked, or that it wrote other rows than the first run. The node
 * goes on in both cases.
 * @module
 */
import type { KeptCopy, NodeStorage } from "../protocol/rows.ts";
import type { Done } from "../protocol/storage.ts";
import { messageOf } from "../storage/errors.ts";

/** The callback for the writes of a record. It warns of the first failure. */
export function warnsOnce(record: string, warn: (text: string) => void): Done {
  let hasWarned = false;
  return (error) => {
    if (error === undefined || hasWarned) return;
    hasWarned = true;
    warn(`cannot record the ${record}, so a changed handler may go unnoticed after a restart: ${error.message}`);
  };
}

/** Keeps a copy of the data first. */
export function reportRows(storage: NodeStorage, tables: readonly string[], report: (text: string) => void): void {
  const what = tables.length > 0 ? `rows to ${tables.join(", ")}` : "data to the state of a machine";
  const finding =
    `the replay of the log wrote different ${what} than the first run did. A handler or init was ` +
    "edited without a new version, or depends on something outside its state. The node continues with the new data, " +
    "unless it is repaired from a primary that has the old data";
  if (storage.keepCopy === undefined) return report(finding);
  storage.keepCopy((error, copy) => report(`${finding}. ${advice(error, copy)}`));
}

function advice(error: Error | undefined, copy: KeptCopy | undefined): string {
  if (copy === undefined) return `The old data could not be copied: ${messageOf(error)}`;
  const { path, isNew } = copy;
  if (!isNew)
    return `No copy was made, because ${path} holds that of an earlier report. Delete it if you do not need it`;
  return (
    `The old snapshot and log are kept in ${path}. To return to them, and lose later writes: stop every node, move that ` +
    'directory elsewhere, run "viewstamp recover DIR --force --machine FILE" on it with the old code, and use it as the ' +
    "data directory (docs/operations/recovery.md). Otherwise delete it"
  );
}
