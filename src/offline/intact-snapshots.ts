/**
 * Finds snapshots without the log, because the record that refers to one may be corrupt or missing.
 * @module
 */
import type { Done } from "../protocol/storage.ts";
import type { Viewstamp } from "../protocol/view.ts";
import { HEAD_BYTES, hexOfId } from "../storage/blocks.ts";
import type { Callback, DiskReader } from "../storage/disk.ts";
import { Corruption } from "../storage/errors.ts";
import { type Inventory, snapshotName } from "../storage/names.ts";
import { readFileId, scanWhole } from "../storage/scan.ts";
import type { StoredSnapshot } from "../storage/snapshot-reader.ts";
import { inSequence, type Step, then } from "../storage/steps.ts";

/** Reads a state's viewstamp from its first and last chunk. `undefined` if they are not the two ends of a snapshot. */
export type ViewstampOfState = (first: Uint8Array, last: Uint8Array) => Viewstamp | undefined;

/** The snapshots whose files are intact, oldest first. */
export function findIntactSnapshots(
  disk: DiskReader,
  { snapshots, bytesOf }: Inventory,
  viewstampOf: ViewstampOfState,
  done: Callback<readonly StoredSnapshot[]>,
): void {
  const found: StoredSnapshot[] = [];
  const steps = snapshots.map((number): Step => {
    return (next) => {
      readWhole(disk, number, bytesOf.get(snapshotName(number)) ?? 0, viewstampOf, (error, snapshot) => {
        if (snapshot !== undefined) found.push(snapshot);
        next(error instanceof Corruption ? undefined : error);
      });
    };
  });
  inSequence(steps, (error) => done(error, error === undefined ? found : undefined));
}

function readWhole(
  disk: DiskReader,
  number: number,
  bytes: number,
  viewstampOf: ViewstampOfState,
  done: Callback<StoredSnapshot | undefined>,
): void {
  const name = snapshotName(number);
  const failed: Done = (error) => done(error, undefined);
  readFileId(
    disk,
    name,
    "snapshot",
    then(failed, (id) => {
      const offsets: number[] = [];
      let first: Uint8Array | undefined;
      let last: Uint8Array | undefined;
      const take = ({ offset, content }: { readonly offset: number; readonly content: Uint8Array }): void => {
        offsets.push(offset);
        first ??= content;
        last = content;
      };
      scanWhole(disk, { name, id, from: HEAD_BYTES, limit: bytes }, take, (error) => {
        const at = first === undefined || last === undefined ? undefined : viewstampOf(first, last);
        if (error !== undefined || at === undefined) return done(error, undefined);
        done(undefined, { note: { number, id: hexOfId(id), at, chunks: offsets.length, bytes }, offsets });
      });
    }),
  );
}
