/**
 * Adds a list of any length, one command after the other.
 * @module
 */

import { accepted, isAccepted } from "../../../kernel/client/accepting.ts";
import type { CallOptions } from "../../../kernel/client/contract.ts";
import { checkCallOptions } from "../../../kernel/client/options.ts";
import { inTurn } from "../../../kernel/client/order.ts";
import { checkInput } from "../../../kernel/machine/checks/input.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { Added } from "../machine/calls.ts";
import { JOB_OPTIONS } from "../machine/options.ts";
import { JOBS_SIGNATURE } from "../machine/signature.ts";
import { type Addition, additionOf } from "./adding.ts";
import { checkArgument, checkFields } from "./argument-checks.ts";
import { type CallQueue, fitsInBatch } from "./call-queue.ts";
import { type JobsConnection, wholeBytesOf } from "./connection.ts";
import { Upload, uploading } from "./parts.ts";
import type { AddOptions } from "./types.ts";
import { isLarge } from "./values.ts";

type Item = AddOptions & { readonly data: unknown };

const ITEM_FIELDS = ["data", ...JOB_OPTIONS];

export async function addMany(
  connection: JobsConnection,
  calls: CallQueue,
  queue: string,
  items: readonly Item[],
  options: CallOptions,
): Promise<Added[]> {
  checkArgument(Array.isArray(items), "jobs", "an array of { data, …options }", items, "a job");
  const { core, client, closed } = connection;
  const additions = Array.from(items, (item, index) => checked(connection, queue, item, index));
  const added: Added[] = [];
  let isLong = false;
  const sendParts = async (first: CallOptions): Promise<void> => {
    const later = inTurn(isAccepted(first) ? accepted(options) : options);
    // The session tells how large a command may be.
    if (isLong && client.session === undefined) await client.openSession(first);
    while (added.length < additions.length) {
      const jobs: Addition["job"][] = [];
      let bytes = 0;
      for (let index = added.length; index < additions.length; index++) {
        const next = additions[index] as Addition;
        if (jobs.length > 0 && !fitsInBatch(connection, jobs.length + 1, bytes + next.bytes)) break;
        jobs.push(next.job);
        bytes += next.bytes;
      }
      closed.throwIfAborted();
      const send = async (upload: Upload): Promise<readonly Added[]> => {
        for (const [index, job] of jobs.entries())
          if (isLarge(job.data)) jobs[index] = await upload.stage(queue, job, "data");
        return client.addMany({ queue, jobs }, upload.options);
      };
      added.push(...(await uploading(new Upload(core, "data", added.length === 0 ? first : later), send)));
    }
  };
  const total = additions.reduce((sum, { bytes }) => sum + bytes, 0);
  const isOneCall = (): boolean =>
    client.session !== undefined &&
    fitsInBatch(connection, additions.length, total) &&
    !additions.some(({ job }) => isLarge(job.data));
  try {
    checkCallOptions(options);
    // A list of any length may wait, so it counts as its first part.
    const bytes = Math.min(total, connection.batchBytes);
    if (isOneCall()) await calls.call(options, sendParts, bytes, queue);
    else await calls.reserving([queue], { order: {}, options, bytes, send: sendParts }, () => (isLong = !isOneCall()));
    return added;
  } catch (error) {
    throw extended(error, `after ${added.length} of ${additions.length} jobs`, { added });
  }
}

function checked(connection: JobsConnection, queue: string, item: Item, index: number): Addition {
  try {
    checkFields(item, ITEM_FIELDS, "a job");
    const addition = additionOf(item.data, item, wholeBytesOf(connection));
    checkInput(JOBS_SIGNATURE, "command", "add", { queue, ...addition.job });
    return addition;
  } catch (error) {
    throw extended(error, `jobs[${index}]`, { index, added: [] });
  }
}

function extended(error: unknown, place: string, data: object): unknown {
  if (!(error instanceof ViewstampError)) return error;
  const { code, message, cause, outcomeUnknown } = error;
  return new ViewstampError(code, `${place}: ${message}`, { cause, outcomeUnknown, data: { ...error.data, ...data } });
}
