/**
 * Defines the errors that users see. Each has a stable `code` for programs, and a message for people.
 * @module
 */
import { brand } from "../util/brand.ts";
import { printable } from "../util/printable.ts";

/** What went wrong. Codes are the same in every release and on every runtime. */
export type ErrorCode =
  /** An option is unknown, missing or invalid. */
  | "InvalidOptions"
  /** Another process listens at the address. */
  | "AddressInUse"
  /** Another running replica uses the data directory. */
  | "DataInUse"
  /** Reading or writing the data failed; the replica has stopped. */
  | "StorageFailed"
  /** The other side belongs to a different cluster. */
  | "WrongCluster"
  /** The two sides have no protocol version in common. */
  | "WrongProtocol"
  /** The other side or the stored data uses different state machines, or versions that this process cannot run. */
  | "WrongMachine"
  /** An option that must be the same on all nodes differs. */
  | "OptionsDisagree"
  /** A message could not be decoded. */
  | "BadMessage"
  /** A command, query or reply does not match its schema. */
  | "InvalidInput"
  /** The machine has no such command or query. */
  | "UnknownCommand"
  /**
   * The machine needs the date, and the cluster has not agreed on one yet. Nothing was changed, so the call may be
   * repeated.
   */
  | "CalendarNotReady"
  /** The machine threw something other than a `MachineError`. This is a bug in the machine. */
  | "MachineFailed"
  /**
   * Replicas differ at the same log index: a machine is not deterministic, or they run different code. The replica has
   * stopped.
   */
  | "Diverged"
  /** The cluster cannot serve requests at the moment. Clients see it as the `cause` of a `Timeout`. */
  | "Busy"
  /** No majority is reachable; `data.missing` lists the addresses. Clients see it as the `cause` of a `Timeout`. */
  | "NoQuorum"
  /** A time limit passed. `outcomeUnknown` is true if the operation may still take effect. */
  | "Timeout"
  /**
   * The session has ended, and its locks are lost. A command that was never sent continues in the next session, except
   * in these cases:
   *
   * - The command needs its session, as an ephemeral key does.
   * - An earlier command has an unknown outcome.
   * - The client has held a lock, a leadership or a job's attempt since the call began. A command of your own machine
   *   counts as such a hold if the machine has `sessionEnded` or `notices`, extends a built-in machine, or is known to
   *   the client only by name.
   */
  | "SessionExpired"
  /** The lock is lost. */
  | "LockLost"
  /** The job's last attempt has failed. `data.error` says why. */
  | "JobFailed"
  /** The job was cancelled. */
  | "JobCancelled"
  /** The queue has no job with this id. It was never added, or is no longer retained. */
  | "JobNotFound"
  /** The cluster has dropped the data and result of the finished job, to free memory for live work. */
  | "JobDataDropped"
  /** The job has failed, because jobs that have begun have used up the quota and its reserve. */
  | "JobOutOfRoom"
  /** The caller that ran a `singleFlight` threw or died, and `retry` is false. */
  | "FlightFailed"
  /** The resource has seen a greater fencing token, so the writer no longer holds the lock. */
  | "Fenced"
  /** A check of `job.commit` has failed, so nothing was written and the job is not done. */
  | "Conflict"
  /** A mirror cannot prove that its copy is fresher than `maxStaleMs`. */
  | "Stale"
  /** A limit on outstanding work has been reached. */
  | "Overloaded"
  /** The state has reached its quota, and the command could make it larger. */
  | "QuotaExceeded"
  /** The credential is missing, invalid, expired, or for another subject than the client's first. */
  | "Unauthorized"
  /** The credential lacks a right; the message names it. */
  | "Forbidden"
  /** The `allow` of the command or query does not admit the caller. Nothing was changed. */
  | "NotAllowed"
  /** The client or replica has been closed. */
  | "Closed"
  /** A membership change was refused. */
  | "ChangeRefused"
  /** An invariant is broken. This is a bug in viewstamp. The replica has stopped. */
  | "Internal";

/** Messages with these codes quote an error from the user's code, so their line breaks are not escaped. */
const QUOTING_CODES: readonly ErrorCode[] = ["JobFailed", "JobCancelled", "MachineFailed"];

let isInMachine = false;

