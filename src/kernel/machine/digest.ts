/**
 * Computes a digest of each machine's state from a snapshot, so that `status --verify` can compare replicas. Two
 * releases may split the same state differently. So the digest ignores the boundaries between chunks, and those between
 * top-level arrays.
 * @module
 */
import { encodeValue, STATE_DEPTH } from "../protocol/codec/values.ts";
import type { MachineDigester, SupportedVersions } from "../protocol/machine.ts";
import { crc32 } from "../util/crc32.ts";
import { indexesIfHoles } from "../util/holes.ts";
import type { HandlerRules } from "./handlers/rules.ts";
import { SnapshotRestoration } from "./snapshot.ts";
import { isIndexHead } from "./tables/restoration.ts";
import { isTablesFormat } from "./tables/table-state.ts";

export function digester(supported: readonly SupportedVersions[]): MachineDigester {
  const digests = new Map<string, number>();
  const add = (name: string, value: unknown): void => {
    for (const item of Array.isArray(value) && indexesIfHoles(value) === undefined ? value : [value]) {
      const bytes = encodeValue(item, STATE_DEPTH, indexesIfHoles);
      digests.set(name, crc32(bytes, 0, bytes.length, digests.get(name)));
    }
  };
  const machines = supported.map(({ name }) => ({
    name,
    restoration: (version: number, { derivesIndexes }: HandlerRules) => {
      digests.set(name, version);
      const chunk = (value: unknown): void => add(name, value);
      return { chunk: derivesIndexes ? withoutIndexes(chunk) : chunk, finish: () => ({}) };
    },
    replaceState: () => {},
  }));
  const restoration = new SnapshotRestoration(machines, { supported }, () => {});
  return {
    chunk: (bytes) => restoration.chunk(bytes),
    finish: () => [...digests].map(([name, digest]) => ({ name, digest })),
  };
}

/** Skips the chunks of indexes. Healthy replicas may differ in those, e.g. if their Unicode versions differ. */
function withoutIndexes(chunk: (value: unknown) => void): (value: unknown) => void {
  let place: "start" | "noTables" | "table" | "index" = "start";
  return (value) => {
    if (place === "start") place = isTablesFormat(value) ? "table" : "noTables";
    else if (place !== "noTables" && !(value instanceof Uint8Array)) place = isIndexHead(value) ? "index" : "table";
    if (place !== "index") chunk(value);
  };
}
