/**
 * Observes calls of clocks and randomness. Each call reaches the real function, and returns its result.
 * @module
 */
import { callSiteOf, clockReadAt } from "./call-sites.ts";
import { globalSources, type Impurity, redefine, replace, sourcesOn } from "./sources.ts";

interface ImpureCall {
  readonly name: string;
  readonly site: string | undefined;
}

const NODE_RANDOMNESS = ["randomUUID", "randomBytes", "randomInt", "randomFillSync"];
/** Each use of `Date` costs a stack trace, so a run looks at no more than this many. */
const MAX_DATE_USES = 100;

/** Returns a function that removes the spies, and gives the first call of each kind. */
export function spyOn(kinds: readonly Impurity[]): () => ReadonlyMap<Impurity, ImpureCall> {
  const calls = new Map<Impurity, ImpureCall>();
  if (kinds.length === 0) return () => calls;
  let isActive = false;
  const note = (kind: Impurity, describe: () => ImpureCall | undefined): void => {
    if (!isActive || calls.has(kind)) return;
    // Taking a stack trace can run a library for source maps, which sorts with random pivots.
    isActive = false;
    const call = attempt(describe);
    if (call !== undefined) calls.set(kind, call);
    isActive = true;
  };
  const nodeCrypto = attempt(() => globalThis.process.getBuiltinModule("node:crypto"));
  const sources = [...globalSources(), ...sourcesOn(nodeCrypto, "crypto", NODE_RANDOMNESS, "randomness")];
  const undo = sources.flatMap(({ on, key, name, kind }) => {
    const real: unknown = Reflect.get(on, key);
    if (!kinds.includes(kind) || typeof real !== "function") return [];
    const apply = (_: unknown, self: unknown, given: unknown[]): unknown => {
      note(kind, () => ({ name, site: attempt(() => callSiteOf(apply)) }));
      return Reflect.apply(real, self, given);
    };
    return replace(on, key, new Proxy(real, { apply }));
  });
  if (kinds.includes("clock")) undo.push(spyOnDate((describe) => note("clock", describe)));
  syncNamedImports();
  isActive = true;
  return () => {
    isActive = false;
    for (const one of undo.reverse()) one();
    syncNamedImports();
    return calls;
  };
}

/**
 * A wrapper of `Date` would change results, because libraries that clone or compare values depend on its identity. So
 * the code gets the real one, and its source tells whether it passes arguments.
 */
function spyOnDate(note: (describe: () => ImpureCall | undefined) => void): () => void {
  const real = Date;
  let uses = 0;
  const describe = (): ImpureCall | undefined => {
    const site = callSiteOf(get);
    const name = site && clockReadAt(site);
    return name ? { name, site } : undefined;
  };
  const get = (): DateConstructor => {
    if (++uses <= MAX_DATE_USES) note(describe);
    return real;
  };
  return redefine(globalThis, "Date", { get, set: (value) => void replace(globalThis, "Date", value) });
}

function syncNamedImports(): void {
  attempt(() => globalThis.process.getBuiltinModule("node:module").syncBuiltinESMExports());
}

/** Where a runtime or a sandbox lacks something, a check may miss a call, but must never fail the handler. */
function attempt<Result>(part: () => Result): Result | undefined {
  try {
    return part();
  } catch {
    return undefined;
  }
}
