/**
 * Declares a schedule, or all of a queue's: reads the date and the existing schedule, computes the first slot, and
 * writes.
 * @module
 */

import { unlessAborted } from "../../../kernel/client/aborts.ts";
import type { CallOptions } from "../../../kernel/client/contract.ts";
import { checkCallOptions } from "../../../kernel/client/options.ts";
import { checkInput } from "../../../kernel/machine/checks/input.ts";
import { encodedLength } from "../../../kernel/machine/encoded-length.ts";
import { encodeShortLived } from "../../../kernel/protocol/codec/values.ts";
import { MachineError, ViewstampError } from "../../../kernel/protocol/errors.ts";
import { fingerprintOf } from "../../../kernel/protocol/fingerprint.ts";
import { invalidOption } from "../../../kernel/protocol/option-checks.ts";
import type { ScheduleInfo, ScheduleInput, ScheduleSpec } from "../machine/calls.ts";
import { MAX_DATA_BYTES, MAX_SCHEDULES } from "../machine/limits.ts";
import { SCHEDULE_FIELDS } from "../machine/options.ts";
import { errorOf, refusal } from "../machine/refusals.ts";
import { JOBS_SIGNATURE } from "../machine/signature.ts";
import { checkFields } from "./argument-checks.ts";
import type { CallQueue } from "./call-queue.ts";
import { backOff, isWorthRetry, type JobsConnection } from "./connection.ts";
import { copyOf } from "./contents.ts";
import { checkedFirstSlot, scheduleInputOf } from "./timings.ts";
import { capture, markOf } from "./values.ts";
import { warnOnce } from "./warn-once.ts";

/** How often it starts over because another client changed the schedule between the read and the write. */
const MAX_CONFLICTS = 5;
const SHOWN_NAMES = 5;
const ENTRY_FIELDS = SCHEDULE_FIELDS.filter((name) => name !== "queue");

/** @internal */
export type ScheduleEntry<Data> = Omit<ScheduleSpec, "queue" | "data"> &
  (undefined extends Data ? { readonly data?: Data } : { readonly data: Data });

/** A copy of what the application has passed, which it can no longer change. */
export interface Declaration {
  readonly spec: ScheduleInput;
  readonly bytes: number;
}

type List = (options: CallOptions) => Promise<ScheduleInfo[]>;

/** How a queue's schedules differ from a call's list. */
interface Differences {
  readonly missing: readonly string[];
  /** The schedules of `setSchedules` that the list lacks, or declares otherwise. */
  readonly wrong: readonly string[];
}

/** For each client and queue, the end of all `setSchedules` calls so far. */
const lastEnds: WeakMap<JobsConnection, Map<string, Promise<void>>> = /* @__PURE__ */ new WeakMap();

/** @throws {ViewstampError} `InvalidInput` */
export function declarationOf(name: string, given: ScheduleSpec, madeBy: ScheduleInfo["madeBy"]): Declaration {
  const { value: data, buffers, bytes } = capture(given.data, "the data of a job", MAX_DATA_BYTES);
  return { spec: { ...given, tags: copyOf(given.tags), name, data, buffers, madeBy }, bytes };
}

/** Returns the next slot. `checkOld` may refuse the schedule that the write would replace. */
export async function declareSchedule(
  connection: JobsConnection,
  calls: CallQueue,
  { spec, bytes }: Declaration,
  options: CallOptions,
  checkOld?: (old: ScheduleInfo) => void,
): Promise<number> {
  const { client } = connection;
  const { name } = spec;
  const declare = async (limited: CallOptions): Promise<number> => {
    const found = await calls.ask(limited, (left) => client.getSchedule(name, left));
    const { schedule: old } = found;
    if (old !== undefined) checkOld?.(old);
    const input = { ...scheduleInputOf(spec, found), fits: old !== undefined && bytes <= encodedLength(old.data) };
    return await calls.call(limited, (left) => client.schedule(input, left), bytes);
  };
  for (let conflicts = 0; conflicts < MAX_CONFLICTS;) {
    try {
      return await throughOutages(connection, options, declare);
    } catch (error) {
      if (error instanceof MachineError && error.code === "ScheduleChanged") conflicts++;
      else throw error;
    }
  }
  const message = `schedule ${JSON.stringify(name)} belongs to a queue that this credential may not read; choose another name`;
  throw new ViewstampError("Forbidden", message, { data: { name } });
}

