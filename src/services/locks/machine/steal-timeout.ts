/**
 * The limit that the lock machine and the clients share for steals.
 * @module
 */

/**
 * How long a `steal` waits for caching clients to answer, in replicated time. It covers many round trips, and is still
 * short for an operator that wants to free a lock whose holder hangs.
 */
export const STEAL_TIMEOUT_MS = 1000;
