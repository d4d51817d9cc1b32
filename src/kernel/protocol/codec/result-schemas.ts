/**
 * The schema of a served result, on the wire and on disk.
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
});
