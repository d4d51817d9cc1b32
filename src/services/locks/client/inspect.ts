/**
 * Makes objects with private fields or bigints readable in `console.log` and `JSON.stringify`.
 * @module
 */

/** The method that `console.log` calls on Node, Bun and Deno. */
const INSPECT = Symbol.for("nodejs.util.inspect.custom");

/** Makes `console.log` and `JSON.stringify` show the result of `fieldsOf`. JSON gets each bigint as a string. */
export function showFields<T extends object>(type: { readonly prototype: T }, fieldsOf: (shown: T) => object): void {
  const show = (name: string | symbol, value: (this: T) => object): void => {
    Object.defineProperty(type.prototype, name, { value, configurable: true, writable: true });
  };
  show(INSPECT, function () {
    return fieldsOf(this);
  });
  show("toJSON", function () {
    const fields = Object.entries(fieldsOf(this));
    return Object.fromEntries(fields.map(([fact, value]) => [fact, typeof value === "bigint" ? String(value) : value]));
  });
}

/** Gives plain data a hidden `toJSON` that writes each bigint as a decimal string, since JSON has no bigint. */
export function withJson<T extends object>(data: T): T {
  const toJSON = (): unknown =>
    JSON.parse(JSON.stringify({ ...data }, (_, value) => (typeof value === "bigint" ? String(value) : value)));
  return Object.defineProperty(data, "toJSON", { value: toJSON });
}
