/**
 * The client's side of `app.commit` and `job.commit`.
 * @module
 */

import type { CallOptions, ClientCore, CommandOptions } from "../../kernel/client/contract.ts";
import { checkCallOptions } from "../../kernel/client/options.ts";
import type { Order } from "../../kernel/client/order.ts";
import { commandCall } from "../../kernel/client/write-queue.ts";
import { hasCode, MachineError, ViewstampError } from "../../kernel/protocol/errors.ts";
import { SYSTEM_MACHINE } from "../../kernel/protocol/machine-versions.ts";
import { checkOption } from "../../kernel/protocol/option-checks.ts";
import { addInputOf } from "../jobs/client/adding.ts";
import { checkFields } from "../jobs/client/argument-checks.ts";
import type { Commit, Committed } from "../jobs/client/commit-types.ts";
import type { Finishing, OrderedCalls } from "../jobs/client/connection.ts";
import { copyOf } from "../jobs/client/contents.ts";
import { Upload, uploading } from "../jobs/client/parts.ts";
import { isLarge } from "../jobs/client/values.ts";
import { keysOf } from "../kv/client/keys-of.ts";
import { sentWrites } from "../kv/client/sent.ts";
import type { Use } from "../locks/client/claim.ts";
import type { Holding } from "../locks/machine/carrier.ts";
import { COMMIT_CALL, COMMIT_FIELDS, type CommitInput, errorOf, fenced, notHeld } from "./calls.ts";

export async function commit(
  core: ClientCore,
  request: Commit,
  options: CallOptions = {},
  attempt?: Finishing,
  calls?: OrderedCalls,
): Promise<Committed> {
  checkFields(request, COMMIT_FIELDS, "commit");
  checkCallOptions(options);
  const { holding: locks = [], checks, writes, jobs = [], release = false } = request;
  checkOption(Array.isArray(locks) && locks.every(isUse), "holding", "a list of locks from request or acquire", locks);
  checkOption(Array.isArray(jobs) && jobs.every(isObject), "jobs", "a list of { queue, data }", jobs);
  checkOption(typeof release === "boolean", "release", "true or false", release);
  options.signal?.throwIfAborted();
  const added = jobs.map(({ queue, data, ...job }) => addInputOf(queue, data, job));

  const uses = [...locks] as Use[];
  const own = attempt?.session ?? core.session?.id;
  // The commit could overtake a write that waits. A separate release does not.
  const mayRelease = ({ claim }: Use): boolean => claim.session === own && !core.queue?.hasWrites(claim.firstWrite);
  const holding = uses.map((use) => holdingOf(use, release && mayRelease(use)));
  const session = attempt?.session ?? holding.find((one) => one.session === own)?.session;
  const input: CommitInput = { holding, checks, writes: sentWrites(writes), jobs: added, outcome: attempt?.outcome };
  let committed: Committed;
  try {
    committed = (await send(
      core,
      input,
      session === undefined ? options : { ...options, session },
      calls,
    )) as Committed;
  } catch (error) {
    if (error instanceof MachineError) throw errorOf(error);
    if (error instanceof ViewstampError && !error.outcomeUnknown)
      throw session !== undefined && hasCode(error, "SessionExpired")
        ? fenced("the holder's session has ended")
        : error;
    // The cluster may have released the locks, so the caller must not go on relying on them.
    if (release) for (const use of uses) void use.letGo();
    throw error;
  }
  if (!release || !committed.done) return committed;
  for (const [index, use] of uses.entries()) if (holding[index]?.release) use.claim.keeper.releasedByCommit(use);
  // The commit is done, whatever becomes of the releases that it could not include.
  const separate = uses.flatMap((use) => use.letGo() ?? []);
  if (separate.length > 0) await Promise.allSettled(separate);
  return committed;
}

/** The jobs must not overtake earlier adds, nor the writes earlier writes to their keys. */
function send(core: ClientCore, input: CommitInput, options: CommandOptions, calls?: OrderedCalls): Promise<unknown> {
  const { jobs = [], outcome } = input;
  const isUpload = isLarge(outcome?.result) || jobs.some(({ data }) => isLarge(data));
  if (!isUpload && (calls === undefined || jobs.length === 0)) {
    calls?.flush();
    return core.execute(SYSTEM_MACHINE, COMMIT_CALL, input, options, orderOf);
  }
  const [order, queues] = [keysOf(COMMIT_CALL, input), jobs.map(({ queue }) => queue)];
  // The caller may change the input and the options while the commit waits.
  if (isUpload) {
    const copy = copyOf(input);
    const upload = (left: CommandOptions): Promise<unknown> => sendLarge(core, copy, left);
    const bytes = jobs.reduce((sum, { data }) => sum + (isLarge(data) ? data.encoded.length : 0), 0);
    return calls?.reserving(queues, { order, options: { ...options }, bytes, send: upload }) ?? upload(options);
  }
  const command = commandCall(core, SYSTEM_MACHINE, COMMIT_CALL, input, options);
  return calls!.reserving(queues, { ...command, order: { ...order, group: calls! } });
}

/** The end of a job lets others go on, as a new job does. */
function orderOf(command: string, input: unknown): Order {
  const { jobs = [], outcome } = input as CommitInput;
  return { ...keysOf(command, input), followsAll: jobs.length > 0 || outcome !== undefined };
}

function sendLarge(
  core: ClientCore,
  { jobs = [], outcome, ...rest }: CommitInput,
  options: CommandOptions,
): Promise<unknown> {
  return uploading(new Upload(core, outcome === undefined ? "data" : "work", options), async (upload) => {
    const staged = [];
    for (const job of jobs) staged.push(await upload.stage(job.queue, job, "data"));
    const input = { ...rest, jobs: staged, outcome: outcome && (await upload.stage(outcome.queue, outcome, "result")) };
    return core.execute(SYSTEM_MACHINE, COMMIT_CALL, input, upload.options, orderOf);
  });
}

/**
 * The cluster cannot tell the uses of a cached grant apart. So the lock leaves the cache: otherwise its next use could
 * begin, and read, while this commit is still on its way.
 */
function holdingOf(use: Use, wantsRelease: boolean): Holding {
  use.checkExpiry();
  if (use.isOver) throw notHeld(use.name);
  use.claim.keeper.uncache(use.claim);
  const { name, session, uses, settled } = use.claim;
  // Until a settlement has arrived, the grant at the cluster may stand for other uses too.
  return { name, session, token: use.token, release: wantsRelease && uses.length === 1 && settled === undefined };
}

/**
 * Not `instanceof`, which would add the lock client to every bundle, and miss the locks of another copy of the package.
 */
function isUse(lock: unknown): boolean {
  return typeof (lock as Use | null)?.claim?.keeper?.uncache === "function";
}

function isObject(value: unknown): boolean {
  return typeof value === "object" && value !== null;
}
