/**
 * The failures of steps and children, on their way into the journal and back. A handler gets only the journal's copy of
 * an error, even in the run that threw it, so it takes the same branch on every worker.
 * @module
 */
import { type ErrorCode, MachineError, ViewstampError } from "../../../../kernel/protocol/errors.ts";
import { checkOption } from "../../../../kernel/protocol/option-checks.ts";
import { unlessThrown } from "../../../../kernel/util/unless-thrown.ts";
import { HAS_THROWN } from "../../machine/journal/notes.ts";
import { jobName } from "../../machine/refusals.ts";
import { FAULT_TEXTS, type JournalRecord } from "../../machine/workers/reports.ts";
import { incurable, isPermanent, PermanentError, RetryAfter, textOf } from "../failures.ts";
import { capture } from "../values.ts";

const MAX_CAUSES = 4;
const MAX_NAME_LENGTH = 100;
const STANDARD_FIELDS = ["name", "message", "code", "cause", "stack"];

/** Other fields of nested objects may be secrets, even numbers, such as a one-time code. */
const STATUS_FIELDS = ["status", "statusCode"];
/** As in `error.response.data.status`. */
const MAX_NESTING = 2;
const MAX_SEARCHED_FIELDS = 50;
/** What loggers call without being asked to. */
const LOGGING_METHODS = ["toJSON", "toString", Symbol.toPrimitive, Symbol.for("nodejs.util.inspect.custom")];

export type ErrorClass = abstract new (...args: never[]) => object;

type StoredError = { readonly value: unknown } | StoredObject;

interface StoredObject {
  readonly name: string;
  readonly message: string;
  readonly code?: string | number;
  readonly cause?: StoredError;
  readonly fields?: Readonly<Record<string, unknown>>;
  /** Set for viewstamp's own errors. Records without it are recognised by `name`. */
  readonly base?: "ViewstampError" | "MachineError";
  readonly data?: unknown;
  /** These two classes decide what becomes of the job, so they survive. */
  readonly isPermanent?: true;
  readonly retryMs?: number;
  /** Of the error's nearest class among the worker's `errors`. */
  readonly className?: string;
}

/** What each copy stands for, while the handler holds it. */
const originals: WeakMap<object, unknown> = new WeakMap();
/** The properties that each copy had when the handler got it. */
const untouched: WeakMap<object, PropertyDescriptorMap> = new WeakMap();

/** Returns the copy. People need the stack of the step that threw, so the copy gets that too. */
export function standingFor(thrown: unknown, copy: unknown): unknown {
  if (!(copy instanceof Error) || thrown === undefined) return copy;
  originals.set(copy, reportedFor(thrown));
  const stack = unlessThrown(() => Object(thrown).stack);
  if (typeof stack === "string") copy.stack = stack;
  untouched.set(copy, Object.getOwnPropertyDescriptors(copy));
  return copy;
}

export function originalOf(error: unknown): unknown {
  return originals.get(error as object) ?? error;
}

/** For `onError`, traces and the job's record, which no replay sees: the original, with what a `catch` has added. */
export function reportedFor(error: unknown): unknown {
  const [original, before] = [originalOf(error), untouched.get(error as object)];
  if (before === undefined) return error;
  for (const [key, now] of Object.entries(Object.getOwnPropertyDescriptors(error))) {
    const isChanged = !Object.hasOwn(before, key) || !Object.is(now.value, before[key]!.value);
    if (isChanged) unlessThrown(() => Object.defineProperty(original, key, now));
  }
  return original;
}

