/**
 * Catches a machine that reads a clock, randomness or the locale, or does I/O. While a seed runs, those globals are
 * replaced by traps that check whether a machine's code is running. Other code gets the simulation's time and
 * randomness, so a workload that uses them can still be replayed.
 * @module
 */
import type { Random } from "../world/random.ts";
import { globalSources, replace } from "./sources.ts";

/** The simulated replacements for the clock and for randomness. */
export interface Simulated {
  /** Milliseconds since the run began. */
  readonly nowMs: () => number;
  readonly random: Random;
}

/** Called with what a machine did, such as `Date.now()`, and why that is forbidden. */
export type Caught = (what: string, why: string) => void;

/** Stands in for the real function. */
type Substitute = (simulated: Simulated, real: () => unknown, given: readonly unknown[]) => unknown;

interface Trap {
  readonly on: object;
  readonly key: string;
  /** The call as it is written in code, for messages. */
  readonly name: string;
  readonly why: string;
  readonly substitute?: Substitute | undefined;
}

/** The wall clock of every run begins in June 2025. */
const BEGAN_MS = 1_750_000_000_000;

function wallMs({ nowMs }: Simulated): number {
  return Math.floor(BEGAN_MS + nowMs());
}

const SECOND_NS = 1_000_000_000n;

const CLOCK = "each replica would read a different time: use ctx.now, or ctx.date with calendar: true";
const RANDOMNESS = "each replica would get a different value: use ctx.random()";
const OUTSIDE = "a machine must not wait or do I/O: do that in the client and send the result as input";
const LOCALE = "the result depends on the locale or time zone of the replica";
const LOCALE_DATA = "the result differs between JavaScript engines and their versions";
const DIGITS = "the last digits of the result differ between JavaScript engines";

const localText = ["localeCompare", "toLocaleLowerCase", "toLocaleUpperCase"];
const localDate = [
  ...["getTimezoneOffset", "getFullYear", "getMonth", "getDate", "getDay", "getHours", "getMinutes", "toString"],
  ...["toDateString", "toTimeString", "toLocaleString", "toLocaleDateString", "toLocaleTimeString"],
  ...["setFullYear", "setMonth", "setDate", "setHours", "setMinutes"],
];
const localFormats = [
  ...["Collator", "DateTimeFormat", "DisplayNames", "ListFormat", "NumberFormat", "PluralRules"],
  ...["DurationFormat", "RelativeTimeFormat", "Segmenter"],
];
/** Their results come from the engine's copy of the Unicode locale data. */
const localeData = ["Locale", "getCanonicalLocales", "supportedValuesOf"];
/** These methods are trapped too, because the formatter may have been created outside the machine. */
const localMethods: readonly (readonly [string, readonly string[]])[] = [
  ["DateTimeFormat", ["formatToParts", "formatRange", "formatRangeToParts", "resolvedOptions"]],
  ["NumberFormat", ["formatToParts", "formatRange", "formatRangeToParts", "resolvedOptions"]],
  ["DurationFormat", ["format", "formatToParts"]],
  ["DisplayNames", ["of"]],
  ["ListFormat", ["format", "formatToParts"]],
  ["PluralRules", ["select", "selectRange"]],
  ["RelativeTimeFormat", ["format", "formatToParts"]],
  ["Segmenter", ["segment"]],
];
const localGetters: readonly (readonly [keyof typeof Intl, string])[] = [
  ["Collator", "compare"],
  ["DateTimeFormat", "format"],
  ["NumberFormat", "format"],
];
const inexact = [
  ...["sin", "cos", "tan", "asin", "acos", "atan", "atan2", "sinh", "cosh", "tanh", "asinh", "acosh", "atanh"],
  ...["exp", "expm1", "log", "log2", "log10", "log1p", "cbrt", "hypot"],
];

function trapsOn(on: object, of: string, keys: readonly string[], why: string): Trap[] {
  return keys.map((key) => ({ on, key, name: of === "" ? `${key}()` : `${of}.${key}()`, why }));
}

