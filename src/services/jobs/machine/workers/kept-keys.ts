/**
 * The keys that a closing worker keeps for handlers that still run. Their jobs go on elsewhere, but no other job of
 * such a key starts.
 * @module
 */
import type { SessionId } from "../../../../kernel/protocol/session.ts";
import type { WorkInput } from "../calls.ts";
import type { Execution } from "../execution.ts";
import { unblockNext } from "../lifecycle.ts";
import { KEPT_KEY_MS, MAX_KEPT_KEYS_PER_SESSION } from "../limits.ts";
import { holderOf, type KeptKey, keyOf, workerKey } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";
import { wakeForJobs } from "./waking.ts";

/** Makes the worker keep only the keys of `keeps`, and returns the tokens of those that it then has. */
export function keepKeys(execution: Execution, session: SessionId, { queue, worker, keeps }: WorkInput): bigint[] {
  const { tables, date } = execution;
  const wanted = new Set(keeps);
  const kept: bigint[] = [];
  for (const row of keptKeysOf(tables, session)) {
    if (row.worker !== worker || row.queue !== queue) continue;
    if (wanted.delete(row.token)) kept.push(row.token);
    else freeKey(execution, row);
  }
  for (const job of tables.heldBy(workerKey(session, worker)).sort((a, b) => a.order - b.order)) {
    const [key, { token }] = [keyOf(job), holderOf(job)];
    if (key === undefined || !wanted.has(token)) continue;
    if (tables.session(session).keptKeys.size === MAX_KEPT_KEYS_PER_SESSION) break;
    const position = { at: date + KEPT_KEY_MS, order: tables.nextOrder() };
    tables.countKeptKey({ ...position, queue, key, jobId: job.id, session, worker, token }, 1);
    kept.push(token);
  }
  return kept;
}

export function freeKey(execution: Execution, row: KeptKey): void {
  execution.tables.countKeptKey(row, -1);
  unblockNext(execution, row.queue, row.key);
  wakeForJobs(execution, row.queue);
}

export function keptKeysOf(tables: Tables, session: SessionId): KeptKey[] {
  return [...(tables.sessions.get(session)?.keptKeys ?? [])].sort((a, b) => a.order - b.order);
}
