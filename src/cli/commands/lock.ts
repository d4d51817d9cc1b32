/**
 * `viewstamp lock NAME -- COMMAND`: runs a command while a lock is held.
 * @module
 */

import type { AcquiredLocks, ClusterLocks, GroupOptions } from "../../entry/locks.ts";
import { hasCode, ViewstampError } from "../../kernel/protocol/errors.ts";
import { describeLocks } from "../../services/locks/client/errors.ts";
import { skipDelayAtLimit, stolenNameOf } from "../../services/locks/client/held-locks.ts";
import type { Arguments } from "../arguments.ts";
import { runChild } from "../child/run.ts";
import type { Command } from "../command.ts";
import { clientOptions } from "../connection.ts";
import { exitCode, UsageError } from "../exit-codes.ts";
import {
  type CommandTimes,
  clientLimitOf,
  closing,
  connectAsHolder,
  holderOptions,
  lockDelayOf,
  lossText,
  signalDetails,
  stopOf,
  timesOf,
  timeUpText,
  waitOf,
} from "../lock-options.ts";
import { reportLongWait } from "../lock-wait.ts";
import type { Terminal } from "../output/terminal.ts";
import { onEndSignal, signalCode } from "../signals.ts";

/** How long the release may delay the command's exit code. */
const RELEASE_WAIT_MS = 2000;

export const lock: Command = {
  name: "lock",
  summary: "Run a command while holding one or more locks",
  positionals: ["NAME", "[NAME …]"],
  takesCommand: true,
  options: clientOptions({
    shared: { type: "boolean", help: "share the lock with other shared holders; such a lock has no lock delay" },
    "if-available": { type: "boolean", help: "do not wait; exit with 8 if the lock is held or others are waiting" },
    "timeout-ms": {
      type: "string",
      value: "MS",
      help: "wait at most MS for the lock, then exit with 3 (default: no limit once connected)",
    },
    ...holderOptions,
  }),
  details: [
    "The exit code is the command's own. If a lock is lost or --max-hold-ms expires, the command and the processes " +
      "that it started get SIGTERM, then SIGKILL, and the exit code is 4.",
    "The command receives the lock's name in VIEWSTAMP_LOCK and its fencing token in VIEWSTAMP_TOKEN. A resource that " +
      "rejects tokens lower than the highest it has seen is safe even from a command that was stopped too late.",
    "Several locks are granted in one step, so their order cannot cause a deadlock. The two variables then describe " +
      "the first lock, and VIEWSTAMP_TOKENS holds a JSON object with every token.",
    "After two seconds of waiting, the holder is reported on standard error. --if-available may have to ask a client " +
      "that has cached the lock; if that client is dead, this lasts until its session expires or --timeout-ms does.",
    "The command inherits standard input, output and error. If none of them is a terminal, it has no controlling " +
      "terminal either, so ssh or sudo cannot ask for a passphrase. It does not inherit VIEWSTAMP_SECRET or " +
      "VIEWSTAMP_SECRET_FILE.",
    ...signalDetails,
  ],
  run,
};

async function run(args: Arguments, terminal: Terminal): Promise<number> {
  const { positionals: names, command } = args;
  const times = timesOf(args);
  const options = optionsOf(args, times);
  const began = performance.now();
  const locks = await connectAsHolder(args, options.timeoutMs);
  return closing(locks, async () => {
    const { timeoutMs, ...others } = options;
    const left =
      timeoutMs === undefined ? {} : { timeoutMs: Math.max(1, Math.ceil(timeoutMs - (performance.now() - began))) };
    const held = await waitFor(locks, names, { ...others, ...left }, terminal).catch((error: Error) => {
      if (timeoutMs === undefined || !hasCode(error, "Timeout")) throw error;
      // The client's own message names only the time that was left after connecting.
      const text = `${describeLocks(names)} was not granted within ${timeoutMs} ms`;
      throw new ViewstampError("Timeout", text, { cause: error.cause });
    });
    if (typeof held === "number") return held;
    if (held !== null) return await runHolding(locks, held, command, times, terminal);
    terminal.message(`viewstamp: ${describeLocks(names)} is held, or others are waiting for it`);
    return exitCode.notAvailable;
  });
}

/** @throws {UsageError} */
function optionsOf(args: Arguments, times: CommandTimes): GroupOptions {
  const lockDelayMs = lockDelayOf(args, times);
  if (args.has("shared") && lockDelayMs > 0)
    throw new UsageError("--lock-delay-ms and --shared cannot be used together; remove one");
  return {
    mode: args.has("shared") ? "shared" : "exclusive",
    ifAvailable: args.has("if-available"),
    lockDelayMs,
    ...clientLimitOf(times),
    ...(args.has("timeout-ms") && { timeoutMs: waitOf(args, "timeout-ms") }),
  };
}

/**
 * Resolves to the locks, or to an exit code if a signal ends the wait. Closing the client removes its request from the
 * queue.
 */
async function waitFor(
  locks: ClusterLocks,
  names: readonly string[],
  options: GroupOptions,
  terminal: Terminal,
): Promise<AcquiredLocks | null | number> {
  let ended: NodeJS.Signals | undefined;
  const waitIsOver = reportLongWait(locks, names, terminal);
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

/** Resolves to the command's own exit code, unless the command had to be stopped. */
export async function runHolding(
  locks: ClusterLocks,
  held: AcquiredLocks,
  command: readonly string[],
  { maxHoldMs, ...graces }: CommandTimes,
  terminal: Terminal,
): Promise<number> {
  const { signal } = held;
  // The client's limit already includes the command's grace period.
  skipDelayAtLimit(held);
  const stop = stopOf(signal, maxHoldMs);
  const env = environmentOf(held);
  const outcome = await runChild(command, { env, signal: stop.signal, ...graces, print: terminal.message });
  stop.release();
  if (outcome.startError !== "") terminal.message(`viewstamp: cannot run ${command[0]}: ${outcome.startError}`);
  if (signal.aborted) {
    terminal.message(lossText(describeLocks(held.names), signal));
    return exitCode.lockLost;
  }
  // If the cluster does not answer in time, exit anyway. The lock is released when the session expires.
  const giveUp = (): void => void locks.close();
  const stopWatching = onEndSignal(giveUp);
  const late = setTimeout(giveUp, RELEASE_WAIT_MS);
  await held.release().finally(() => {
    clearTimeout(late);
    stopWatching();
  });
  const stolen = stolenNameOf(held);
  if (stolen !== undefined) terminal.message(`viewstamp: ${describeLocks([stolen])} was stolen while the command ran`);
  else if (stop.isTimeUp) terminal.message(timeUpText(describeLocks(held.names)));
  return stolen !== undefined || stop.isTimeUp ? exitCode.lockLost : outcome.code;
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
