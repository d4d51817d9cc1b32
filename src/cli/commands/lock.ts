/**
 * `viewstamp lock NAME -- COMMAND`: runs a command while a lock is held.
 * @module
 */

import type { AcquiredLocks, ClusterLocks, GroupOptions } from "../../entry/locks.ts";
import { titled } from "../../locks/client/errors.ts";
import { robbedOf } from "../../locks/client/held.ts";
import type { Arguments } from "../arguments.ts";
import { runChild, signalCode } from "../child.ts";
import { type Command, clusterOption } from "../command.ts";
import { exitCode, UsageError } from "../exit-codes.ts";
import {
  type CommandTimes,
  clientLimitOf,
  closing,
  connectAsHolder,
  graceOption,
  lockDelayOf,
  lockDelayOption,
  lossText,
  maxHoldOption,
  onEndSignal,
  ownerOption,
  signalDetails,
  stopOf,
  timesOf,
  timeUpText,
  ttlOption,
  waitOf,
} from "../lock-options.ts";
import { tellOfWait } from "../lock-wait.ts";
import type { Terminal } from "../output/terminal.ts";

/** Whoever started this program wants to know how the command ended. */
const RETURN_MS = 2000;

export const lock: Command = {
  name: "lock",
  summary: "Run a command while a lock is held, or several",
  positionals: ["NAME", "[NAME …]"],
  takesCommand: true,
  options: {
    cluster: clusterOption,
    shared: { type: "boolean", help: "together with other shared holders; not with --lock-delay-ms" },
    "if-available": { type: "boolean", help: "do not wait: exit code 8 if it is held or others wait for it" },
    "timeout-ms": {
      type: "string",
      value: "MS",
      help: "wait so long for the lock (default: for ever, once the cluster was reached)",
    },
    "max-hold-ms": maxHoldOption,
    "lock-delay-ms": lockDelayOption,
    owner: ownerOption,
    "ttl-ms": ttlOption,
    "grace-ms": graceOption,
  },
  details: [
    "A wait of more than two seconds is told on standard error, with who holds the lock.",
    "--if-available asks a client that may keep the lock unused; if that is dead, until its session ends. --timeout-ms",
    "bounds that, too (exit code 3).",
    "Several locks are granted in one step: no deadlock, in whatever order programs name them.",
    "The command finds the fencing token in VIEWSTAMP_TOKEN and the name in VIEWSTAMP_LOCK, of several those of the",
    "first; VIEWSTAMP_TOKENS has all, as a JSON object with a string for each name. A resource that refuses smaller",
    "tokens than it has seen is safe also from a command that was stopped too late.",
    "If a lock is lost, or the time of --max-hold-ms is up, the command and all that it has started get SIGTERM, then SIGKILL,",
    "and the exit code is 4.",
    "Else the exit code is the command's own.",
    ...signalDetails,
    "If this program itself is killed with SIGKILL or stopped the command goes on, and only the token protects from it.",
  ],
  run,
};

async function run(args: Arguments, terminal: Terminal): Promise<number> {
  const { positionals: names, command } = args;
  const options = optionsOf(args);
  const times = timesOf(args);
  const began = performance.now();
  const locks = await connectAsHolder(args, options.timeoutMs);
  return closing(locks, async () => {
    const { timeoutMs, ...others } = options;
    const left =
      timeoutMs === undefined ? {} : { timeoutMs: Math.max(1, Math.ceil(timeoutMs - (performance.now() - began))) };
    const held = await waitFor(locks, names, { ...others, ...left }, terminal);
    if (typeof held === "number") return held;
    if (held !== null) return await runHolding(locks, held, command, times, terminal);
    terminal.message(`viewstamp: ${titled(names)} is held, or others wait for it`);
    return exitCode.notAvailable;
  });
}

/** @throws {UsageError} before anything is asked for */
function optionsOf(args: Arguments): GroupOptions {
  const lockDelayMs = lockDelayOf(args);
  if (args.has("shared") && lockDelayMs > 0) throw new UsageError("--lock-delay-ms and --shared exclude each other");
  return {
    mode: args.has("shared") ? "shared" : "exclusive",
    ifAvailable: args.has("if-available"),
    lockDelayMs,
    ...clientLimitOf(timesOf(args)),
    ...(args.has("timeout-ms") && { timeoutMs: waitOf(args, "timeout-ms") }),
  };
}

/** The locks, or the exit code of a wait that a signal ended: whoever is behind in the line must not wait for us. */
async function waitFor(
  locks: ClusterLocks,
  names: readonly string[],
  options: GroupOptions,
  terminal: Terminal,
): Promise<AcquiredLocks | null | number> {
  let ended: NodeJS.Signals | undefined;
  const waitIsOver = tellOfWait(locks, names, terminal);
  const stopWatching = onEndSignal((signal) => {
    ended = signal;
    void locks.close();
  });
  try {
    const held = await locks.acquireAll(names, options);
    return ended === undefined ? held : signalCode(ended);
  } catch (error) {
    if (ended === undefined) throw error;
    return signalCode(ended);
  } finally {
    waitIsOver();
    stopWatching();
  }
}

/** Gives the exit code: the command's own, unless it was stopped. */
export async function runHolding(
  locks: ClusterLocks,
  held: AcquiredLocks,
  command: readonly string[],
  { maxHoldMs, graceMs }: CommandTimes,
  terminal: Terminal,
): Promise<number> {
  const { signal } = held;
  const stop = stopOf(signal, maxHoldMs);
  const env = environmentOf(held);
  const outcome = await runChild(command, { env, signal: stop.signal, graceMs, tell: terminal.message });
  stop.release();
  if (outcome.trouble !== "") terminal.message(`viewstamp: cannot run ${command[0]}: ${outcome.trouble}`);
  if (signal.aborted) {
    terminal.message(lossText(titled(held.names), signal));
    return exitCode.lockLost;
  }
  // A cluster that does not answer is not waited for after that: the lock is free with the end of the session.
  const giveUp = (): void => void locks.close();
  const stopWatching = onEndSignal(giveUp);
  const late = setTimeout(giveUp, RETURN_MS);
  await held.release().finally(() => {
    clearTimeout(late);
    stopWatching();
  });
  const robbed = robbedOf(held);
  if (robbed !== undefined) terminal.message(`viewstamp: ${titled([robbed])} was stolen while the command ran`);
  else if (stop.isTimeUp) terminal.message(timeUpText(titled(held.names)));
  return robbed !== undefined || stop.isTimeUp ? exitCode.lockLost : outcome.code;
}

function environmentOf({ locks }: AcquiredLocks): Readonly<Record<string, string>> {
  const tokens = locks.map(({ name, token }) => [name, String(token)] as const);
  const [[name, token] = ["", ""]] = tokens;
  return {
    VIEWSTAMP_LOCK: name,
    VIEWSTAMP_TOKEN: token,
    VIEWSTAMP_TOKENS: JSON.stringify(Object.fromEntries(tokens)),
  };
}
