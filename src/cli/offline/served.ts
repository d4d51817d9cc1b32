/**
 * Checks an offline replay against the results that the node has recorded.
 * @module
 */
import { recordedResults } from "../../kernel/protocol/node-storage.ts";
import type { RecordedResult } from "../../kernel/protocol/results.ts";
import type { DurableState } from "../../kernel/protocol/storage.ts";
import type { ReplicatedState } from "../../kernel/rsm/state/state.ts";
import type { DiskReader } from "../../kernel/storage/disk.ts";
import { readProgress } from "../../kernel/storage/progress-file.ts";
import { readResult } from "../../kernel/storage/result-file.ts";
import type { Steps } from "../../kernel/storage/steps.ts";

export function* readServed(disk: DiskReader, identity: DurableState["identity"]): Steps<RecordedResult | undefined> {
  return recordedResults({ identity, result: yield* readResult(disk), progress: yield* readProgress(disk) })[0];
}

/** Asked after each entry. */
export function hasDiverged({ applied, hash }: ReplicatedState, recorded: RecordedResult | undefined): boolean {
  return applied.seqno === recorded?.served.seqno && applied.vid === recorded.entryVid && hash !== recorded.served.hash;
}
