/**
 * The global functions that read a clock or randomness.
 * @module
 */

type Impurity = "clock" | "randomness";

export interface Source {
  readonly on: object;
  readonly key: string;
  /** The call as it is written in code. */
  readonly name: string;
  readonly kind: Impurity;
}

const TEMPORAL_CLOCKS = ["instant", "zonedDateTimeISO", "plainDateISO", "plainTimeISO", "plainDateTimeISO"];

/** `on` is `undefined` if the runtime lacks that object. */
function sourcesOn(on: object | undefined, of: string, keys: readonly string[], kind: Impurity): Source[] {
  return on === undefined ? [] : keys.map((key) => ({ on, key, name: `${of}.${key}()`, kind }));
}

/** `Date` itself is not listed, because it reads the clock only without arguments. */
export function globalSources(): Source[] {
  const { Temporal } = globalThis as { Temporal?: { Now?: object } };
  return [
    ...sourcesOn(Date, "Date", ["now"], "clock"),
    ...sourcesOn(globalThis.performance, "performance", ["now"], "clock"),
    ...sourcesOn(globalThis.process?.hrtime, "process.hrtime", ["bigint"], "clock"),
    ...sourcesOn(globalThis.process, "process", ["hrtime", "uptime"], "clock"),
    ...sourcesOn(Temporal?.Now, "Temporal.Now", TEMPORAL_CLOCKS, "clock"),
    ...sourcesOn(Math, "Math", ["random"], "randomness"),
    ...sourcesOn(globalThis.crypto, "crypto", ["randomUUID", "getRandomValues"], "randomness"),
  ];
}

/** Returns a function that restores the property. One that cannot be replaced, or restored, is left alone. */
function redefine(on: object, key: string, descriptor: PropertyDescriptor): () => void {
  const own = Object.getOwnPropertyDescriptor(on, key);
  if (!Reflect.defineProperty(on, key, { ...descriptor, configurable: true })) return () => {};
  return () => void (own === undefined ? Reflect.deleteProperty(on, key) : Reflect.defineProperty(on, key, own));
}

export function replace(on: object, key: string, value: unknown): () => void {
  return redefine(on, key, { value, writable: true });
}
