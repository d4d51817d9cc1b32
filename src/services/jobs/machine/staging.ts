/**
 * How a sender stages a large value part by part, and how a reader gets it back (docs/internals/jobs.md#large-values).
 * @module
 */
import type { SessionId } from "../../../kernel/protocol/session.ts";
import type { Execution } from "./execution.ts";
import { MIN_PART_BYTES } from "./limits.ts";
import type { PartInput, PartRef, Parts, StagedRef, StageInput } from "./part-calls.ts";
import { refusal } from "./refusals.ts";
import type { LargeValue } from "./state/large-values.ts";
import type { Tables } from "./state/tables.ts";
import { wakeForJobs } from "./workers/waking.ts";

/** Charges the whole value, so that no part of it can be refused at the quota. */
export function stage({ tables }: Execution, input: StageInput, session: SessionId): Parts {
  const { queue, number, bytes, use, attempt } = input;
  if (tables.largeValues.staged(session, number) !== undefined) throw refusal({ code: "BadParts" });
  const parts = { id: tables.nextOrder(), bytes };
  const staged = { session, number, use, ...(use === "step" && attempt && { token: attempt.token }) };
  tables.largeValues.insert({ ...parts, queues: [queue], list: undefined, journals: [], staged });
  return parts;
}

export function stagePart({ tables }: Execution, input: PartInput, session: SessionId): void {
  const { index, part } = input;
  const row = ownValue(tables, input, session);
  const { length = 0, bytes = 0 } = row?.list ?? {};
  // The charge covers the records of parts only if those are not tiny.
  const usual = length === 0 ? Math.max(MIN_PART_BYTES, part.length) : bytes / length;
  const left = (row?.bytes ?? 0) - bytes;
  if (left === 0 || index !== length || part.length !== Math.min(usual, left)) throw refusal({ code: "BadParts" });
  tables.largeValues.append(row!, part);
}

/** Does nothing if a command has used the value. */
export function unstage(execution: Execution, input: StagedRef, session: SessionId): void {
  const row = ownValue(execution.tables, input, session);
  if (row !== undefined) giveUp(execution, row);
}

export function unstageAll(execution: Execution, session: SessionId): void {
  const { largeValues } = execution.tables;
  if (largeValues.rows.size > 0) for (const row of largeValues.stagedBy(session)) giveUp(execution, row);
}

/** The value may have held its queue back. */
function giveUp(execution: Execution, { id, queues }: LargeValue): void {
  execution.tables.largeValues.unstage(id);
  wakeForJobs(execution, queues[0]!);
}

function ownValue({ largeValues }: Tables, { queue, number }: StagedRef, session: SessionId): LargeValue | undefined {
  const row = largeValues.staged(session, number);
  return row?.queues[0] === queue ? row : undefined;
}

/** Whether a command about this queue may use the value. Its caller's rights were checked against that queue only. */
export function isStaged({ largeValues }: Tables, queue: string, { id, bytes }: Parts): boolean {
  const row = largeValues.rows.get(id);
  return row?.staged !== undefined && row.queues[0] === queue && row.bytes === bytes && row.list?.bytes === bytes;
}

/**
 * For a command's `parts`, which take the place of its `value`. `used` has the ids that the command has named so far,
 * because the quota has admitted each value only once.
 * @throws {MachineError} `BadParts`
 */
export function checkParts(tables: Tables, queue: string, parts: Parts, value: unknown, used?: Set<number>): void {
  if (value !== undefined || !isStaged(tables, queue, parts) || used?.has(parts.id))
    throw refusal({ code: "BadParts" });
  used?.add(parts.id);
}

/** Makes one part of a value that has come whole. The caller gives it a use within the entry. */
export function storeWhole(tables: Tables, queue: string, value: Uint8Array): Parts {
  const parts = { id: tables.nextOrder(), bytes: value.length };
  const list = tables.journals.append(undefined, value);
  tables.largeValues.insert({ ...parts, queues: [queue], list, journals: [], staged: undefined });
  return parts;
}

/** `undefined` once the value is freed. */
export function findPart({ largeValues, journals }: Tables, { queue, id, index }: PartRef): Uint8Array | undefined {
  const { queues, list } = largeValues.rows.get(id) ?? {};
  return list !== undefined && queues!.includes(queue) && index < list.length ? journals.read(list, index) : undefined;
}
