/**
 * Writes the snapshot of a *plain state*, which is one without tables (docs/internals/disk-format.md#plain-states).
 * This format, used from feature level 7, allows shared objects, cycles and any depth. It comes in slices, so that
 * loading it does not block the event loop.
 * @module
 */
import { Writer } from "../../protocol/codec/bytes.ts";
import { markOf } from "../../protocol/codec/stored.ts";
import { STATE_DEPTH, writeValue } from "../../protocol/codec/values.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import { Guard } from "./guard.ts";
import { dataOf, hasHoles, Walk } from "./guarding.ts";
import { LeafGuard } from "./leaf-guard.ts";

/** The first value of a snapshot in this format. The slices follow it. */
export const GRAPH_FORMAT: string = "graph 1";
/** Replaces `GRAPH_FORMAT` from feature level 8, where arrays may have holes. */
export const HOLEY_GRAPH_FORMAT: string = "graph 2";

const SLICE_BYTES = 16 * 1024;

// Tags of containers and links. No value of the ordinary codec begins with one of these bytes.
export const OBJECT = 0xd8;
export const OBJECT_WITHOUT_PROTOTYPE = 0xd9;
export const ARRAY = 0xda;
export const MAP = 0xdb;
export const SET = 0xdc;
export const LINK = 0xdd;
export const ARRAY_WITH_HOLES = 0xde;

/** The state must not change until the last slice has been taken. @throws if it contains what is not plain data */
export function* slicesOf(root: object): Generator<Uint8Array, undefined> {
  const slice = new Writer();
  for (const walk = new Walk(root); walk.step();) {
    const { value, repeats } = walk;
    if (repeats !== undefined) {
      slice.u8(LINK);
      slice.varuint(repeats);
    } else if (!(value instanceof Guard)) writeUnguarded(slice, walk);
    else if (value instanceof LeafGuard) writeValue(slice, dataOf(value), STATE_DEPTH, markOf);
    else writeHead(slice, value);
    if (slice.length < SLICE_BYTES) continue;
    yield slice.finish();
    slice.reset();
  }
  yield slice.finish();
}

function writeUnguarded(slice: Writer, walk: Walk): void {
  try {
    writeValue(slice, walk.value);
  } catch (error) {
    throw new ViewstampError(
      "InvalidInput",
      (error as Error).message.replace(/^value/, () => `value${walk.path}`),
    );
  }
}

function writeHead(slice: Writer, guard: Guard): void {
  const base = guard.base as object;
  if (hasHoles(guard)) {
    slice.u8(ARRAY_WITH_HOLES);
    slice.varuint(guard.base.length);
    slice.varuint(guard.base.length - guard.holes);
  } else if (Array.isArray(base)) {
    slice.u8(ARRAY);
    slice.varuint(base.length);
  } else if (base instanceof Map || base instanceof Set) {
    slice.u8(base instanceof Map ? MAP : SET);
    slice.varuint(base.size);
  } else {
    slice.u8(Object.getPrototypeOf(base) === null ? OBJECT_WITHOUT_PROTOTYPE : OBJECT);
    slice.varuint(Object.keys(base).length);
  }
}
