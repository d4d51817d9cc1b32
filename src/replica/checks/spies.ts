/**
 * Observes calls of clocks and randomness. Each call reaches the real function, and returns its result.
 * Where a runtime or a sandbox lacks something, a check may miss a call, but must never fail the handler.
 * @module
 */

import { unlessThrown } from "../../util/unless-thrown.ts";
import { callSiteOf, clockReadAt } from "./call-sites.ts";
import { builtIn, namedImportsUpdater } from "./named-imports.ts";
import { globalSources, type Impurity, redefine, replace, sourcesOn } from "./sources.ts";

interface ImpureCall {
  readonly name: string;
  readonly site: string | undefined;
}

const NODE_RANDOMNESS = ["randomUUID", "randomBytes", "randomInt", "randomFillSync"];
/** Each use of `Date` costs a stack trace, so a run looks at no more than this many. */
const MAX_DATE_USES = 100;
const MAX_DATE_USES_OF_HANDLER = 2000;
/** All the spies together cost several times as much as a command, so later runs get only the most useful ones. */
export const FULLY_SPIED_RUNS = 1000;
/** Counted for the handler itself, because a test may open its machine many times. */
const spentOn: WeakMap<object, { runs: number; dateUses: number }> = new WeakMap();

/** Returns a function that removes the spies, and gives the first call of each kind. */
export function spyOn(kinds: readonly Impurity[], handler: object): () => ReadonlyMap<Impurity, ImpureCall> {
  const calls = new Map<Impurity, ImpureCall>();
  if (kinds.length === 0) return () => calls;
  let isActive = false;
  const note = (kind: Impurity, describe: () => ImpureCall | undefined): void => {
    if (!isActive || calls.has(kind)) return;
    // Taking a stack trace can run a library for source maps, which sorts with random pivots.
    isActive = false;
    const call = unlessThrown(describe);
    if (call !== undefined) calls.set(kind, call);
    isActive = true;
  };
  const spent = spentOn.get(handler) ?? { runs: 0, dateUses: 0 };
  spentOn.set(handler, spent);
  const isFull = ++spent.runs <= FULLY_SPIED_RUNS;
  const updateImports = isFull && kinds.includes("randomness") ? namedImportsUpdater() : undefined;
  const sources = isFull
    ? [...globalSources(), ...sourcesOn(builtIn("crypto"), "crypto", NODE_RANDOMNESS, "randomness")]
    : [...sourcesOn(Date, "Date", ["now"], "clock"), ...sourcesOn(Math, "Math", ["random"], "randomness")];
  const undo = sources.flatMap(({ on, key, name, kind }) => {
    const real: unknown = Reflect.get(on, key);
    if (!kinds.includes(kind) || typeof real !== "function") return [];
    const apply = (_: unknown, self: unknown, given: unknown[]): unknown => {
      note(kind, () => ({ name, site: unlessThrown(() => callSiteOf(apply)) }));
      return Reflect.apply(real, self, given);
    };
    return replace(on, key, new Proxy(real, { apply }));
  });
  if (isFull && kinds.includes("clock")) undo.push(spyOnDate(spent, (describe) => note("clock", describe)));
  if (updateImports !== undefined) unlessThrown(updateImports);
  isActive = true;
  return () => {
    isActive = false;
    for (const one of undo.reverse()) one();
    if (updateImports !== undefined) unlessThrown(updateImports);
    return calls;
  };
}

/**
 * A wrapper of `Date` would change results, because libraries that clone or compare values depend on its identity. So
 * the code gets the real one, and its source tells whether it passes arguments.
 */
function spyOnDate(spent: { dateUses: number }, note: (describe: () => ImpureCall | undefined) => void): () => void {
  const real = Date;
  const limit = Math.min(spent.dateUses + MAX_DATE_USES, MAX_DATE_USES_OF_HANDLER);
  const describe = (): ImpureCall | undefined => {
    const site = callSiteOf(get);
    const name = site && clockReadAt(site);
    return name ? { name, site } : undefined;
  };
  const get = (): DateConstructor => {
    if (spent.dateUses === limit) return real;
    spent.dateUses++;
    note(describe);
    return real;
  };
  return redefine(globalThis, "Date", { get, set: (value) => void replace(globalThis, "Date", value) });
}
