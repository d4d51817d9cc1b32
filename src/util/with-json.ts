/**
 * JSON for data that holds fencing tokens.
 * @module
 */

/** Gives plain data a hidden `toJSON` that writes each bigint as a decimal string, since JSON has no bigint. */
export function withJson<T extends object>(data: T): T {
  const toJSON = (): unknown =>
    JSON.parse(JSON.stringify({ ...data }, (_, value) => (typeof value === "bigint" ? String(value) : value)));
  return Object.defineProperty(data, "toJSON", { value: toJSON });
}
