/**
 * Reads a job's stream as text.
 * @module
 */

import { MachineError } from "../../../kernel/protocol/errors.ts";
import { previewOf } from "../../../services/jobs/client/describing.ts";
import { valuesOf } from "../../../services/jobs/client/stream-events.ts";
import { viewstampJobs } from "../../../services/jobs/machine/machine.ts";
import { positionAt, type StreamPage } from "../../../services/jobs/machine/stream-calls.ts";
import type { Calls, StreamTexts } from "./api.ts";
import type { Caller } from "./caller.ts";
import { queueRight } from "./jobs.ts";

const NO_STREAM: StreamTexts = { keep: 0, texts: [], position: undefined, hasMore: false };

export async function readStreamTexts(caller: Caller, input: Calls["stream"][0]): Promise<StreamTexts> {
  caller.require(queueRight("read", input.queue));
  let page: StreamPage | undefined;
  try {
    page = await caller.query(viewstampJobs.name, "read", input);
  } catch (error) {
    // The job's page already says that the job is gone or dropped.
    if (error instanceof MachineError) return NO_STREAM;
    throw error;
  }
  if (page === undefined) return { ...NO_STREAM, keep: Number.MAX_SAFE_INTEGER, position: input.after };
  const { from, batches, settled, hasMore } = page;
  return {
    keep: from.count,
    texts: batches.map((batch) => {
      const { step, size, count, parts } = batch;
      const text = parts === undefined ? valuesOf(batch).map(textOf).join("") : `[a value of ${parts.bytes} bytes]\n`;
      return { step, size, end: count, text };
    }),
    position: positionAt(batches.at(-1) ?? from, settled),
    hasMore,
  };
}

/** Texts are usually the tokens of one text, and any other value gets a line. */
function textOf(value: unknown): string {
  return typeof value === "string" ? value : `${previewOf(value, Infinity)}\n`;
}