/** Never throws. `maxLength` bounds each message. */
export function storedError(error: unknown, maxLength: number, classes: readonly ErrorClass[], depth = 0): StoredError {
  try {
    const { name, message, code, cause, stack } = Object(error);
    if (typeof stack !== "string" && !(error instanceof Error)) {
      const plain = tryCapture(error, maxLength);
      if (plain !== undefined) return plain;
    }
    return {
      name: String(name ?? "Error").slice(0, MAX_NAME_LENGTH),
      message: (typeof message === "string" ? message : textOf(error)).slice(0, maxLength),
      ...(typeof code === "number" && { code }),
      ...(typeof code === "string" && { code: code.slice(0, MAX_NAME_LENGTH) }),
      ...(cause !== undefined && depth < MAX_CAUSES && { cause: storedError(cause, maxLength, classes, depth + 1) }),
      ...fieldsOf(error, depth === 0, maxLength),
      ...classNameOf(error, classes),
      ...(error instanceof ViewstampError && { base: "ViewstampError" as const }),
      ...(error instanceof MachineError && { base: "MachineError" as const }),
      ...(depth === 0 && dataOf(error, maxLength)),
      ...(isPermanent(error) && { isPermanent: true }),
      ...(error instanceof RetryAfter && { retryMs: error.ms }),
    };
  } catch {
    return { name: "Error", message: textOf(error).slice(0, maxLength) };
  }
}

/** The error with which a failed record rejects its call. */
export function errorOfRecord(record: JournalRecord, classes: readonly ErrorClass[]): unknown {
  const { name, kind, fault, error, value, child } = record;
  if (fault === undefined) return revivedError(Object(value), classes);
  const call = `${kind} ${JSON.stringify(name)}`;
  const data = { name, ...child };
  if (child && fault === "cancelled")
    return new ViewstampError("JobCancelled", `${call}: ${jobName(child)} was cancelled`, { data });
  if (child && fault === "failed")
    return new ViewstampError("JobFailed", `${call}: ${jobName(child)} failed: ${error}`, {
      data: { ...data, attempts: value, error },
    });
  if (value === HAS_THROWN)
    return new ViewstampError(
      "InvalidInput",
      `${call} has thrown, and its error cannot be stored: ${error ?? "the journal is full"}`,
      { data },
    );
  const message = `${call}: ${FAULT_TEXTS[fault]}${error === undefined ? "" : `: ${error}`}`;
  return new ViewstampError("InvalidInput", message, { data: { ...Object(value), ...data } });
}

function dataOf(error: unknown, maxBytes: number): { readonly data: unknown } | undefined {
  const captured =
    (error instanceof ViewstampError || error instanceof MachineError) && tryCapture(error.data, maxBytes);
  return captured ? { data: captured.value } : undefined;
}

function fieldsOf(error: unknown, isOutermost: boolean, maxLength: number): Pick<StoredObject, "fields"> | undefined {
  const budget = { length: maxLength >> (isOutermost ? 1 : 3) };
  const fields = {
    ...statusesOf(Object(error), MAX_NESTING, budget),
    ...(isOutermost && plainFieldsOf(error, 2 * maxLength)),
  };
  return Object.keys(fields).length > 0 ? { fields } : undefined;
}

function isPlain(value: unknown): boolean {
  return typeof value === "string" ? value.length <= MAX_NAME_LENGTH : ["number", "boolean"].includes(typeof value);
}

/** The status of an object, and those of the objects in it. Clients often hide a `response`, or make it a getter. */
function statusesOf(source: object, nesting: number, budget: { length: number }): Record<string, unknown> | undefined {
  const found: Record<string, unknown> = {};
  const others = nesting === 0 ? [] : ["response", ...Object.getOwnPropertyNames(source).slice(0, MAX_SEARCHED_FIELDS)];
  for (const key of new Set([...STATUS_FIELDS, ...others])) {
    if (STANDARD_FIELDS.includes(key) || key === "__proto__" || key.length > budget.length) continue;
    const kept = unlessThrown(() => {
      const value: unknown = source[key as never];
      if (STATUS_FIELDS.includes(key) && isPlain(value)) return value;
      const isRecord = nesting > 0 && typeof value === "object" && value !== null && !(Symbol.iterator in value);
      return isRecord ? statusesOf(value, nesting - 1, budget) : undefined;
    });
    if (kept === undefined) continue;
    budget.length -= 4 + key.length + (typeof kept === "object" ? 0 : String(kept).length);
    found[key] = kept;
  }
  return Object.keys(found).length > 0 ? found : undefined;
}

