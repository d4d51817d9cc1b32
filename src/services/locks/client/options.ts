/**
 * Validates the arguments of the lock client. Requests are converted and refused as W3C Web Locks and Web IDL specify,
 * in their order and with their error types. Where the standard would accept a mistake that takes another lock than the
 * one meant, or takes it in another way, the request is refused.
 * @module
 */

import { refusePromise } from "../../../kernel/client/argument-checks.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import {
  checkNumber,
  checkOption,
  invalidOption,
  isSignal,
  MAX_TIMEOUT_MS,
  refuseUnknown,
  shownValue,
} from "../../../kernel/protocol/option-checks.ts";
import type { LockMode } from "../machine/messages.ts";
import {
  type Acquisition,
  type GroupAcquisition,
  MAX_GROUP,
  MAX_LOCK_DELAY_MS,
  MAX_NAME_LENGTH,
  MAX_OWNER_LENGTH,
  MAX_PERMITS,
} from "../machine/messages.ts";
import { semaphoreName } from "../machine/names.ts";
import { quoted } from "./errors.ts";
import type { LockQueryOptions } from "./types.ts";

/** Options of a lock client. */
export interface LockClientOptions {
  /** A label for this client, shown by `query`. At most 256 characters. Default `""`. */
  readonly owner?: string;
  /**
   * How frequently used locks are cached. With `false`, every release goes to the cluster.
   *
   * The client grants shared uses of a cached lock by itself. When another client asks for the lock, the uses that
   * exceed one of the cluster's limits on locks are lost, as if stolen.
   */
  readonly cache?: CacheOptions | false;
}

/**
 * A client caches a lock that it takes many times in quick succession, and then takes it without contacting the
 * cluster. It returns the lock when another client asks for it, or after `idleMs` without use.
 *
 * If the process exits or freezes while a lock is cached, other clients wait until its session expires. Call `close()`
 * first, or set `cache: false`. A shared lock is cached only while a single client uses it.
 *
 * While other clients wait, the caching client may get the lock several times in a row.
 *
 * The cache can change which client comes next in two cases. Requests that wait for their own client's cached lock join
 * the cluster's queue only when another client wants the lock. And while a request for several locks waits for a cached
 * one, the requests behind it may be served in order of arrival, instead of one client after the other.
 */
export interface CacheOptions {
  /** The maximum number of cached locks. When the cache is full, the longest-idle lock is returned. Default 1024. */
  readonly size?: number;
  /**
   * A cached lock is returned after this many milliseconds without use, plus at most a quarter of that. A request
   * counts as a reuse if it follows a release within this time. Default 100.
   */
  readonly idleMs?: number;
  /** A lock is cached after this many reuses in a row. With 0 it is cached from its first use. Default 8. */
  readonly minReuses?: number;
}

export interface CacheLimits {
  readonly size: number;
  readonly idleMs: number;
  readonly minReuses: number;
}

const MAX_CACHE_SIZE = 1_000_000;

/** The validated options, with their defaults. */
export interface LockClientSettings {
  readonly owner: string;
  /** `undefined` if the cache is off. */
  readonly cache: CacheLimits | undefined;
}

/** @throws {ViewstampError} `InvalidOptions` */
export function readClientOptions({ owner = "", cache = {} }: LockClientOptions): LockClientSettings {
  if (!isOwner(owner)) throw invalidOption("owner", ownerRule(owner));
  if (cache === false) return { owner, cache: undefined };
  checkOption(typeof cache === "object" && cache !== null, "cache", "false or an object", cache);
  refuseUnknown(cache, ["size", "idleMs", "minReuses"], "cache");
  const { size = 1024, idleMs = 100, minReuses = 8 } = cache;
  if (!(Number.isInteger(size) && size >= 1 && size <= MAX_CACHE_SIZE)) {
    const text = `cache.size must be a whole number from 1 to ${MAX_CACHE_SIZE}, not ${shownValue(size)}`;
    throw invalidOption("cache.size", `${text}; to disable the cache, set cache: false`);
  }
  checkNumber("cache.idleMs", idleMs, 1, MAX_TIMEOUT_MS);
  checkOption(
    Number.isInteger(minReuses) && minReuses >= 0,
    "cache.minReuses",
    "a whole number of at least 0",
    minReuses,
  );
  return { owner, cache: { size, idleMs, minReuses } };
}

