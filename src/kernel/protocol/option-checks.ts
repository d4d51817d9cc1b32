/**
 * Provides the checks that every public function applies to its options. Each failure is an `InvalidOptions` error that
 * names the option in its text and in `data.option`.
 * @module
 */
import { printable } from "../util/printable.ts";
import { suggestion } from "../util/spelling.ts";
import { ViewstampError } from "./errors.ts";

/** A longer delay overflows the timers of every runtime, which then fire at once. */
export const MAX_TIMEOUT_MS: number = 0x7fff_ffff;

const MAX_ID_LENGTH = 64;

export function invalidOption(
  option: string,
  text: string,
  data: Readonly<Record<string, unknown>> = {},
): ViewstampError {
  return new ViewstampError("InvalidOptions", text, { data: { option, ...data } });
}

/**
 * Throws "`option` must be `expected`, not `value`" unless `isValid`. The text shows the value, so do not use it for
 * secrets.
 */
export function checkOption(isValid: boolean, option: string, expected: string, value: unknown): asserts isValid {
  if (!isValid) throw invalidOption(option, `${option} must be ${expected}, not ${shownValue(value)}`);
}

/** Returns `value` if it is a number from `min` to `max`. */
export function checkNumber(option: string, value: unknown, min: number, max: number): number {
  const isValid = typeof value === "number" && value >= min && value <= max;
  if (!isValid) checkOption(false, option, `a number from ${min} to ${max}`, value);
  return value;
}

/** Returns `value` if it is a whole number from `min` to `max`. */
export function checkWhole(option: string, value: unknown, min: number, max: number): number {
  const isValid = typeof value === "number" && Number.isInteger(value) && value >= min && value <= max;
  if (!isValid) checkOption(false, option, `a whole number from ${min} to ${max}`, value);
  return value;
}

/** Throws unless `id` is a valid node id. */
export function checkId(option: string, label: string, id: unknown): void {
  const refuse = (rule: string): Error => invalidOption(option, `${label} must ${rule}, not ${shownValue(id)}`);
  if (typeof id !== "string") throw refuse("be a string");
  if (!/^[\w.-]+$/.test(id)) throw refuse('be letters, digits, ".", "_" and "-"');
  if (id.length > MAX_ID_LENGTH) throw refuse(`have at most ${MAX_ID_LENGTH} characters`);
}

/** Accepts `undefined`. */
export function checkSignal(signal: unknown): void {
  checkOption(signal === undefined || isSignal(signal), "signal", "an AbortSignal", signal);
}

/** Checks the tag and the shape, so that signals of another realm or a polyfill, and `TaskSignal`, are accepted. */
export function isSignal(value: unknown): value is AbortSignal {
  if (!/^\[object (Abort|Task)Signal\]$/.test(Object.prototype.toString.call(value))) return false;
  const { aborted, addEventListener, removeEventListener } = value as Partial<AbortSignal>;
  const isTarget = typeof addEventListener === "function" && typeof removeEventListener === "function";
  return typeof aborted === "boolean" && isTarget;
}

/**
 * Refuses anything but an object with only `known` keys, so that a mistyped option is never ignored. `owner` names the
 * function.
 */
export function refuseUnknown(given: unknown, known: readonly string[], owner: string): void {
  if (typeof given !== "object" || given === null || Array.isArray(given))
    throw new ViewstampError("InvalidOptions", `${owner} takes an object of options, not ${kindOf(given)}`);
  for (const name of Object.keys(given)) {
    if (!known.includes(name))
      throw invalidOption(name, `${owner} has no option ${JSON.stringify(name)}; ${suggestion(known, name)}`);
  }
}

/** A value as the user wrote it, for an error message: the string `"5000"` must not look like the number 5000. */
export function shownValue(value: unknown): string {
  if (typeof value === "string") return `${printable(JSON.stringify(value.slice(0, 100)))} (a string)`;
  if (typeof value === "bigint") return `${value}n (a bigint)`;
  if (typeof value === "function") return "a function";
  if (typeof value !== "object" || value === null) return String(value);
  return `${Array.isArray(value) ? "an array" : "an object"}${awaitHint(value)}`;
}

const MAX_SEARCHED_VALUES = 1000;

/** Returns a hint for an error message if `given` is or contains a promise, and otherwise `""`. */
export function awaitHint(given: unknown): string {
  const values = [given];
  for (const value of values) {
    if (isPromise(value)) return " (found a promise; is an await missing?)";
    const isData = Array.isArray(value) || Object.getPrototypeOf(Object(value)) === Object.prototype;
    if (!isData || values.length > MAX_SEARCHED_VALUES) continue;
    for (const key of Array.isArray(value) ? value.keys() : Object.keys(Object(value))) {
      // Reading the descriptor avoids calling a getter.
      if (values.push(Object.getOwnPropertyDescriptor(value, key)?.value) > MAX_SEARCHED_VALUES) break;
    }
  }
  return "";
}

/** Reads `then` only if it exists, because some configuration objects throw when an unknown key is read. */
export function isPromise(value: unknown): boolean {
  return "then" in Object(value) && typeof (value as Promise<unknown>).then === "function";
}

/** The type of a value that may be secret, for an error message. */
export function kindOf(value: unknown): string {
  if (Array.isArray(value)) return "a list";
  return value === null ? "null" : typeof value;
}

/** The environment variable that sets an option, for the CLI and for `open`. */
export function variableOf(option: string): string {
  return `VIEWSTAMP_${option.toUpperCase().replaceAll("-", "_")}`;
}

/** An empty variable counts as unset. Trimming removes the carriage return of a file with Windows line ends. */
export function variableText(option: string, value: string | undefined): string | undefined {
  const text = value?.trim();
  // A secret that failed to load must not start a node that admits everyone.
  if (text === "" && option.startsWith("secret"))
    throw invalidOption("secret", `${variableOf(option)} is set but empty; give it a value, or unset it`);
  return text || undefined;
}

/** `node --env-file` keeps a byte order mark in the first name, so that variable would count as unset. */
export function refuseHiddenVariables(variables: object): void {
  for (const key of Object.keys(variables)) {
    const name = /^\uFEFF.*?(VIEWSTAMP_\w+)$/s.exec(key)?.[1];
    if (name !== undefined)
      throw invalidOption(name, `a byte order mark hides ${name}: save the env file as UTF-8 without a BOM`);
  }
}

export function variableSwitch(option: string, text: string): boolean {
  if (/^(1|true|yes|on)$/i.test(text)) return true;
  if (/^(0|false|no|off)$/i.test(text)) return false;
  throw invalidOption(option, `${variableOf(option)} must be true or false (or 1 or 0), not ${JSON.stringify(text)}`);
}

/** `viewstamp/kernel` has no default transport, because every bundle would contain it. */
export function missingTransport(): never {
  throw invalidOption(
    "transport",
    'transport is missing: give one, such as webSocket() of "viewstamp/transports/websocket"',
  );
}
