/**
 * Migrates the tables, and repairs what version 3 may have corrupted.
 *
 * Version 3 wakes workers in the middle of an entry, so it can write a worker's row from a stale copy and leave a wrong
 * entry in an index. It must keep that fault, or its logs would replay differently. Indexes are not in snapshots, so a
 * restored replica lacks the wrong entry. A replica that has made such a write therefore rebuilds its indexes here.
 * @module
 */
import type { JobsRules, JobsVersion } from "../rules.ts";
import { restoration, snapshotOf } from "../state/snapshot.ts";
import type { Tables } from "../state/tables.ts";
import { findOldFailures } from "./old-failures.ts";

/** The only version that can corrupt its indexes. */
const CORRUPTING_VERSION: JobsVersion = 3;

export function migrate(old: Tables, rules: JobsRules): Tables {
  if (rules.prepaysJobs && !old.rules.prepaysJobs) old.oldFailures = findOldFailures(old);
  if (rules.version !== CORRUPTING_VERSION + 1) return old.migrate(rules);
  // Intact indexes equal rebuilt ones already, so a full node need not pause for them.
  const tables = (old.hasCorruptIndexes ? rebuilt(old) : old).migrate(rules);
  // A stale timer may have brought back a worker whose session has ended. A live one enrols again at the resync.
  for (const [key, worker] of [...tables.workers])
    if (tables.heldBy(key).length === 0) tables.writeWorker(worker, undefined);
  return tables;
}

/** Exactly what a replica has that was restored from this one. */
function rebuilt(tables: Tables): Tables {
  const copy = restoration(CORRUPTING_VERSION);
  for (const slice of snapshotOf(tables, CORRUPTING_VERSION)) copy.chunk(slice);
  return copy.finish();
}
