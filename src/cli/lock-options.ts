/**
 * The options and helpers that `lock`, `elect` and `once` share.
 * @module
 */

import { hostname } from "node:os";
import { type ClusterLocks, connectLocks } from "../entry/locks.ts";
import { firstOf } from "../kernel/client/aborts.ts";
import { NodeRequester } from "../kernel/client/admin/node-requester.ts";
import { credentialOnce } from "../kernel/client/connection/credential.ts";
import { MAX_TIMEOUT_MS } from "../kernel/protocol/option-checks.ts";
import { CORE_DEFAULTS, CORE_OPTIONS } from "../kernel/protocol/options.ts";
import { systemEnvironment } from "../kernel/time/environment.ts";
import { whyLost } from "../services/locks/client/errors.ts";
import { MAX_LOCK_DELAY_MS, MAX_OWNER_LENGTH } from "../services/locks/machine/messages.ts";
import type { Arguments } from "./arguments.ts";
import { accessOf, type ClusterAccess } from "./connection.ts";
import { UsageError } from "./exit-codes.ts";
import type { OptionSpec, OptionSpecs } from "./option-spec.ts";
import { endSignals, onSignals } from "./signals.ts";

export const graceOption: OptionSpec = {
  type: "string",
  value: "MS",
  help: "wait this long between SIGTERM and SIGKILL (default 5000)",
};

export const holderOptions: OptionSpecs = {
  "max-hold-ms": { type: "string", value: "MS", help: "stop the command after MS, then release (default: no limit)" },
  "lock-delay-ms": {
    type: "string",
    value: "MS",
    help: "if the session expires, keep the lock unavailable for another MS (default: --grace-ms; 0 on Windows)",
  },
  owner: { type: "string", value: "TEXT", help: "the name that viewstamp locks shows (default: host name and pid)" },
  "ttl-ms": {
    type: "string",
    value: "MS",
    help: "lose the lock after MS without contact with the cluster (default 10000)",
  },
  "grace-ms": graceOption,
};

export const SIGNALS_PASSED: string =
  "Signals are passed on to the command. SIGTERM, SIGINT and SIGQUIT also reach the processes that it started; at a " +
  "terminal the last two come only from the keyboard. If the command ends after such a signal, its remaining " +
  "processes get SIGTERM and then SIGKILL. To outlive a terminal use setsid, because nohup has no effect.";

export const signalDetails: readonly string[] = [
  SIGNALS_PASSED,
  "On Windows, stopping the command terminates it and its child processes at once.",
  "If viewstamp itself is killed, a watchdog stops the command and its descendants before the lock passes on. After " +
    "SIGSTOP, and on Windows, they keep running, and only the fencing token protects your data.",
];

/** How long the holder's command may run, and how long it may take to exit after SIGTERM. */
export interface CommandTimes {
  readonly maxHoldMs: number | undefined;
  readonly graceMs: number;
  /** The grace period if `viewstamp` itself is killed. It ends before the lock can pass on. */
  readonly orphanGraceMs?: number | undefined;
}

const DEFAULT_TTL_MS = "10000";

export function timesOf(args: Arguments): CommandTimes {
  const graceMs = args.number("grace-ms", 5000, 0, MAX_TIMEOUT_MS);
  // The last keep-alive may be a third of the TTL old. `ttlOf` refuses a TTL that is no number.
  const heldMs = Number(args.text("ttl-ms", DEFAULT_TTL_MS)) / 2 + lockDelayOf(args, { graceMs });
  return {
    maxHoldMs: args.has("max-hold-ms") ? waitOf(args, "max-hold-ms") : undefined,
    graceMs,
    orphanGraceMs: Math.min(graceMs, heldMs),
  };
}

/** If the command survives SIGKILL for this long, the client releases the lock anyway. */
const KILL_WAIT_MS = 2000;

export function clientLimitOf({ maxHoldMs, graceMs }: CommandTimes): { readonly maxHoldMs?: number } {
  return maxHoldMs === undefined ? {} : { maxHoldMs: Math.min(MAX_TIMEOUT_MS, maxHoldMs + graceMs + KILL_WAIT_MS) };
}

/**
 * A command that has lost its lock may run on for its grace period, so by default the next holder waits that long.
 * Windows has no grace period, and a shared lock cannot have a delay.
 */
export function lockDelayOf(args: Arguments, { graceMs }: Pick<CommandTimes, "graceMs">): number {
  const defaultMs = process.platform === "win32" || args.has("shared") ? 0 : Math.min(graceMs, MAX_LOCK_DELAY_MS);
  return args.number("lock-delay-ms", defaultMs, 0, MAX_LOCK_DELAY_MS);
}

