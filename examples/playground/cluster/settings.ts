/**
 * The cluster's names and times. The times are longer than the defaults, so that a visitor can follow.
 * @module
 */

export const NODES: readonly string[] = ["a", "b", "c", "d", "e"];
export const CLIENTS: readonly string[] = ["ann", "bob", "cy"];
export const MAJORITY = 3;
export const ADDRESSES: Readonly<Record<string, string>> = Object.fromEntries(NODES.map((id) => [id, `tab://${id}`]));

export const LATENCY_MS = 40;
/** Backups propose a heartbeat apart. That is longer than a ballot takes, so a plain failover needs only one. */
export const HEARTBEAT_MS = 300;
export const SUSPECT_MS = 1500;
export const SESSION_TTL_MS = 10_000;
export const HOLD_MS = 1000;

/** A fencing token is the granting entry's index times this, plus the reuses of a cached lock. */
export const TOKENS_PER_ENTRY: number = 2 ** 24;
