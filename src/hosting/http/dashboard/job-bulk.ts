/**
 * Retries or cancels all selected jobs. That may take longer than a request is valid, so the page continues it in
 * further requests.
 * @module
 */

import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { changeSelected, type Send } from "../../../services/jobs/client/bulk.ts";
import { viewstampJobs } from "../../../services/jobs/machine/machine.ts";
import { invalidInput } from "../errors.ts";
import type { Acted, BulkAction } from "./api.ts";
import type { Caller } from "./caller.ts";

/** A request begins no batch after this time, so that its last one ends well before its deadline. */
const REQUEST_MS = 3000;

export async function changeJobs(caller: Caller, send: Send, { action, tag, ...input }: BulkAction): Promise<Acted> {
  if ((tag ?? input.awaits) !== undefined && (await caller.versionOf(viewstampJobs.name)) < 8)
    throw invalidInput(
      "all jobs with a tag or a message can be changed only once the cluster has switched to version 8 of jobs",
    );
  const { environment } = caller.node;
  const endsAt = environment.now() + REQUEST_MS;
  let hasBegun = false;
  const sendBatch: Send = async (name, batch) => {
    const reply = await send(name, batch);
    hasBegun = true;
    return reply;
  };
  const command = action === "retryAll" || action === "retryMatching" ? "retryAll" : "cancelAll";
  const selection = { ...input, ...(tag !== undefined && { tags: [tag] }) };
  try {
    const { changed, skipped, next } = await changeSelected(
      sendBatch,
      command,
      selection,
      () => environment.now() >= endsAt,
    );
    return { isChanged: changed > 0, changed, remaining: skipped, next };
  } catch (error) {
    // The refusal of one command must not pass for that of the whole change.
    if (!hasBegun) throw error;
    const code = error instanceof ViewstampError ? error.code : "Internal";
    throw new ViewstampError(code, "it has stopped part of the way", { outcomeUnknown: true, cause: error });
  }
}
