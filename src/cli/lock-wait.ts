/**
 * Reports a lock's holder once the wait for the lock becomes noticeable.
 * @module
 */

import type { ClusterLocks, LockInfo, LockSnapshot } from "../entry/locks.ts";
import { describeLocks, quoted } from "../services/locks/client/errors.ts";
import { ageText, clientText, unheldNotes } from "./output/locks-report.ts";
import type { Terminal } from "./output/terminal.ts";

/** Most waits end sooner, and print nothing. */
const REPORT_AFTER_MS = 2000;
const ANSWER_MS = 3000;

/** Prints one message if the wait lasts. Returns a function to call when the wait is over. */
export function reportLongWait(locks: ClusterLocks, names: readonly string[], terminal: Terminal): () => void {
  let isOver = false;
  const report = async (): Promise<void> => {
    const query = locks.query({ names, showsKept: true, timeoutMs: ANSWER_MS });
    const why = await query.then((snapshot) => holdersText(names, snapshot), failureText);
    if (isOver) return;
    const what = names.length > 1 ? `${names.length} locks` : describeLocks(names);
    terminal.message(`viewstamp: waiting for ${what}${why}`);
  };
  const timer = setTimeout(() => void report(), REPORT_AFTER_MS);
  return () => {
    isOver = true;
    clearTimeout(timer);
  };
}

/** Whatever made the query fail also delays the lock. */
function failureText(error: Error): string {
  const { message } = error.cause instanceof Error ? error.cause : error;
  return `: ${message}`;
}

function holdersText(names: readonly string[], { held, pending }: LockSnapshot): string {
  const isMeant = ({ name, permits }: LockInfo): boolean => permits === undefined && names.includes(name);
  const holders = held.filter(isMeant).map((info) => {
    const { name, ageMs, availableInMs, isKept } = info;
    const which = names.length > 1 ? `${quoted(name)} ` : "";
    const holder = clientText(info);
    if (availableInMs !== undefined) return `${which}lost by ${holder}, free in ${ageText(availableInMs)}`;
    return `${which}${isKept === true ? "held or cached" : "held"} by ${holder} for ${ageText(ageMs)}`;
  });
  const waiting = pending.filter(isMeant).length;
  const queue = waiting > names.length ? [`${waiting} requests waiting`] : [];
  const parts = [...(holders.length > 0 ? holders : unheldNotes("", { held, pending })), ...queue];
  return parts.length === 0 ? "" : `: ${parts.join(", ")}`;
}
