/**
 * Validates a *served result* that is read from the wire or the disk. That is the primary's hash of all results up to
 * some log index, with which a replica checks that it has not diverged.
 * @module
 */
import * as v from "valibot";
import { MAX_RUNTIME_LENGTH, type ServedResult } from "../results.ts";
import { count, type Schema } from "./wire-schemas.ts";

export const runtimeName: Schema<string> = v.pipe(v.string(), v.maxLength(MAX_RUNTIME_LENGTH));

export const servedResult: Schema<ServedResult> = v.object({
  vid: count,
  seqno: count,
  hash: count,
  runtime: runtimeName,
  editedThrough: v.exactOptional(count),
});
