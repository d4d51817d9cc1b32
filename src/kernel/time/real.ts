/**
 * Finds the process's real clocks and timers, even if a test has replaced the globals with fakes. A cluster inside a
 * test's process would stop working on fake time.
 * @module
 */

type TimeGlobal =
  | "setTimeout"
  | "clearTimeout"
  | "setInterval"
  | "clearInterval"
  | "setImmediate"
  | "queueMicrotask"
  | "performance"
  | "Date";

/**
 * Returns the real global. Call this while a module loads, so that fake timers that are installed later have no effect.
 * If the fake timers of Jest, Vitest or Sinon are already installed, the original is taken from their `clock` property.
 */
export function real<Name extends TimeGlobal>(
  name: Name,
  current: (typeof globalThis)[Name] = globalThis[name],
): (typeof globalThis)[Name] {
  const fakes = (current as { readonly clock?: Readonly<Record<string, unknown>> } | undefined)?.clock;
  return (fakes?.[`_${name}`] as typeof current | undefined) ?? current;
}