function isOwner(owner: unknown): owner is string {
  return typeof owner === "string" && owner.length <= MAX_OWNER_LENGTH;
}

function ownerRule(owner: unknown): string {
  return `owner must be a string of at most ${MAX_OWNER_LENGTH} characters, not ${lengthOrValue(owner)}`;
}

/** @throws {ViewstampError} `InvalidInput` unless `key` is valid for `runOnce` or `singleFlight` */
export function checkKey(key: unknown, method: string): void {
  if (typeof key === "string" && key.length <= MAX_NAME_LENGTH) return;
  const text = `a ${method} key must be a string of at most ${MAX_NAME_LENGTH} characters, not ${lengthOrValue(key)}`;
  throw new ViewstampError("InvalidInput", text);
}

/** Describes a value that should have been a short string. */
function lengthOrValue(value: unknown): string {
  return typeof value === "string" ? `${value.length} characters` : shownValue(value);
}

/** The options that every kind of request has. */
export interface CommonOptions {
  readonly mode: LockMode;
  readonly signal: AbortSignal | undefined;
  readonly timeoutMs: number | undefined;
  readonly maxHoldMs: number | undefined;
  readonly lockDelayMs: number;
  /** Overrides the client's owner label for this request. */
  readonly owner: string | undefined;
}

/** The validated arguments of a request for one lock or permit. */
export interface LockSpec extends CommonOptions {
  /** The name at the cluster, which for a semaphore has a prefix. */
  readonly name: string;
  readonly how: Acquisition["how"];
  /** The number of a semaphore's permits, or 0 for a lock. */
  readonly permits: number;
}

/** The validated arguments of a request for several locks. */
export interface GroupSpec extends CommonOptions {
  /** Without duplicates. */
  readonly names: readonly string[];
  readonly how: GroupAcquisition["how"];
}

/**
 * As in Web IDL, all arguments are converted from left to right before any is validated. `convertLast` converts the
 * argument after the options.
 * @throws {TypeError} for a value that cannot be converted
 * @throws {DOMException} `NotSupportedError` for conflicting options
 * @throws {ViewstampError} `InvalidInput` for a name that is too long; the standard has no such limit
 * @throws the reason of a signal that has already aborted
 */
export function readLockSpec(name: unknown, options: unknown, convertLast: () => void = () => {}): LockSpec {
  const text = textOf(name);
  const given = readOptions(options);
  convertLast();
  checkName(text);
  checkCombination(given);
  // The fields are copied by name, because an object spread would cost more than the rest of taking a cached lock.
  const { ifAvailable, steal, mode, signal, timeoutMs, maxHoldMs, lockDelayMs, owner } = given;
  const how = steal ? "steal" : ifAvailable ? "ifAvailable" : "wait";
  return { name: text, how, permits: 0, mode, signal, timeoutMs, maxHoldMs, lockDelayMs, owner };
}

/** Like `readLockSpec`, for several locks. */
export function readGroupSpec(names: unknown, options: unknown): GroupSpec {
  if (!Array.isArray(names) || names.length === 0)
    throw new TypeError(
      `names must be an array of at least one lock name, not ${Array.isArray(names) ? "an empty array" : shownValue(names)}`,
    );
  const texts = [...new Set(names.map(textOf))];
  const given = readOptions(options);
  const { ifAvailable, steal, ...common } = given;
  for (const text of texts) checkName(text);
  if (texts.length > MAX_GROUP) {
    throw new ViewstampError(
      "InvalidInput",
      `at most ${MAX_GROUP} locks can be requested together, not ${texts.length}`,
    );
  }
  if (steal) throw unsupported("steal cannot be used with several locks; steal them one at a time");
  checkCombination(given);
  return { names: texts, how: ifAvailable ? "ifAvailable" : "wait", ...common };
}

const LOCK_OPTIONS = ["mode", "ifAvailable", "steal", "signal", "timeoutMs", "maxHoldMs", "lockDelayMs", "owner"];

/**
 * The standard ignores unknown options, so that `{ ifAvaliable: true }` would wait and run twice.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function refuseUnknownOptions(options: unknown, whose: string): void {
  if (typeof options === "object" && options !== null) refuseUnknown(options, LOCK_OPTIONS, whose);
}

/**
 * For `query` and `close`, which programs pass as listeners. An event, an error or a signal's name holds no options.
 */
