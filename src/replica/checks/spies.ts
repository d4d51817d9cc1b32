/**
 * Observes calls of clocks and randomness. Each call reaches the real function, and returns its result.
 * @module
 */
import { globalSources, type Impurity, redefine, replace, sourcesOn } from "./sources.ts";

/** `spy` is the function that the machine's code has called. */
export type OnCall = (kind: Impurity, name: string, spy: (...given: never[]) => unknown) => void;

const NODE_RANDOMNESS = ["randomUUID", "randomBytes", "randomInt", "randomFillSync"];

/** Returns a function that removes the spies. */
export function spyOn(kinds: readonly Impurity[], onCall: OnCall): () => void {
  if (kinds.length === 0) return () => {};
  // The machine's code may keep a reference to a spy, and the application may call it later.
  let isActive = true;
  const report: OnCall = (...call) => {
    if (!isActive) return;
    // Taking a stack trace can run a library for source maps, which sorts with random pivots.
    isActive = false;
    attempt(() => onCall(...call));
    isActive = true;
  };
  const runtime: Partial<NodeJS.Process> | undefined = globalThis.process;
  const ofNode = sourcesOn(runtime?.getBuiltinModule?.("node:crypto"), "crypto", NODE_RANDOMNESS, "randomness");
  const undo = [...globalSources(), ...ofNode].flatMap(({ on, key, name, kind }) => {
    const real: unknown = Reflect.get(on, key);
    if (!kinds.includes(kind) || typeof real !== "function") return [];
    const apply = (_: unknown, self: unknown, given: unknown[]): unknown => {
      report(kind, name, apply);
      return Reflect.apply(real, self, given);
    };
    return replace(on, key, new Proxy(real, { apply }));
  });
  const sync = (): void => attempt(() => runtime?.getBuiltinModule?.("node:module").syncBuiltinESMExports());
  sync();
  if (kinds.includes("clock")) undo.push(...spyOnDate(report));
  return () => {
    isActive = false;
    for (const one of undo.reverse()) one();
    sync();
  };
}

function attempt(part: () => void): void {
  try {
    part();
  } catch {
    // A check may miss a call, but must never fail the handler.
  }
}

/**
 * Only a stand-in for `Date` can see `new Date()`. But libraries that clone or compare values test a date's
 * `constructor`, against either the global or a reference from before. So reading `constructor` ends the stand-in,
 * unless the code already holds it as a value, as in `Date === date.constructor`.
 */
function spyOnDate(report: OnCall): (() => void)[] {
  const real = Date;
  const ofDates = real.prototype.constructor;
  let phase: "offered" | "held" | "withdrawn" = "offered";
  const used = <Result>(result: Result): Result => {
    if (phase === "held") phase = "offered";
    return result;
  };
  const apply = (): string => {
    report("clock", "Date()", apply);
    return used(real());
  };
  const construct = (_: unknown, given: unknown[], target: object): object => {
    if (given.length === 0) report("clock", "new Date()", construct);
    return used(Reflect.construct(real, given, target === standIn ? real : (target as DateConstructor)));
  };
  const standIn: object = new Proxy(real, { apply, construct, get: (_, key) => used(Reflect.get(real, key)) });
  return [
    intercept(globalThis, "Date", () => {
      if (phase === "withdrawn") return real;
      phase = "held";
      return standIn;
    }),
    intercept(real.prototype, "constructor", () => {
      if (phase === "held" && ofDates === real) return standIn;
      phase = "withdrawn";
      return ofDates;
    }),
  ];
}

/** Assignments keep working, also to objects that inherit the property. */
function intercept(on: object, key: string, get: () => unknown): () => void {
  return redefine(on, key, {
    get,
    set(value: unknown) {
      redefine(this, key, { value, writable: true, enumerable: true });
    },
  });
}
