/**
 * Formats the holders and waiters of locks, as a table or as JSON.
 * @module
 */
import type { LockInfo, LockSnapshot } from "../../entry/locks.ts";
import { columns } from "./table.ts";

/** Selects the locks whose names begin with `prefix`. */
export function beginningWith(prefix: string, { held, pending }: LockSnapshot): LockSnapshot {
  const fits = ({ name }: LockInfo): boolean => name.startsWith(prefix);
  return { held: held.filter(fits), pending: pending.filter(fits) };
}

/** One row for each holder and waiter. Waiters are in queue order. */
export function locksTable(snapshot: LockSnapshot): string[] {
  const rows = byLock(snapshot).flatMap(({ held, pending }) => [
    ...held.map((one) => rowOf(one, stateOf(one), `${pending.length} waiting`)),
    ...pending.map((one, index) => rowOf(one, `waiting #${index + 1}`, "")),
  ]);
  return columns([["NAME", "STATE", "MODE", "AGE", "TOKEN", "QUEUE", "CLIENT", "OWNER"], ...rows]);
}

/** Groups a snapshot by lock. A lock and a semaphore with the same name are separate groups. */
function byLock({ held, pending }: LockSnapshot): LockSnapshot[] {
  const parts = new Map<string, LockSnapshot>();
  const partOf = ({ name, permits }: LockInfo): LockSnapshot => {
    const key = `${permits === undefined ? "lock" : "semaphore"} ${name}`;
    return parts.getOrInsert(key, { held: [], pending: [] });
  };
  for (const one of held) partOf(one).held.push(one);
  for (const one of pending) partOf(one).pending.push(one);
  return [...parts.values()];
}

/** During a lock delay the lock is listed under its expired holder, but no client holds it. */
function stateOf({ availableInMs, isKept }: LockInfo): string {
  if (availableInMs !== undefined) return `lost, free in ${ageText(availableInMs)}`;
  return isKept === true ? "cached" : "held";
}

function rowOf(info: LockInfo, state: string, queue: string): string[] {
  const { name, mode, permits, ageMs, token, clientId, owner } = info;
  const what = permits === undefined ? mode : `permit of ${permits}`;
  const number = token === undefined ? "-" : String(token);
  return [shown(name), state, what, ageText(ageMs), number, queue, clientId, onOneLine(owner)];
}

/** Explains each lock with this prefix that has waiters but no holder, as when a `requestAll` is first in its queue. */
export function unheldNotes(prefix: string, snapshot: LockSnapshot): string[] {
  const locks = byLock(snapshot).filter(({ pending: [first] }) => first !== undefined && first.permits === undefined);
  const blocked = locks.flatMap(({ held, pending }) => (held.length > 0 ? pending : pending.slice(1)));
  const awaitedBy = new Map(blocked.map(({ clientId, name }) => [clientId, name]));
  return locks.flatMap(({ held, pending: [first] }) => {
    const { name, clientId } = first!;
    if (held.length > 0 || !name.startsWith(prefix)) return [];
    const other = awaitedBy.get(clientId) ?? name;
    const reason = other === name ? "may need other locks too" : `also waits for ${JSON.stringify(other)}`;
    return `nobody holds ${JSON.stringify(name)}, but its first waiter, ${clientText(first!)}, ${reason}`;
  });
}

/** A holder or waiter, for a message. */
export function clientText({ clientId, owner }: LockInfo): string {
  return owner === "" ? `session ${clientId}` : onOneLine(owner);
}

/** A holder in one line. */
export function holderText({ name, mode, clientId, owner, ageMs, token }: LockInfo): string {
  return `${shown(name)} ${mode} ${clientId} ${owner === "" ? "-" : shown(owner)} ${ageText(ageMs)} ${token}`;
}

/** Tokens are strings, because most JSON parsers would round such large numbers. */
export function locksJson(snapshot: LockSnapshot): string {
  const locks = byLock(snapshot).map(({ held, pending }) => {
    const { name = "", permits } = held[0] ?? pending[0] ?? {};
    return { name, ...(permits !== undefined && { permits }), held: held.map(plain), waiting: pending.map(plain) };
  });
  return JSON.stringify({ event: "locks", locks });
}

export function plain({ mode, clientId, owner, ageMs, token, availableInMs, isKept }: LockInfo): object {
  return {
    ...{ mode, clientId, owner, ageMs },
    ...(token !== undefined && { token: String(token) }),
    ...(availableInMs !== undefined && { availableInMs }),
    ...(isKept === true && { isKept }),
  };
}

/** A string that changes only when a holder or waiter changes, not when they age. */
export function fingerprint({ held, pending }: LockSnapshot): string {
  const of = ({ name, mode, clientId, token, ...info }: LockInfo): string[] => [
    ...[name, mode, clientId, String(token)],
    `${info.permits} ${info.availableInMs !== undefined} ${info.isKept}`,
  ];
  return JSON.stringify([held.map(of), pending.map(of)]);
}

/** Names are any strings; those that would break a line or a column are quoted. */
function shown(text: string): string {
  return /^[\p{L}\p{N}\p{P}\p{S}]+$/u.test(text) ? text : JSON.stringify(text);
}

/** Like `shown`, for the last column, where spaces are harmless. */
function onOneLine(text: string): string {
  return /^[\p{L}\p{N}\p{P}\p{S} ]*$/u.test(text) ? text : JSON.stringify(text);
}

export function ageText(ageMs: number): string {
  const seconds = ageMs / 1000;
  if (seconds < 60) return `${seconds.toFixed(1)}s`;
  const minutes = Math.floor(seconds / 60);
  return minutes < 60 ? `${minutes}m${Math.floor(seconds % 60)}s` : `${Math.floor(minutes / 60)}h${minutes % 60}m`;
}
