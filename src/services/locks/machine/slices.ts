/**
 * Splits the rows of a table into snapshot slices that are small enough to encode or restore without a pause.
 * @module
 */

/** A slice ends at about this many bytes. */
const SLICE_BYTES = 32 * 1024;

export function* inSlices<Row>(rows: Iterable<Row>, bytesOf: (row: Row) => number): Generator<Row[], void> {
  let slice: Row[] = [];
  let free = SLICE_BYTES;
  for (const row of rows) {
    slice.push(row);
    free -= bytesOf(row);
    if (free > 0) continue;
    yield slice;
    slice = [];
    free = SLICE_BYTES;
  }
  if (slice.length > 0) yield slice;
}
