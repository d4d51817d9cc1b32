/**
 * Replaces globals while a user's handler runs, so that the handler is deterministic. The clock, `Math.random` and
 * `crypto.randomUUID` then give the same values on every replica, and `structuredClone` accepts the state's proxies. A
 * replacement that is called after the handler has returned gives the real values.
 * @module
 */
import { stringified } from "../plain/proxy-guard.ts";
import { withoutProxies } from "../plain/transaction.ts";
import { refuseInIndex, runningHandler } from "./running-handler.ts";
import { nowAt, type TemporalApi, type TemporalNow } from "./temporal-clock.ts";

/** A field that is `undefined` leaves its global alone. If a function returns `undefined`, the real value is used. */
export interface Replacements {
  readonly date: (() => number | undefined) | undefined;
  /** Whether `Temporal.Now` gives `date` too. */
  readonly reachesTemporal: boolean;
  readonly random: (() => number | undefined) | undefined;
  readonly uuid: (() => string | undefined) | undefined;
  /** For code that captured `Date.now` or `Math.random` when it loaded; `undefined` leaves both real. */
  readonly kept: { readonly random: (() => number | undefined) | undefined } | undefined;
  /** Returns whether the handler has been given any proxy yet. `undefined` if it never will be. */
  readonly hasProxies: (() => boolean) | undefined;
  /** True if `JSON.stringify` may bypass the state's proxies. Not at feature level 6, where reads affect the digest. */
  readonly stringifiesGuards: boolean;
}

/**
 * The clock is frozen in a handler, so a busy-wait on it would hang every replica and every replay. After this many
 * readings, the clock therefore advances by 1 ms every `READINGS_PER_MS` readings.
 */
const STILL_READINGS = 1_000_000;
const READINGS_PER_MS = 10_000;

let active: Replacements | undefined;
let readings = 0;
/** The `Temporal` whose `Now` is replaced at the moment. */
let temporal: TemporalApi | undefined;
let isUuidReplaced = false;

function clusterDate(): number | undefined {
  const date = active?.date?.();
  if (date === undefined) return undefined;
  refuseInIndex("the clock");
  return Math.floor(date) + Math.max(0, Math.floor((++readings - STILL_READINGS) / READINGS_PER_MS));
}

/** Swaps one global. The replacement is cached until something else, such as a fake timer, changes that global. */
class Slot<Value extends object> {
  readonly #write: (value: Value) => void;
  readonly #replacementOf: (real: Value) => Value;
  #made: { readonly real: Value; readonly replacement: Value } | undefined;

  constructor(write: (value: Value) => void, replacementOf: (real: Value) => Value = (real) => real) {
    this.#write = write;
    this.#replacementOf = replacementOf;
  }

  replace(real: Value, replacement?: Value): void {
    if (this.#made?.real !== real || (replacement ?? this.#made.replacement) !== this.#made.replacement)
      this.#made = { real, replacement: replacement ?? this.#replacementOf(real) };
    this.#put(this.#made.replacement);
  }

  restore(): void {
    this.#put(this.#made!.real);
  }

  #put(value: Value): void {
    try {
      this.#write(value);
    } catch {
      // A frozen global cannot be replaced. If a handler stores a value from it, the replicas' digests will differ.
    }
  }
}

const nowSlot = /* @__PURE__ */ new Slot<() => number>(
  (now) => (Date.now = now),
  (real) => () => clusterDate() ?? real(),
);

const dateSlot = /* @__PURE__ */ new Slot<DateConstructor>(
  (type) => (globalThis.Date = type),
  (real) => {
    const replacement: DateConstructor = new Proxy(real, {
      apply: () => new real(clusterDate() ?? real.now()).toString(),
      construct: (_, given, target) =>
        Reflect.construct(
          real,
          given.length > 0 ? given : [clusterDate() ?? real.now()],
          target === replacement ? real : target,
        ),
    });
    return replacement;
  },
);

/** Replaces `Date.prototype.constructor` too, because libraries test `value.constructor === Date`. */
const constructorSlot = /* @__PURE__ */ new Slot<object>(
  (type) => ((Date.prototype as { constructor: object }).constructor = type),
);

const temporalSlot = /* @__PURE__ */ new Slot<TemporalNow>(
  (now) => (temporal!.Now = now),
  (real) => nowAt(clusterDate, real, temporal!),
);

const randomSlot = /* @__PURE__ */ new Slot<() => number>(
  (random) => (Math.random = random),
  (real) => () => active?.random?.() ?? real(),
);

/** `getRandomValues` stays real, because libraries fill a pool with it that outlives the handler. */
const uuidSlot = /* @__PURE__ */ new Slot<() => string>(
  (randomUUID) => ((crypto as { randomUUID: () => string }).randomUUID = randomUUID),
  (real) =>
    (...given) =>
      active?.uuid?.() ?? real.apply(crypto, given),
);

const cloneSlot = /* @__PURE__ */ new Slot<typeof structuredClone>(
  (clone) => (globalThis.structuredClone = clone),
  (real) =>
    ((value: unknown, options: never) =>
      real(
        active?.hasProxies?.() === false ? value : withoutProxies(value, runningHandler().keepsHoles),
        options,
      )) as typeof structuredClone,
);

const stringifySlot = /* @__PURE__ */ new Slot<typeof JSON.stringify>(
  (stringify) => (JSON.stringify = stringify),
  (real) => ((...given: unknown[]) => stringified(real, given)) as typeof JSON.stringify,
);

export function replaceGlobals(replacements: Replacements): void {
  active = replacements;
  readings = 0;
  runningHandler().keptGlobals = replacements.kept && { date: clusterDate, random: replacements.kept.random };
  if (replacements.date !== undefined) {
    nowSlot.replace(Date.now);
    dateSlot.replace(Date);
    constructorSlot.replace(Date.prototype.constructor, Date);
    if (replacements.reachesTemporal) temporal = (globalThis as { Temporal?: TemporalApi }).Temporal;
    if (temporal !== undefined) temporalSlot.replace(temporal.Now);
  }
  if (replacements.random !== undefined) randomSlot.replace(Math.random);
  // Browsers have `randomUUID` only in a secure context.
  const randomUUID = replacements.uuid && globalThis.crypto?.randomUUID;
  isUuidReplaced = randomUUID !== undefined;
  if (randomUUID !== undefined) uuidSlot.replace(randomUUID);
  if (replacements.hasProxies) cloneSlot.replace(globalThis.structuredClone);
  if (replacements.stringifiesGuards) stringifySlot.replace(JSON.stringify);
}

export function restoreGlobals(): void {
  if (active?.date !== undefined) {
    if (temporal !== undefined) temporalSlot.restore();
    temporal = undefined;
    constructorSlot.restore();
    dateSlot.restore();
    nowSlot.restore();
  }
  if (active?.random !== undefined) randomSlot.restore();
  if (isUuidReplaced) uuidSlot.restore();
  isUuidReplaced = false;
  if (active?.hasProxies) cloneSlot.restore();
  if (active?.stringifiesGuards) stringifySlot.restore();
  runningHandler().keptGlobals = undefined;
  active = undefined;
}
