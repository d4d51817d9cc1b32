/**
 * Retries or cancels all selected jobs. That may take longer than a request is valid, so the page continues it in
 * further requests.
 * @module
 */

import { MachineError, ViewstampError } from "../../../kernel/protocol/errors.ts";
import { changeSelected, type Send } from "../../../services/jobs/client/bulk.ts";
import type { MatchingReply } from "../../../services/jobs/machine/control-calls.ts";
import type { Acted, BulkAction } from "./api.ts";
import type { Caller } from "./caller.ts";

/** A request begins no batch after this time, so that its last one ends well before its deadline. */
const REQUEST_MS = 3000;

export async function changeJobs(caller: Caller, send: Send, { action, tag, ...input }: BulkAction): Promise<Acted> {
  const { environment } = caller.node;
  const endsAt = environment.now() + REQUEST_MS;
  /** What the answered batches have done, and where the batch under way begins. */
  let soFar: Acted | undefined;
  const sendBatch: Send = async (name, batch) => {
    if (name === "counts") return await send(name, batch);
    if (soFar !== undefined) soFar = { ...soFar, next: (batch as BulkAction).after };
    const reply = (await send(name, batch)) as MatchingReply;
    const changed = (soFar?.changed ?? 0) + reply.changed;
    soFar = { isChanged: changed > 0, changed, remaining: (soFar?.remaining ?? 0) + reply.skipped };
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
    if (soFar === undefined) throw error;
    // The error of one batch must not pass for that of the whole change. The page's next request begins with that
    // batch, and so gets a lasting refusal at once.
    if (error instanceof MachineError || (error instanceof ViewstampError && !error.outcomeUnknown)) return soFar;
    const code = error instanceof ViewstampError ? error.code : "Internal";
    throw new ViewstampError(code, "it has stopped part of the way", { outcomeUnknown: true, cause: error });
  }
}