export function optionsIn(given: unknown): object {
  const prototype = typeof given === "object" && given !== null ? Object.getPrototypeOf(given) : Array.prototype;
  if (prototype === null || Object.getPrototypeOf(prototype) === null) return given as object;
  refusePromise(given, "the lock client");
  return {};
}

/** @throws {ViewstampError} `InvalidOptions`, and the errors of a lock's name */
export function readSteal(name: unknown, tokens: unknown, options: object): string {
  const text = textOf(name);
  checkName(text);
  const isList = Array.isArray(tokens) && tokens.every((token) => typeof token === "bigint" && token >= 0n);
  checkOption(isList, "tokens", "an array of fencing tokens, such as [holder.token]", tokens);
  refuseUnknown(options, ["signal", "timeoutMs"], "steal");
  return text;
}

const QUERY_OPTIONS = ["consistency", "names", "showsKept", "signal", "timeoutMs"];

/** @throws {ViewstampError} `InvalidOptions` */
export function readQueryOptions(options: unknown): LockQueryOptions {
  refuseUnknown(optionsIn(options), QUERY_OPTIONS, "query");
  const given = Object(options) as Readonly<Record<string, unknown>>;
  const { names } = given;
  if (names !== undefined) {
    const isList = Array.isArray(names) && names.every((name) => typeof name === "string");
    checkOption(isList, "names", "an array that contains only strings", names);
    for (const name of names) checkName(name);
  }
  const known = QUERY_OPTIONS.filter((name) => given[name] !== undefined);
  return Object.fromEntries(known.map((name) => [name, given[name]]));
}

/** Validates the arguments of `semaphore`, and returns the semaphore's name at the cluster. */
export function readSemaphore(name: unknown, permits: unknown): { readonly name: string; readonly permits: number } {
  const text = textOf(name);
  checkName(text, "semaphore", MAX_NAME_LENGTH - semaphoreName("").length);
  if (typeof permits !== "number" || !Number.isInteger(permits) || permits < 1 || permits > MAX_PERMITS) {
    throw new TypeError(`permits must be a whole number from 1 to ${MAX_PERMITS}, not ${shownValue(permits)}`);
  }
  return { name: semaphoreName(text), permits };
}

/**
 * @throws {ViewstampError} `InvalidOptions` for an option that permits do not have, and the errors of `readLockSpec`
 */
export function readPermitSpec(
  semaphore: { readonly name: string; readonly permits: number },
  options: unknown,
): LockSpec {
  if (options !== undefined && options !== null) {
    refuseUnknown(
      options as object,
      ["ifAvailable", "signal", "timeoutMs", "maxHoldMs", "owner"],
      "a semaphore request",
    );
  }
  const given = { ...readOptions(options), steal: false };
  const { ifAvailable, steal: _, ...common } = given;
  checkCombination(given);
  return { ...common, ...semaphore, mode: "shared", how: ifAvailable ? "ifAvailable" : "wait" };
}

/**
 * Converts as Web IDL does, but refuses a value without a text of its own, which would name another lock than the one
 * meant. A template literal throws for a symbol, and `String()` would not.
 */
function textOf(name: unknown): string {
  if (typeof name === "string") return name;
  if (Array.isArray(name))
    throw new TypeError(
      "a lock name must be a string, not an array. For several locks, call requestAll(names, callback) or acquireAll(names)",
    );
  const text = `${name as string}`;
  if (name !== undefined && name !== null && typeof name !== "function" && !/^\[object .*\]$/.test(text)) return text;
  throw new TypeError(`a lock name must be a string, not ${shownValue(name)}`);
}

function checkName(text: string, kind = "lock", maxLength: number = MAX_NAME_LENGTH): void {
  if (text.length > maxLength) {
    throw new ViewstampError(
      "InvalidInput",
      `a ${kind} name can have at most ${maxLength} characters, not ${text.length}`,
    );
  }
  if (text.startsWith("-"))
    throw unsupported(`${quoted(text)} cannot be a ${kind} name: names that begin with "-" are reserved`);
}