function classNameOf(error: unknown, classes: readonly ErrorClass[]): Pick<StoredObject, "className"> | undefined {
  for (let one = Object.getPrototypeOf(error); one !== null; one = Object.getPrototypeOf(one)) {
    const found = classes.find(({ prototype }) => prototype === one);
    if (found !== undefined) return { className: found.name };
  }
  return undefined;
}

/** Objects and long strings often hold requests with their credentials, so they are left out. */
function plainFieldsOf(error: unknown, maxLength: number): Record<string, unknown> {
  const fields: Record<string, unknown> = {};
  let remaining = maxLength;
  // Some libraries put `status` on the prototype, so we read inherited fields too.
  for (const key in Object(error)) {
    const value = Object(error)[key];
    const length = isPlain(value) ? 4 + key.length + String(value).length : Infinity;
    if (length > remaining || STANDARD_FIELDS.includes(key)) continue;
    fields[key] = value;
    remaining -= length;
  }
  return fields;
}

export function revivedError(stored: StoredError, classes: readonly ErrorClass[]): unknown {
  if ("value" in stored) return stored.value;
  const { cause, base, isPermanent, retryMs, fields, className, ...standard } = stored;
  const error = Object.assign(blankOf(stored), fields, standard, cause && { cause: revivedError(cause, classes) });
  const type = classes.find(({ name }) => name === className);
  // A base class in the list, such as `Error`, must not replace one of viewstamp's own.
  if (type !== undefined && !Object.prototype.isPrototypeOf.call(type.prototype, error)) adopt(error, type);
  return isPermanent && !(error instanceof PermanentError) ? incurable(error) : error;
}

/** No constructor runs, so a getter or a method of the class may lack what it reads. It must not throw in a logger. */
function adopt(error: Error, { prototype }: ErrorClass): void {
  Object.setPrototypeOf(error, prototype);
  for (let one = prototype; one !== null; one = Object.getPrototypeOf(one))
    for (const key of Reflect.ownKeys(one))
      if (unlessThrown(() => [error[key as never]]) === undefined) hide(error, key);
  for (const key of LOGGING_METHODS) {
    const method: unknown = error[key as never];
    if (typeof method !== "function" || method === Error.prototype[key as never]) continue;
    const value = (...args: unknown[]): unknown => {
      try {
        return method.apply(error, args);
      } catch {
        hide(error, key);
        return key === "toString" || key === Symbol.toPrimitive ? Error.prototype.toString.call(error) : error;
      }
    };
    Object.defineProperty(error, key, { value, writable: true, configurable: true });
  }
}

/** Gives the error what a plain one has there. */
function hide(error: Error, key: PropertyKey): void {
  Object.defineProperty(error, key, { value: Error.prototype[key as never], writable: true, configurable: true });
}

/** @throws {ViewstampError} `InvalidOptions` */
export function checkErrorClasses(errors: unknown): void {
  const isClass = (one: ErrorClass): boolean =>
    typeof one === "function" && one.prototype !== undefined && one.name !== "" && one.name.length <= MAX_NAME_LENGTH;
  checkOption(Array.isArray(errors) && errors.every(isClass), "errors", "an array of named classes", errors);
  const names = Array.from(new Set(errors as ErrorClass[]), ({ name }) => name);
  const twice = names.find((name, index) => names.indexOf(name) < index);
  checkOption(
    twice === undefined,
    "errors",
    "classes with different names, because the journal stores the name",
    twice,
  );
}

function blankOf({ name, base = name as never, message, code, isPermanent, retryMs }: StoredObject): Error {
  if (base === "ViewstampError") return new ViewstampError(code as ErrorCode, message);
  if (base === "MachineError") return new MachineError(code as string);
  if (retryMs !== undefined) return new RetryAfter(retryMs);
  return new (isPermanent ? PermanentError : Error)(message);
}

function tryCapture(value: unknown, maxBytes: number): { readonly value: unknown } | undefined {
  try {
    // The wrapping leaves space for the levels of the causes around it.
    capture([[[[[value]]]]], "the error", maxBytes);
    return { value: capture(value, "the error", maxBytes).value };
  } catch {
    return undefined;
  }
}
