/**
 * A client whose calls never end once the seed is over. A workload that calls again and again, whatever comes of it, would
 * otherwise keep the process to itself for ever.
 * @module
 */

export function expiringClient(client: object, isOver: () => boolean): object {
  // The client is frozen, and a proxy of it would have to give what it has: this one is of an object with nothing of its own.
  return new Proxy(Object.create(client) as object, {
    get: (_, key) => {
      const member: unknown = Reflect.get(client, key);
      if (typeof member !== "function")
        return typeof member === "object" && member !== null ? expiringClient(member, isOver) : member;
      const call = (...given: unknown[]): unknown => (isOver() ? endless() : Reflect.apply(member, client, given));
      // A query has methods of its own, such as `live`.
      const methods = expiringClient(member, isOver);
      return Object.assign(
        call,
        Object.fromEntries(Object.keys(member).map((name) => [name, Reflect.get(methods, name)])),
      );
    },
  });
}

/** Waits for ever, whether it is awaited or iterated. */
function endless(): unknown {
  const never = new Promise(() => {});
  return Object.assign(never, { next: () => never, [Symbol.asyncIterator]: () => never });
}