function allTraps(): Trap[] {
  const reaching = ["setTimeout", "setInterval", "setImmediate", "queueMicrotask", "fetch"];
  const { Temporal } = globalThis as { Temporal?: TemporalLike };
  const substitutes: Readonly<Record<string, Substitute>> = {
    "Date.now()": wallMs,
    "performance.now()": ({ nowMs }) => nowMs(),
    "process.hrtime.bigint()": nanoseconds,
    "process.hrtime()": secondsAndNanoseconds,
    "process.uptime()": ({ nowMs }) => nowMs() / 1000,
    "Math.random()": ({ random }) => random.fraction(),
    "crypto.randomUUID()": ({ random }) => uuidOf(random),
    "crypto.getRandomValues()": fill,
    ...(Temporal?.Now && temporalSubstitutes(Temporal)),
  };
  const reasons = { clock: CLOCK, randomness: RANDOMNESS };
  return [
    ...globalSources().map((source) => ({
      ...source,
      why: reasons[source.kind],
      substitute: substitutes[source.name],
    })),
    ...trapsOn(Temporal?.Now ?? {}, "Temporal.Now", ["timeZoneId"], LOCALE),
    ...trapsOn(globalThis, "", reaching, OUTSIDE),
    ...trapsOn(String.prototype, "String.prototype", localText, LOCALE),
    ...trapsOn(Number.prototype, "Number.prototype", ["toLocaleString"], LOCALE),
    ...trapsOn(BigInt.prototype, "BigInt.prototype", ["toLocaleString"], LOCALE),
    ...trapsOn(Date.prototype, "Date.prototype", localDate, LOCALE),
    ...localMethods.flatMap(([format, keys]) => trapsOn(prototypeOf(format), `Intl.${format}`, keys, LOCALE)),
    ...trapsOn(Intl, "Intl", localFormats, LOCALE),
    ...trapsOn(Intl, "Intl", localeData, LOCALE_DATA),
    ...trapsOn(Math, "Math", inexact, DIGITS),
  ];
}

/** Not every runtime has all formats. */
function prototypeOf(format: string): object {
  return (Reflect.get(Intl, format) as { readonly prototype?: object } | undefined)?.prototype ?? {};
}

/** The part of `Temporal.ZonedDateTime` that the traps use. */
interface Zoned {
  toPlainDate(): unknown;
  toPlainTime(): unknown;
  toPlainDateTime(): unknown;
}

interface TemporalLike {
  readonly Now: { timeZoneId(): string };
  readonly Instant: {
    fromEpochMilliseconds(ms: number): { toZonedDateTimeISO(zone: unknown): Zoned };
  };
}

function temporalSubstitutes({ Now, Instant }: TemporalLike): Record<string, Substitute> {
  const zoneId = Now.timeZoneId.bind(Now);
  const now = (simulated: Simulated): ReturnType<typeof Instant.fromEpochMilliseconds> =>
    Instant.fromEpochMilliseconds(wallMs(simulated));
  const zoned = (simulated: Simulated, [zone = zoneId()]: readonly unknown[]): Zoned =>
    now(simulated).toZonedDateTimeISO(zone);
  const clocks: Readonly<Record<string, Substitute>> = {
    instant: now,
    zonedDateTimeISO: (simulated, _, given) => zoned(simulated, given),
    plainDateISO: (simulated, _, given) => zoned(simulated, given).toPlainDate(),
    plainTimeISO: (simulated, _, given) => zoned(simulated, given).toPlainTime(),
    plainDateTimeISO: (simulated, _, given) => zoned(simulated, given).toPlainDateTime(),
  };
  return Object.fromEntries(Object.entries(clocks).map(([key, substitute]) => [`Temporal.Now.${key}()`, substitute]));
}

function nanoseconds({ nowMs }: Simulated): bigint {
  return BigInt(Math.floor(nowMs() * 1e6));
}

function secondsAndNanoseconds(simulated: Simulated, _: () => unknown, [since]: readonly unknown[]): [number, number] {
  const [seconds, more] = (since ?? [0, 0]) as [number, number];
  const passed = nanoseconds(simulated) - BigInt(seconds) * SECOND_NS - BigInt(more);
  return [Number(passed / SECOND_NS), Number(passed % SECOND_NS)];
}

function uuidOf(random: Random): string {
  const digits = random.hexId() + random.hexId();
  const variant = "89ab"[random.integer(0, 3)];
  return digits.replace(/^(.{8})(.{4}).(.{3}).(.{3})(.{12})$/, `$1-$2-4$3-${variant}$4-$5`);
}

function fill({ random }: Simulated, real: () => unknown, [view]: readonly unknown[]): unknown {
  const filled = real();
  if (!ArrayBuffer.isView(view)) return filled;
  const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
  for (let i = 0; i < bytes.length; i++) bytes[i] = random.bits();
  return filled;
}