/**
 * Runs machine code. Meanwhile, control characters in error messages are not escaped: a handler may catch an error and
 * store its message, and nodes of all releases must compute the same bytes.
 */
export function inMachine<Result>(step: () => Result): Result {
  isInMachine = true;
  try {
    return step();
  } finally {
    isInMachine = false;
  }
}

/** Optional properties of a `ViewstampError`. */
export interface ErrorDetails {
  /** The underlying error; becomes `error.cause`. */
  readonly cause?: unknown;
  /** Whether the operation may have taken effect, or still may. Default: `false`. */
  readonly outcomeUnknown?: boolean;
  /** Details for programs, as plain data. Default: `{}`. */
  readonly data?: Readonly<Record<string, unknown>>;
}

/**
 * The class of all errors that viewstamp throws, except `MachineError` and the standard errors of the Web Locks API.
 * `instanceof` also recognises errors from another copy of the package, such as the `require` build.
 *
 * @example
 * ```ts
 * try {
 *   await app.kv.put({ key: "greeting", value: "hello" });
 * } catch (error) {
 *   if (error instanceof ViewstampError && error.code === "Timeout") console.log(error.outcomeUnknown);
 * }
 * ```
 */
export class ViewstampError extends Error {
  static {
    brand(ViewstampError, "ViewstampError");
  }

  /** `"ViewstampError"`, also in minified code. */
  override readonly name: string = "ViewstampError";
  /** What went wrong, for programs. */
  readonly code: ErrorCode;
  /** Whether the operation may have taken effect, or still may. */
  readonly outcomeUnknown: boolean;
  /**
   * Details for programs, as plain data: for example `missing` for `NoQuorum`, or `nodeStopped` if the handle's only
   * node has stopped by itself. The message shows control characters as escapes, while `data` has the exact values.
   */
  readonly data: Readonly<Record<string, unknown>>;
  /** Where the installed manual says what to do, such as `viewstamp/docs/reference/errors.md#timeout`. */
  readonly help?: string;

  /** Creates an error. `message` should say what happened, why, and what to do. Control characters get escaped. */
  constructor(code: ErrorCode, message: string, details: ErrorDetails = {}) {
    const text = isInMachine ? message : printable(String(message ?? ""), QUOTING_CODES.includes(code) ? "\n\t" : "");
    super(text, details.cause === undefined ? undefined : { cause: details.cause });
    this.code = code;
    this.outcomeUnknown = details.outcomeUnknown ?? false;
    this.data = details.data ?? {};
    this.help = `viewstamp/docs/reference/errors.md#${code}`.toLowerCase();
  }

  /** The form for `JSON.stringify`. A bigint in `data`, such as a fencing token, becomes a string. */
  toJSON(): Readonly<Record<string, unknown>> {
    const { name, code, message, outcomeUnknown } = this;
    const facts = Object.entries(this.data).map(([fact, value]) => [
      fact,
      typeof value === "bigint" ? String(value) : value,
    ]);
    return { name, code, message, outcomeUnknown, data: Object.fromEntries(facts) };
  }
}

/**
 * Throw this from a command or query to refuse the call. It becomes the reply on every replica, and the client throws
 * it again.
 *
 * @example
 * ```ts
 * if (by < 0 && next < 0) throw new MachineError("OUT_OF_STOCK", { sku, have });
 * ```
 */
export class MachineError extends Error {
  static {
    brand(MachineError, "MachineError");
  }

  /** `"MachineError"`, also in minified code. */
  override readonly name: string = "MachineError";
  /** The reason for the refusal, as chosen by the machine. It is also the message. */
  readonly code: string;
  /** Details for programs: any value that a reply may contain. */
  readonly data: unknown;

  /** Creates a refusal with a code and optional details. */
  constructor(code: string, data?: unknown) {
    super(code);
    this.code = code;
    this.data = data;
  }
}

/** Whether `error` is a `ViewstampError` with one of the codes. */
export function hasCode<Code extends ErrorCode>(
  error: unknown,
  ...codes: readonly Code[]
): error is ViewstampError & { readonly code: Code } {
  return error instanceof ViewstampError && codes.includes(error.code as Code);
}

/** Checks an invariant. A failure stops the replica, so that it no longer votes or replies. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new ViewstampError("Internal", `broken invariant: ${message}`);
}
