/**
 * Checks what a storage recovers. It must be a prefix of the records written, and include all that were reported
 * durable.
 * @module
 */
import type { DurableState, SnapshotInfo, StorageRecord } from "../../../kernel/protocol/storage.ts";
import { sameViewstamp } from "../../../kernel/protocol/view.ts";
import type { DiskModel } from "./disk-model.ts";
import { DataFacts, type Facts, type NodeFacts } from "./facts.ts";

/** A recovered state, compared with what the storage was given. */
export type Recovery =
  /** The state is one that the disk could have had. */
  | { readonly kind: "known"; readonly disk: DiskModel }
  /** The storage has quarantined corrupt data, now or at an earlier start. */
  | { readonly kind: "quarantine"; readonly reason: string }
  /** The disk never had this state; `what` names the difference. */
  | { readonly kind: "unknown"; readonly what: string };

export function recoveryOf(facts: Facts, { data }: NodeFacts, state: DurableState): Recovery {
  if (state.identity === undefined && state.setAside !== undefined)
    return { kind: "quarantine", reason: state.setAside.reason };
  const found = matchingPrefix(facts, data, state);
  return typeof found === "string" ? { kind: "unknown", what: found } : { kind: "known", disk: found };
}

/** Updates the facts to the recovered state. */
export function follow(node: NodeFacts, recovery: Recovery): void {
  if (recovery.kind === "known") resume(node.data, recovery.disk);
  else node.data = new DataFacts();
}

/** Applies the pending records one by one until the model matches the state. Otherwise returns what differs. */
function matchingPrefix(facts: Facts, data: DataFacts, state: DurableState): DiskModel | string {
  const pending = data.pending.flat();
  const plain = firstMatch(facts, data.durable.copy(), pending, state);
  if (typeof plain !== "string") return settle(facts, data, plain, state);
  const pendingSnapshot = pendingSnapshotIn(state, data);
  if (pendingSnapshot === undefined) return plain;
  // A pending snapshot may have become durable before the pending records.
  const model = data.durable.copy();
  model.installed(pendingSnapshot, facts.chainOf);
  return firstMatch(facts, model, pending, state);
}

function firstMatch(
  facts: Facts,
  model: DiskModel,
  pending: readonly StorageRecord[],
  state: DurableState,
): DiskModel | string {
  let why = model.difference(state);
  for (const record of pending) {
    if (why === undefined) break;
    const begun = beginningOf(record, state.entries.at(-1)?.seqno);
    if (begun !== undefined) {
      const part = model.copy();
      part.apply(begun, facts.chainOf);
      if (part.difference(state) === undefined) return part;
    }
    model.apply(record, facts.chainOf);
    why = model.difference(state);
  }
  return why ?? model;
}

/** A long append is written in parts, so a crash may leave only its first entries. */
function beginningOf(record: StorageRecord, end: number | undefined): StorageRecord | undefined {
  if (record.kind !== "append" || end === undefined) return undefined;
  const entries = record.entries.filter(({ seqno }) => seqno <= end);
  return entries.length > 0 && entries.length < record.entries.length ? { kind: "append", entries } : undefined;
}

/** Accounts for a pending snapshot that became durable. */
function settle(facts: Facts, data: DataFacts, model: DiskModel, state: DurableState): DiskModel | string {
  if (state.snapshot?.at.seqno === model.snapshot?.at.seqno) return model;
  const pendingSnapshot = pendingSnapshotIn(state, data);
  if (pendingSnapshot === undefined) return "snapshot";
  model.installed(pendingSnapshot, facts.chainOf);
  return model;
}

function pendingSnapshotIn({ snapshot }: DurableState, data: DataFacts): SnapshotInfo | undefined {
  return snapshot && data.pendingSnapshots.findLast(({ at }) => sameViewstamp(at, snapshot.at));
}

function resume(data: DataFacts, disk: DiskModel): void {
  data.pending.length = 0;
  data.pendingSnapshots.length = 0;
  // The recovered state is complete, so the corruption hit nothing that mattered.
  data.lostBecause = undefined;
  Object.assign(data.durable, disk);
  Object.assign(data.written, disk.copy());
}
