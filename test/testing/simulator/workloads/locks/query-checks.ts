/**
 * Checks the results of `locks.query`.
 * @module
 */
import type { LockInfo, LockSnapshot } from "../../../../../src/services/locks/client/types.ts";

/** Reports holders that exclude each other. */
export function faultOfHeld({ held }: LockSnapshot): string | undefined {
  const byName = new Map<string, LockInfo[]>();
  for (const info of held) byName.set(info.name, [...(byName.get(info.name) ?? []), info]);
  for (const [name, infos] of byName) {
    const max = infos[0]?.permits ?? Number.POSITIVE_INFINITY;
    if (infos.length > max) return `${infos.length} clients are shown to hold ${name}, which has ${max} permits`;
    if (infos.length > 1 && infos.some(({ mode }) => mode === "exclusive"))
      return `${infos.length} clients are shown to hold ${name}, and not all of them share it`;
  }
  return undefined;
}

/** Reports a lock delay that is longer than any client requested. */
export function faultOfDelays({ held }: LockSnapshot, lockDelayMs: number): string | undefined {
  const late = held.find(({ availableInMs = 0 }) => availableInMs > lockDelayMs);
  return late && `${late.name} is shown to be available in ${late.availableInMs} ms, and ${lockDelayMs} was the most`;
}
