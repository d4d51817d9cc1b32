/**
 * Reads the state of a directory whose node is stopped, without writing to it. The log is executed in the machine
 * versions that it names, so the release that wrote the directory can restore the backup.
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { requiresCredential } from "../../hosting/host/guard.ts";
import { hasCode, ViewstampError } from "../../kernel/protocol/errors.ts";
import type { ReplicatedMachine } from "../../kernel/protocol/machine.ts";
import { oldestOf } from "../../kernel/protocol/machine-versions.ts";
import type { DurableState } from "../../kernel/protocol/storage.ts";
import { ReplicatedState } from "../../kernel/rsm/state/state.ts";
import type { DiskReader, FileInfo } from "../../kernel/storage/disk.ts";
import { asStorageError } from "../../kernel/storage/errors.ts";
import { examine, hasBegun } from "../../kernel/storage/examination.ts";
import { fileDisk } from "../../kernel/storage/file/disk.ts";
import { recordedGuard } from "../../kernel/storage/file/secured.ts";
import { readChunk, type StoredSnapshot } from "../../kernel/storage/snapshot-reader.ts";
import { callAsync, runAsync } from "../../kernel/storage/steps.ts";
import { shellWord } from "../../kernel/util/shell-word.ts";
import { hasDiverged, readServed } from "../offline/served.ts";
import type { CopyState } from "./file.ts";

/** @throws {ViewstampError} `StorageFailed`, `WrongMachine`, or `DataInUse` if a node has started meanwhile */
export async function stoppedState(
  directory: string,
  machine: ReplicatedMachine,
  warn: (text: string) => void,
): Promise<CopyState> {
  const disk = fileDisk(directory);
  const failed = (error: unknown): never => {
    if (!hasCode(error, "WrongMachine")) throw asStorageError(error, directory);
    const advice = "Give the file of each machine of your own with --machine FILE";
    throw new ViewstampError("WrongMachine", `${(error as Error).message}. ${advice}`, { cause: error });
  };
  const { files, verdict } = await runAsync(examine(disk, { keepsEntries: true })).catch(failed);
  const after = await callAsync<readonly FileInfo[]>((listed) => disk.list(listed)).catch(failed);
  if (!isDeepStrictEqual(files.bytesOf, new Map(after.map(({ name, bytes }) => [name, bytes]))))
    throw new ViewstampError("DataInUse", `${directory} changed while it was read; run the command again`);
  if (verdict.type !== "sound" || !hasBegun(verdict)) {
    const what = verdict.type === "corrupt" ? `is corrupt (${verdict.reason})` : "holds no state";
    throw new ViewstampError(
      "StorageFailed",
      `${directory} ${what}; "viewstamp recover ${shellWord(directory)}" shows what is left`,
    );
  }
  const {
    snapshot,
    replayed: { stored },
  } = verdict;
  const durable = stored.durableState(undefined, undefined);
  if ([durable.view, durable.accepted?.value].some((view) => view !== undefined && view.acceptors.length > 1))
    warn(
      `${directory} belongs to a member of a cluster, so this copy may be stale, and may include writes that were never acknowledged. Prefer a backup of the running cluster`,
    );
  const entries = snapshot !== undefined && stored.isReplacedBy(snapshot.note.at) ? [] : durable.entries;
  const state = await execute(disk, machine, snapshot, { ...durable, entries }).catch(failed);
  const isSecured = requiresCredential(recordedGuard(directory));
  return async (take, signal) => {
    let chunks = 0;
    for (const chunk of { [Symbol.iterator]: () => state.snapshot() }) {
      signal?.throwIfAborted();
      await take(chunk);
      chunks++;
    }
    return { at: state.applied, chunks, clusterId: durable.identity!.clusterId!, machines: state.versions, isSecured };
  };
}

async function execute(
  disk: DiskReader,
  machine: ReplicatedMachine,
  snapshot: StoredSnapshot | undefined,
  { machines, entries, identity }: DurableState,
): Promise<ReplicatedState> {
  const state = new ReplicatedState(machine);
  if (snapshot === undefined) state.begin(machines?.origin ?? oldestOf(machine.build.supported));
  else {
    const restoration = state.restore(snapshot.note.at);
    for (let index = 0; index < snapshot.note.chunks; index++)
      restoration.chunk(await runAsync(readChunk(disk, snapshot, index)));
    restoration.finish();
  }
  const served = await runAsync(readServed(disk, identity));
  for (const entry of entries) {
    if (entry.seqno <= state.applied.seqno) continue;
    state.apply(entry, machines?.outcomes);
    if (hasDiverged(state, served))
      throw new ViewstampError(
        "WrongMachine",
        "replaying the log gives other results than the node served, so it had other code or another --max-body-bytes",
      );
  }
  return state;
}
