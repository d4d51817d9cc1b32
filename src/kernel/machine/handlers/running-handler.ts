/**
 * Stores the rules and the observers of the running handler in one global object. Tables, `Math.random` and `Date.now`
 * look them up here, because a user's code passes them no context. Handlers are synchronous, so at most one runs at a
 * time.
 * @module
 */
import type { Key, Packed } from "../tables/rows.ts";

/** Is told of each row that a handler reads or writes. A missing or deleted row is `undefined`. */
export interface RowObserver {
  /** Returns what the handler gets in place of `row`. */
  read(table: object, key: Key, row: unknown, stored: Packed | undefined): unknown;
  /** The same data as `row`, in the form that is the fastest to encode. */
  encodable(row: unknown): unknown;
  wrote(table: object, key: Key, row: unknown, stored: Packed | undefined): void;
  cleared(table: object): void;
}

export interface RunningHandler {
  rows: RowObserver | undefined;
  /** Called before a row with `NaN` or an invalid date is stored, and throws to refuse it. */
  checkNaN: ((table: object, key: Key, row: Packed) => void) | undefined;
  /** True if the handler runs below feature level 6; the opposite of `HandlerRules.isStrict`. */
  isLenient: boolean;
  /** The opposite of `HandlerRules.checksBounds`. Inverted so that the default, outside a handler, is to check. */
  takesAnyBound: boolean;
  /** See `Keeping`. */
  keepsKinds: boolean;
  keepsHoles: boolean;
  /** True while an index function runs. */
  isIndexing: boolean;
  /** The values for a `Math.random` or `Date.now` that a library has captured. If unset, these give real values. */
  keptGlobals:
    | { readonly date: () => number | undefined; readonly random: (() => number | undefined) | undefined }
    | undefined;
}

const KEY = /* @__PURE__ */ Symbol.for("viewstamp.runningHandler");

let shared: RunningHandler | undefined;

/** One object for the whole realm, because a machine and its node may have loaded different copies of this package. */
export function runningHandler(): RunningHandler {
  shared ??= (globalThis as { [KEY]?: RunningHandler })[KEY] ??= {
    rows: undefined,
    checkNaN: undefined,
    isLenient: false,
    takesAnyBound: false,
    keepsKinds: false,
    keepsHoles: false,
    isIndexing: false,
    keptGlobals: undefined,
  };
  return shared;
}

/** @throws {TypeError} inside an index function, because replicas call those at different times */
export function refuseInIndex(what: string): void {
  if (runningHandler().isIndexing) throw new TypeError(`it must depend on the row alone, but it reads ${what}`);
}
