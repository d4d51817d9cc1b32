/**
 * What the commands about locks have in common.
 * @module
 */
import { hostname } from "node:os";
import { MAX_TIMEOUT_MS, TTL_LIMITS } from "../client/options.ts";
import { type ClusterLocks, connectLocks } from "../entry/locks.ts";
import { whyLost } from "../locks/client/errors.ts";
import { MAX_LOCK_DELAY_MS, MAX_OWNER_LENGTH } from "../locks/machine/words.ts";
import { firstOf } from "../locks/recipes/pause.ts";
import type { Arguments, OptionSpec } from "./arguments.ts";
import { endSignals } from "./child.ts";
import { parseClusterList } from "./cluster-list.ts";

export const ttlOption: OptionSpec = {
  type: "string",
  value: "MS",
  help: "the lock is lost this long after contact is lost (default 10000)",
};

export const graceOption: OptionSpec = {
  type: "string",
  value: "MS",
  help: "from SIGTERM to SIGKILL (default 5000)",
};

export const ownerOption: OptionSpec = {
  type: "string",
  value: "TEXT",
  help: "who this is, for those who look (default: host and process)",
};

export const maxHoldOption: OptionSpec = {
  type: "string",
  value: "MS",
  help: "after so long the command is stopped, and others have their turn when it has ended, or cannot be killed (default: never)",
};

export const lockDelayOption: OptionSpec = {
  type: "string",
  value: "MS",
  help: "if contact is lost, nobody gets it for so long after that (default 0)",
};

export const signalDetails: readonly string[] = [
  "SIGTERM, SIGINT, SIGQUIT and SIGHUP are passed on to the command; at a terminal SIGINT and SIGQUIT reach it from the",
  "keyboard only. What it has started and left behind then gets SIGTERM, and SIGKILL after the grace. Where this program is to",
  "outlive its terminal start it with setsid: nohup is without effect.",
];

/** For how long the command of a holder may run, and may take to end. */
export interface CommandTimes {
  readonly maxHoldMs: number | undefined;
  readonly graceMs: number;
}

export function timesOf(args: Arguments): CommandTimes {
  return {
    maxHoldMs: args.has("max-hold-ms") ? waitOf(args, "max-hold-ms") : undefined,
    graceMs: args.number("grace-ms", 5000, 0, MAX_TIMEOUT_MS),
  };
}

/** What cannot be killed is not waited for: then the client gives the lock up, whatever the command does. */
const KILLED_MS = 2000;

export function clientLimitOf({ maxHoldMs, graceMs }: CommandTimes): { readonly maxHoldMs?: number } {
  return maxHoldMs === undefined ? {} : { maxHoldMs: Math.min(MAX_TIMEOUT_MS, maxHoldMs + graceMs + KILLED_MS) };
}

export function lockDelayOf(args: Arguments): number {
  return args.number("lock-delay-ms", 0, 0, MAX_LOCK_DELAY_MS);
}

/** What stops a command: what it runs under is lost, or its time is up, and then it ends while that is still held. */
export interface Stop {
  readonly signal: AbortSignal;
  readonly isTimeUp: boolean;
  /** It has ended. */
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

/** A time that is not nothing. */
export function waitOf(args: Arguments, option: string): number {
  return args.number(option, undefined, 1, MAX_TIMEOUT_MS);
}

/** What became of a lock or a leadership while its command ran. */
export function lossText(what: string, { reason }: AbortSignal): string {
  const why = whyLost(reason);
  return `viewstamp: ${what} was lost${why === undefined ? "" : `: ${why}`}; the command was stopped`;
}

export function timeUpText(what: string): string {
  return `viewstamp: ${what} was held for --max-hold-ms; the command was stopped`;
}

/** Whoever waits for a lock for less than this still has so long to reach the cluster. */
const LEAST_CONNECT_MS = 2000;

/** Holds and waits under a name that people recognise. */
export function connectAsHolder(args: Arguments, waitMs?: number): Promise<ClusterLocks> {
  const owner = args.text("owner", `${hostname()} ${process.pid}`).slice(0, MAX_OWNER_LENGTH);
  const limit = waitMs === undefined ? {} : { timeoutMs: Math.max(waitMs, LEAST_CONNECT_MS) };
  return connectLocks({ cluster: clusterOf(args), owner, sessionTtlMs: ttlOf(args), ...limit });
}

/**
 * Closes the client when the work is done. Until then no signal ends the program, whoever else heeds it: what it holds would
 * stay held until its session's end, and its command might not hear of it.
 */
export async function closing(locks: ClusterLocks, work: () => Promise<number>): Promise<number> {
  const stopWatching = onEndSignal(() => {});
  try {
    return await work();
  } finally {
    await locks.close();
    stopWatching();
  }
}

/** The client's own bounds, under the option's own name. */
function ttlOf(args: Arguments): number {
  return args.number("ttl-ms", 10_000, TTL_LIMITS.least, TTL_LIMITS.most);
}

export function clusterOf(args: Arguments): string[] {
  return parseClusterList(args.text("cluster")).map(({ url }) => url);
}

/** Calls back for each of the signals that ask a program to end, or that its terminal is gone; gives what undoes that. */
export function onEndSignal(callback: (signal: NodeJS.Signals) => void): () => void {
  const watched = endSignals.map((signal) => {
    const end = (): void => callback(signal);
    process.on(signal, end);
    return () => process.off(signal, end);
  });
  return () => {
    for (const stopWatching of watched) stopWatching();
  };
}
