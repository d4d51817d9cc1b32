// The conformance suite's model, with what the tests of crashes add to it.

import type { DurableState } from "../../../src/kernel/protocol/storage.ts";
import type { Change as Happening } from "../../../src/testing/conformance/storage-model.ts";
import { hexOf } from "../protocol/hex.ts";

export * from "../../../src/testing/conformance/storage-model.ts";
export type { Happening };

/** One append per entry: a crash may leave a part of a longer one. */
export function single(what: Happening): Happening[] {
  return what.kind === "append" ? what.entries.map((entry) => ({ kind: "append", entries: [entry] })) : [what];
}

/** A text that is the same for equal states; the bytes of entries are part of it. */
export function textOf(state: DurableState): string {
  const entries = state.entries.map((entry) => `${entry.vid}.${entry.seqno}:${hexOf(entry.bytes)}`);
  return JSON.stringify({ ...state, entries }, (_, value) => (value === undefined ? null : value));
}
