/**
 * Keeps a copy of the data after a replay that wrote other rows than the first run, and tells the operator.
 * @module
 */

import type { KeptCopy, NodeStorage } from "../protocol/rows.ts";
import { messageOf } from "../storage/errors.ts";

export function reportRows(storage: NodeStorage, tables: readonly string[], report: (text: string) => void): void {
  const finding =
    `the replay of the log wrote different rows to ${tables.join(", ")} than the first run did. A handler or init was ` +
    "edited without a new version, or depends on something outside its state. The node continues with the new rows";
  if (storage.keepCopy === undefined) return report(finding);
  storage.keepCopy((error, copy) =>
    report(
      `${finding}. ${copy === undefined ? `The old data could not be copied: ${messageOf(error)}` : advice(copy)}`,
    ),
  );
}

function advice({ path, isNew }: KeptCopy): string {
  if (!isNew)
    return `No copy was made, because ${path} holds that of an earlier report. Delete it if you do not need it`;
  return (
    `The old snapshot and log are kept in ${path}. To return to them, and lose later writes: stop every node, move that ` +
    'directory elsewhere, run "viewstamp recover DIR --force --machine FILE" on it with the old code, and use it as the ' +
    "data directory (docs/operations/divergence.md). Otherwise delete it"
  );
}
