/**
 * Lock and semaphore names as the cluster stores them. A semaphore's stored name begins with "-", which no lock name
 * may.
 * @module
 */

const SEMAPHORES = "-semaphore/";

/** The stored name of a semaphore. */
export function semaphoreName(name: string): string {
  return SEMAPHORES + name;
}

/** The user's name for the semaphore, or `undefined` if the stored name is a lock's. */
export function semaphoreIn(name: string): string | undefined {
  return name.startsWith(SEMAPHORES) ? name.slice(SEMAPHORES.length) : undefined;
}

/** The user's name for a lock or semaphore. Rights are checked against this name. */
export function shownName(name: string): string {
  return semaphoreIn(name) ?? name;
}
