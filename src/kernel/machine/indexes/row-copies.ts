/**
 * Gives each index function its own copy of a row, so that no function sees another's changes. All indexes of a table
 * need the same row, one after another. So the latest rows are cached: copying a row is several times as fast as
 * decoding it.
 * @module
 */
import { type Packed, unpack } from "../tables/rows.ts";

/** Two slots, for a write's old and new row. Only short rows are cached, so a deleted row retains little memory. */
const recent: { packed: string | undefined; row: object | undefined }[] = [
  { packed: undefined, row: undefined },
  { packed: undefined, row: undefined },
];
let oldest = 0;

export function copyOfRow(packed: Packed): unknown {
  if (typeof packed !== "string") return unpack(packed);
  for (const one of recent) if (one.packed === packed) return { ...one.row };
  const row = unpack(packed);
  if (!isFlat(row)) return row;
  const slot = recent[oldest]!;
  oldest = 1 - oldest;
  slot.packed = packed;
  slot.row = row;
  return { ...row };
}

/** Whether the value is an ordinary object whose fields contain no objects. */
function isFlat(row: unknown): row is object {
  if (typeof row !== "object" || row === null || Object.getPrototypeOf(row) !== Object.prototype) return false;
  for (const name in row) {
    const value: unknown = row[name as keyof typeof row];
    if (typeof value === "object" && value !== null) return false;
  }
  return true;
}