/** Returns the deleted names. A client's calls for one queue run one after the other. */
export async function setSchedules(
  connection: JobsConnection,
  calls: CallQueue,
  list: List,
  { queue, schedules }: { readonly queue: string; readonly schedules: object },
  options: CallOptions,
): Promise<string[]> {
  // A `Map` or a promise would look empty, and delete every schedule.
  if (Object.prototype.toString.call(schedules) !== "[object Object]")
    throw invalidOption("schedules", "schedules must be a plain object with an entry for each name");
  checkCallOptions(options);
  const now = connection.timers.wallNow();
  const wanted = new Map(
    Object.entries(schedules).map(([name, entry]) => [name, checkedEntry(queue, name, entry, now)]),
  );
  const ends = lastEnds.getOrInsert(connection, new Map());
  const earlier = ends.get(queue);
  const replace = (): Promise<string[]> => replaceSchedules(connection, calls, list, { queue, wanted }, options);
  const deleted = earlier === undefined ? replace() : waitForTurn(connection, earlier, options).then(replace);
  const end: Promise<void> = Promise.allSettled([earlier, deleted]).then(() => {
    if (ends.get(queue) === end) ends.delete(queue);
  });
  ends.set(queue, end);
  return deleted;
}

function waitForTurn({ timers }: JobsConnection, earlier: Promise<void>, options: CallOptions): Promise<void> {
  const { signal, timeoutMs = Infinity } = options;
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const expire = (): void =>
    reject(new ViewstampError("Timeout", "the call timed out behind an earlier setSchedules, and was not sent"));
  const timer = timeoutMs === Infinity ? undefined : timers.setTimer(timeoutMs, expire);
  void earlier.then(resolve);
  return unlessAborted(promise, signal).finally(() => timer?.cancel());
}

/**
 * Deletes last, so that a failure never leaves a renamed schedule without either name. A refused call deletes nothing,
 * not even what it has added, since an overlapping call may want that too.
 *
 * Other clients' calls may overlap with this one. So a call ends only when, after its last write, it has read its own
 * list, or has read that another call has written later. The last call to write cannot read the latter, so its list
 * stays.
 */
async function replaceSchedules(
  connection: JobsConnection,
  calls: CallQueue,
  list: List,
  { queue, wanted }: { readonly queue: string; readonly wanted: ReadonlyMap<string, Declaration> },
  options: CallOptions,
): Promise<string[]> {
  const checkOld = ({ name, queue: owner }: ScheduleInfo): void => {
    if (owner === queue || !wanted.has(name)) return;
    const text = `schedule ${JSON.stringify(name)} belongs to queue ${JSON.stringify(owner)}, and names are cluster-wide`;
    throw invalidOption("schedules", `${text}; choose another name, or unschedule it first`, { name, queue: owner });
  };
  const existing = await throughOutages(connection, options, list);
  existing.forEach(checkOld);
  const differencesOf = (stored: readonly ScheduleInfo[]): Differences => {
    const own = stored.filter((one) => one.queue === queue);
    const names = new Set(own.map(({ name }) => name));
    const isWrong = (one: ScheduleInfo): boolean =>
      one.madeBy === "setSchedules" && !isAsDeclared(one, wanted.get(one.name)?.spec);
    return {
      missing: [...wanted.keys()].filter((name) => !names.has(name)),
      wrong: own.filter(isWrong).map(({ name }) => name),
    };
  };
  const read = async (): Promise<Differences> => differencesOf(await throughOutages(connection, options, list));
  let { missing, wrong } = differencesOf(existing);
  if (existing.length + missing.length > MAX_SCHEDULES)
    throw errorOf(refusal({ code: "TooManySchedules", max: MAX_SCHEDULES }));
  const deleted = new Set<string>();
  for (let round = 0; ; round++) {
    // New names go first: a queue that the caller cannot see may have one, and that refusal then edits no schedule.
    const names = [...new Set([...missing, ...(round === 0 ? wanted.keys() : wrong)])];
    const declared = names.filter((name) => wanted.has(name));
    for (const name of declared) await declareSchedule(connection, calls, wanted.get(name)!, options, checkOld);
    const stale = wrong.filter((name) => !wanted.has(name));
    for (const name of stale) {
      await throughOutages(connection, options, (limited) =>
        calls.call(limited, (left) => connection.client.unschedule({ name, queue }, left)),
      );
      deleted.add(name);
    }
    const last = stale.at(-1) ?? declared.at(-1);
    if (last === undefined) break;
    ({ missing, wrong } = await read());
    if (missing.length + wrong.length === 0 || wrong.includes(last)) break;
    if (round === 0) continue;
    // Calls that keep deleting each other's schedules must get out of step.
    await unlessAborted(backOff(connection, round - 1, connection.closed), options.signal);
    ({ missing, wrong } = await read());
  }
  const unmarked = existing.filter((one) => one.queue === queue && one.madeBy === undefined && !wanted.has(one.name));
  reportKept(
    queue,
    unmarked.map(({ name }) => name),
  );
  return [...deleted];
}