/**
 * Stops a command when its lock is lost or `--max-hold-ms` expires. In the second case the lock is held until the
 * command has exited.
 */
export interface Stop {
  readonly signal: AbortSignal;
  readonly isTimeUp: boolean;
  /** Call this when the command has exited. */
  release(): void;
}

export function stopOf(lost: AbortSignal, maxHoldMs: number | undefined): Stop {
  const { signal, abort, release } = firstOf([lost]);
  let isTimeUp = false;
  const end = (): void => {
    isTimeUp = !lost.aborted;
    abort();
  };
  const timer = maxHoldMs === undefined ? undefined : setTimeout(end, maxHoldMs);
  return {
    signal,
    get isTimeUp() {
      return isTimeUp;
    },
    release: () => {
      clearTimeout(timer);
      release();
    },
  };
}

/** Reads a duration of at least 1 ms. */
export function waitOf(args: Arguments, option: string): number {
  return args.number(option, undefined, 1, MAX_TIMEOUT_MS);
}

/** The message for a lock or a leadership that was lost while its command ran. */
export function lossText(what: string, { reason }: AbortSignal): string {
  const why = whyLost(reason);
  return `viewstamp: ${what} was lost${why === undefined ? "" : `: ${why}`}; the command was stopped`;
}

export function timeUpText(what: string): string {
  return `viewstamp: ${what} reached --max-hold-ms; the command was stopped`;
}

/** Connecting may take this long, even if `--timeout-ms` is shorter. */
const MIN_CONNECT_MS = 2000;

/** Connects with an owner label that people can recognise in `viewstamp locks`. */
export async function connectAsHolder(args: Arguments, waitMs?: number): Promise<ClusterLocks> {
  const owner = args.text("owner", `${hostname()} ${process.pid}`).slice(0, MAX_OWNER_LENGTH);
  const limit = waitMs === undefined ? {} : { timeoutMs: Math.max(waitMs, MIN_CONNECT_MS) };
  const access = accessOf(args);
  return await connectLocks({ ...access, owner, sessionTtlMs: await ttlOf(args, access), ...limit });
}

/**
 * Closes the client when the work is done. Until then no end signal kills the process, because its locks would stay
 * held until the session expires. A "reload" signal that finds no command running is ignored.
 */
export async function closing(locks: ClusterLocks, work: () => Promise<number>): Promise<number> {
  const stopWatching = onSignals([...endSignals, "SIGUSR1", "SIGUSR2"], () => {});
  try {
    return await work();
  } finally {
    await locks.close();
    stopWatching();
  }
}

/**
 * The cluster checks the TTL against its own range. The error states that range even for a value that the client
 * refuses to send.
 */
async function ttlOf(args: Arguments, access: ClusterAccess): Promise<number> {
  const text = args.text("ttl-ms", DEFAULT_TTL_MS);
  const ttlMs = Number(text);
  const [min, max] = CORE_OPTIONS.minSessionTtlMs.range;
  if (ttlMs >= min && ttlMs <= max) return ttlMs;
  const { minSessionTtlMs, maxSessionTtlMs } = CORE_DEFAULTS;
  const range = await ttlRangeOf(access).catch(() => `${minSessionTtlMs} to ${maxSessionTtlMs} by default`);
  throw new UsageError(
    `--ttl-ms must be a number from ${range}, not ${JSON.stringify(text)}; ` +
      "nodes can set another range with --min-session-ttl-ms and --max-session-ttl-ms",
  );
}

/** Asks for a session that is too short for any cluster, because the primary names its range when it refuses. */
async function ttlRangeOf({ cluster, transport, credential: source }: ClusterAccess): Promise<string> {
  const environment = systemEnvironment;
  const credential = await credentialOnce(source, environment, MIN_CONNECT_MS);
  const nodes = cluster.map((url) => new NodeRequester(url, { environment, transport, credential, relay: true }));
  const ask = async (node: NodeRequester): Promise<string> => {
    const answer = await node.exchange({ type: "open", ttlMs: 1 }, "declined", MIN_CONNECT_MS);
    return /\d+ to \d+/.exec(answer.text)?.[0] ?? Promise.reject(new Error(answer.text));
  };
  try {
    return await Promise.any(nodes.map(ask));
  } finally {
    for (const node of nodes) node.close();
  }
}
