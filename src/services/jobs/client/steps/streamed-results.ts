/**
 * The results of a replay's stream steps. Their records only count the values, which are read from the job's stream.
 * @module
 */
import { isTransient } from "../../../../kernel/client/retry.ts";
import { hasCode } from "../../../../kernel/protocol/errors.ts";
import type { Parts } from "../../machine/part-calls.ts";
import type { JournalRecord } from "../../machine/workers/reports.ts";
import { type AttemptControl, fenced } from "../attempt-control.ts";
import { backOff } from "../connection.ts";
import { valuesBySteps, wholePage } from "../stream-events.ts";
import type { LargeValue } from "../values.ts";

/**
 * Gives the records of stream steps their values, once `sending` has brought the whole journal. It is `undefined` if
 * there is nothing to wait for, and never rejects.
 */
export function withStreamsRead(
  attempt: AttemptControl,
  records: readonly JournalRecord[],
  sending: Promise<void> | undefined,
): Promise<void> | undefined {
  if (sending !== undefined) return sending.then(() => withStreamsRead(attempt, records, undefined));
  const streams = records.filter(({ streamed }) => streamed !== undefined);
  if (streams.length === 0) return undefined;
  return fill(attempt, streams).catch((error) =>
    attempt.giveUp(hasCode(error, "JobNotFound", "JobDataDropped") ? fenced(attempt) : error),
  );
}

async function fill(attempt: AttemptControl, records: readonly JournalRecord[]): Promise<void> {
  const { owner, taken, job } = attempt;
  const ask = async (after: string | undefined) => {
    for (let retries = 0; attempt.isLive; retries++)
      try {
        return await owner.connection.client.read({ queue: owner.queue, id: taken.id, after });
      } catch (error) {
        if (!isTransient(error)) throw error;
        await backOff(owner.connection, retries, job.signal);
      }
    return undefined;
  };
  const fetch = async (parts: Parts): Promise<LargeValue> => {
    const value = await owner.connection.download(owner.queue, parts, () => attempt.isLive);
    if (value === undefined) throw fenced(attempt);
    return value;
  };
  const found = await valuesBySteps(
    (after) => wholePage(() => ask(after), fetch),
    records.map(({ name }) => name),
  );
  for (const record of records) {
    const value = found.get(record.name)!;
    // Only the end of this attempt can have taken them away.
    if (value.length !== record.streamed) throw fenced(attempt);
    Object.assign(record, { value });
  }
}