/** A listed schedule has its `Buffer`s in its data, and a declaration has their mark. */
function isAsDeclared(listed: ScheduleInfo, declared: ScheduleInput | undefined): boolean {
  return declared !== undefined && markOf(listed.data) === declared.buffers && digestOf(listed) === digestOf(declared);
}

/** The machine stores `missed` with its default, and no empty list of tags. */
function digestOf(spec: ScheduleSpec): string {
  const { missed = "once", tags = [] } = spec;
  const fields: Readonly<Record<string, unknown>> = { ...spec, missed, tags };
  return SCHEDULE_FIELDS.map((field) => fingerprintOf(encodeShortLived(fields[field]))).join();
}

/** The machine has not recorded which call made these, so deleting them could lose a customer's schedule. */
function reportKept(queue: string, names: readonly string[]): void {
  if (names.length === 0) return;
  warnOnce(`schedules ${queue}`, () => {
    const shown = `${JSON.stringify(names.slice(0, SHOWN_NAMES))}${names.length > SHOWN_NAMES ? ` and ${names.length - SHOWN_NAMES} more` : ""}`;
    const remedy = "Call unschedule for each that you no longer want, and schedule for each that you do";
    return `setSchedules keeps ${shown} in queue ${JSON.stringify(queue)}, because it cannot tell which call made them. ${remedy}`;
  });
}

function checkedEntry(queue: string, name: string, entry: ScheduleSpec, now: number): Declaration {
  try {
    checkFields(entry, ENTRY_FIELDS, "setSchedules");
    const declaration = declarationOf(name, { ...entry, queue }, "setSchedules");
    checkInput(JOBS_SIGNATURE, "command", "schedule", { ...declaration.spec, nextAt: checkedFirstSlot(entry, now) });
    return declaration;
  } catch (error) {
    if (!(error instanceof ViewstampError)) throw error;
    const text = `schedule ${JSON.stringify(name)}: ${error.message}`;
    throw new ViewstampError(error.code, text, { data: { ...error.data, name } });
  }
}

/** Without a `timeoutMs`, repeats `call` until it succeeds or fails for good. A repeat must do no harm. */
async function throughOutages<Result>(
  connection: JobsConnection,
  options: CallOptions,
  call: (limited: CallOptions) => Promise<Result>,
): Promise<Result> {
  for (let retries = 0; ; retries++) {
    try {
      return await call({ ...options, timeoutMs: options.timeoutMs ?? Infinity });
    } catch (error) {
      if (options.timeoutMs !== undefined || !isWorthRetry(error) || options.signal?.aborted) throw error;
      await backOff(connection, retries, connection.closed);
    }
  }
}
