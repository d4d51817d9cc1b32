/**
 * Tells the user who holds a lock once the wait for it becomes noticeable.
 * @module
 */

import type { ClusterLocks, LockInfo, LockSnapshot } from "../entry/locks.ts";
import { quoted, titled } from "../locks/client/errors.ts";
import { ageText, inLine } from "./output/locks-report.ts";
import type { Terminal } from "./output/terminal.ts";

/** Most waits are over by then. */
const TOLD_AFTER_MS = 2000;
const ANSWER_MS = 3000;

/** Prints one message if the wait lasts. Returns a function to call when the wait is over. */
export function tellOfWait(locks: ClusterLocks, names: readonly string[], terminal: Terminal): () => void {
  let isOver = false;
  const tell = async (): Promise<void> => {
    const query = locks.query({ names, showsKept: true, timeoutMs: ANSWER_MS });
    const why = await query.then((snapshot) => whoText(names, snapshot), troubleText);
    if (isOver) return;
    const what = names.length > 1 ? `${names.length} locks` : titled(names);
    terminal.message(`viewstamp: waiting for ${what}${why}`);
  };
  const timer = setTimeout(() => void tell(), TOLD_AFTER_MS);
  return () => {
    isOver = true;
    clearTimeout(timer);
  };
}

/** Whatever made the query fail also delays the lock. */
function troubleText(error: Error): string {
  const { message } = error.cause instanceof Error ? error.cause : error;
  return `: ${message}`;
}

/** A lock without a holder is about to be granted, so it is left out. */
function whoText(names: readonly string[], { held, pending }: LockSnapshot): string {
  const isMeant = ({ name, permits }: LockInfo): boolean => permits === undefined && names.includes(name);
  const holders = held.filter(isMeant).map(({ name, owner, clientId, ageMs, availableInMs, isKept }) => {
    const which = names.length > 1 ? `${quoted(name)} ` : "";
    const who = owner === "" ? clientId : inLine(owner);
    if (availableInMs !== undefined) return `${which}lost by ${who}, free in ${ageText(availableInMs)}`;
    return `${which}${isKept === true ? "held or cached" : "held"} by ${who} for ${ageText(ageMs)}`;
  });
  const waiting = pending.filter(isMeant).length;
  const line = waiting > names.length ? [`${waiting} requests waiting`] : [];
  const parts = [...holders, ...line];
  return parts.length === 0 ? "" : `: ${parts.join(", ")}`;
}
