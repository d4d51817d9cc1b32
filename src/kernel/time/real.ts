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
 * A cluster runs on real time, whatever a test does to the clock of its own process. Call this once, as a module loads,
 * which ignores fake timers that are installed later. If the fake timers of Jest, Vitest or Sinon are installed
 * already, their `clock` has the originals.
 */
export function real<Name extends TimeGlobal>(
  name: Name,
  current: (typeof globalThis)[Name] = globalThis[name],
): (typeof globalThis)[Name] {
  const fakes = (current as { readonly clock?: Readonly<Record<string, unknown>> } | undefined)?.clock;
  return (fakes?.[`_${name}`] as typeof current | undefined) ?? current;
}
