/**
 * Notices when a `catch` uses up something inside an error, as by reading a response's body. The same code would fail
 * on that error in a replay. Only losses count, because a handler may well update an order that the error holds.
 * @module
 */
import { unlessThrown } from "../../../util/unless-thrown.ts";

const MAX_CHECKS = 200;
/** The last fields of each part are watched, because a list that shrinks loses its last index. */
const MAX_FIELDS = 32;

type Part = Readonly<Record<string, unknown>>;

/** Gives a test of whether the objects inside `error` are still whole. Its own fields are left to the caller. */
export function watchParts(error: unknown): () => boolean {
  const checks: (() => boolean)[] = [];
  const parts = new Set([error as Part]);
  for (const part of parts) {
    if (checks.length >= MAX_CHECKS) break;
    // A proxy or a getter may throw.
    unlessThrown(() => {
      const left = leftIn(part);
      if (part !== error) checks.push(() => leftIn(part) >= left);
      if (part !== error && !isData(part)) return;
      for (const name of Object.getOwnPropertyNames(part).slice(-MAX_FIELDS)) {
        const { value = null } = Object.getOwnPropertyDescriptor(part, name)!;
        if (value === null) continue;
        if (part !== error) checks.push(() => part[name] !== null && typeof part[name] === typeof value);
        if (typeof value === "object") parts.add(value);
      }
    });
  }
  return () => checks.every((check) => unlessThrown(check));
}

/** Falls when a body or a stream is read, a collection shrinks, or an object is frozen. */
function leftIn(part: Part): number {
  if (part.bodyUsed || part.readableDidRead || (part.getReader && part.locked) || !Object.isExtensible(part)) return -1;
  return part instanceof Map || part instanceof Set ? part.size : 0;
}

/** The fields of other objects, such as sockets, change without the handler. */
function isData(part: Part): boolean {
  return part instanceof Error || Array.isArray(part) || !Object.getPrototypeOf(Object.getPrototypeOf(part) ?? part);
}
