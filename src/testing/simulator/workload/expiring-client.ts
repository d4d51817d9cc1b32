/**
 * Wraps a client so that its calls never settle once the seed is over. A workload that retries every failure would
 * otherwise block the process forever.
 * @module
 */

export function expiringClient(client: object, isOver: () => boolean): object {
  // A proxy must return a frozen target's own properties unchanged, so the target is an empty object that inherits from
  // the client.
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

/** Never settles, whether it is awaited or iterated. */
function endless(): unknown {
  const never = new Promise(() => {});
  return Object.assign(never, { next: () => never, [Symbol.asyncIterator]: () => never });
}
