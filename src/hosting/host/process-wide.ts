/**
 * State that a process has once. A development server reloads modules, these included, without closing what they
 * opened, so such state cannot live in a module.
 * @module
 */
import { VERSION } from "../../kernel/protocol/release.ts";

export function processWide<State>(name: string, create: () => State): State {
  const globals = globalThis as unknown as Record<symbol, State | undefined>;
  const key = Symbol.for(`viewstamp ${VERSION} ${name}`);
  globals[key] ??= create();
  return globals[key];
}