function checkCombination({ mode, signal, lockDelayMs, ifAvailable, steal }: Options): void {
  if (steal && ifAvailable) throw unsupported("steal and ifAvailable cannot be used together");
  if (steal && mode !== "exclusive") throw unsupported('steal requires mode "exclusive"');
  if (signal !== undefined && (steal || ifAvailable)) {
    throw unsupported("signal cannot be used with steal or ifAvailable; use timeoutMs instead");
  }
  if (lockDelayMs > 0 && mode !== "exclusive") throw unsupported('lockDelayMs requires mode "exclusive"');
  if (signal?.aborted) throw signal.reason;
}

/** @throws {TypeError} */
export function readCallback<Callback>(callback: Callback, method = "a lock request"): Callback {
  if (typeof callback !== "function")
    throw new TypeError(
      `the callback of ${method} must be a function, not ${shownValue(callback)}; pass the function itself, as the last argument`,
    );
  return callback;
}

interface Options extends CommonOptions {
  readonly ifAvailable: boolean;
  readonly steal: boolean;
}

/** Reads the members in alphabetical order, as Web IDL does for a dictionary. */
function readOptions(options: unknown): Options {
  const given = readDictionary(options);
  return {
    ifAvailable: Boolean(given["ifAvailable"]),
    lockDelayMs: readDelay(given["lockDelayMs"]),
    maxHoldMs: readTime("maxHoldMs", given["maxHoldMs"]),
    mode: readMode(given["mode"]),
    owner: readOwner(given["owner"]),
    signal: readSignal(given["signal"]),
    steal: Boolean(given["steal"]),
    timeoutMs: given["timeoutMs"] === Number.POSITIVE_INFINITY ? undefined : readTime("timeoutMs", given["timeoutMs"]),
  };
}

/** Has no prototype, so that additions to `Object.prototype` are not read as options. */
const NO_OPTIONS: Readonly<Record<string, unknown>> = Object.freeze(Object.create(null));

function readDictionary(options: unknown): Readonly<Record<string, unknown>> {
  if (options === undefined || options === null) return NO_OPTIONS;
  if (typeof options === "function")
    throw new TypeError(
      "the options of a lock request must be an object, not a function. To run a function under a lock, pass it as the last argument of request(name, callback) or requestAll(names, callback)",
    );
  if (typeof options !== "object") {
    throw new TypeError(
      `the options of a lock request must be an object, not ${shownValue(options)}. A lock needs no duration; for example: requestAll(names, { maxHoldMs }, callback), or use viewstamp/locks/redlock`,
    );
  }
  refusePromise(options, "a lock request");
  return options as Readonly<Record<string, unknown>>;
}

function readMode(mode: unknown): LockMode {
  if (mode === undefined) return "exclusive";
  const text = `${mode as string}`;
  if (text !== "exclusive" && text !== "shared") {
    throw new TypeError(`mode must be "exclusive" or "shared", not ${quoted(text)}`);
  }
  return text;
}

function readOwner(owner: unknown): string | undefined {
  if (owner === undefined) return undefined;
  if (!isOwner(owner)) throw new TypeError(ownerRule(owner));
  return owner;
}

/** @throws {TypeError} as Web IDL does */
export function readSignal(signal: unknown): AbortSignal | undefined {
  if (signal === undefined) return undefined;
  if (!isSignal(signal)) throw new TypeError(`signal must be an AbortSignal, not ${shownValue(signal)}`);
  return signal;
}

function readTime(option: string, ms: unknown): number | undefined {
  if (ms === undefined) return undefined;
  if (typeof ms !== "number" || !(ms > 0 && ms <= MAX_TIMEOUT_MS)) {
    throw new TypeError(`${option} must be a number above 0 and at most ${MAX_TIMEOUT_MS}, not ${shownValue(ms)}`);
  }
  return ms;
}

function readDelay(ms: unknown): number {
  if (ms === undefined) return 0;
  if (typeof ms !== "number" || !(ms >= 0 && ms <= MAX_LOCK_DELAY_MS)) {
    throw new TypeError(`lockDelayMs must be a number from 0 to ${MAX_LOCK_DELAY_MS}, not ${shownValue(ms)}`);
  }
  return ms;
}

function unsupported(message: string): DOMException {
  return new DOMException(message, "NotSupportedError");
}