/** Set while a machine's code runs. Machines are synchronous, so at most one runs at a time. */
let running: Caught | undefined;

/** Runs a machine's code. A forbidden call is reported and then allowed to proceed. */
export function watched<Result>(caught: Caught, code: () => Result): Result {
  const before = running;
  running = caught;
  try {
    return code();
  } finally {
    running = before;
  }
}

/** Installs all traps, and returns a function that removes them. Only one run may have them at a time. */
export function setTraps(simulated: Simulated): () => void {
  const undo = allTraps().map((trap) => setTrap(trap, simulated));
  undo.push(setDate(simulated), setPow(), ...localGetters.map(([format, key]) => setGetter(format, key)));
  return () => {
    for (const one of undo.reverse()) one();
  };
}

function setTrap({ on, key, name, why, substitute }: Trap, simulated: Simulated): () => void {
  const real: unknown = Reflect.get(on, key);
  if (typeof real !== "function") return () => {};
  // A proxy keeps the function's properties, such as `util.promisify.custom`.
  const trapped: object = new Proxy(real, {
    apply: (_, self, given: unknown[]) => {
      running?.(name, why);
      const call = (): unknown => Reflect.apply(real, self, given);
      return substitute === undefined ? call() : substitute(simulated, call, given);
    },
    construct: (_, given: unknown[], target) => {
      running?.(name, why);
      return Reflect.construct(real, given, target === trapped ? real : target);
    },
  });
  return replace(on, key, trapped);
}

/** These formatters expose their function through a getter. */
function setGetter(format: keyof typeof Intl, key: string): () => void {
  const on = prototypeOf(format);
  const own = Object.getOwnPropertyDescriptor(on, key);
  const { get } = own ?? {};
  if (own === undefined || get === undefined) return () => {};
  const trapped = function (this: unknown): unknown {
    running?.(`Intl.${format}.${key}()`, LOCALE);
    return Reflect.apply(get, this, []);
  };
  return Reflect.defineProperty(on, key, { ...own, get: trapped })
    ? () => void Reflect.defineProperty(on, key, own)
    : () => {};
}

const { parse } = Date;
/** A date without a time is parsed as UTC. */
const DAY = /^\d{4}(-\d\d){0,2}$/;
const TIME_AND_ZONE = /\d\d:\d\d.*(Z|GMT|UTC|[+-]\d\d:?\d\d)/i;

/** Whether parsing the text depends on the local time zone. */
function isLocalTime(text: unknown): boolean {
  return typeof text === "string" && !DAY.test(text) && !TIME_AND_ZONE.test(text) && !Number.isNaN(parse(text));
}

/** `new Date()` and `Date()` read the clock. With arguments they do not, but some arguments depend on the time zone. */
function setDate(simulated: Simulated): () => void {
  const real = Date;
  const trapped: DateConstructor = new Proxy(real, {
    apply: () => {
      running?.("Date()", CLOCK);
      return new real(wallMs(simulated)).toString();
    },
    construct: (_, given: unknown[], target) => {
      if (given.length === 0) running?.("new Date()", CLOCK);
      if (given.length > 1) running?.("new Date(year, month)", LOCALE);
      if (given.length === 1 && isLocalTime(given[0])) running?.("new Date(text without a time zone)", LOCALE);
      return Reflect.construct(
        real,
        given.length === 0 ? [wallMs(simulated)] : given,
        target === trapped ? real : target,
      );
    },
  });
  const trappedParse = (text: string): number => {
    if (running !== undefined && isLocalTime(text)) running("Date.parse(text without a time zone)", LOCALE);
    return parse(text);
  };
  const undo = [
    replace(real, "parse", trappedParse),
    replace(globalThis, "Date", trapped),
    replace(real.prototype, "constructor", trapped),
  ];
  return () => {
    for (const one of undo) one();
  };
}

/** Square roots, squares and whole results are the same on every engine. Other powers, such as 1.05 ** 10, are not. */
function setPow(): () => void {
  const { pow } = Math;
  return replace(Math, "pow", (base: number, exponent: number) => {
    const power = pow(base, exponent);
    if (![0.5, 1, 2].includes(exponent) && !Number.isSafeInteger(power)) running?.("Math.pow()", DIGITS);
    return power;
  });
}
