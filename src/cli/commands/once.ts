/**
 * `viewstamp once KEY --for-ms MS -- COMMAND`: runs a command only while this call's own claim of the key lasts.
 * Two claims of a key never overlap, and nothing ends one early.
 * @module
 */
import { type ClusterLocks, connectLocks } from "../../entry/locks.ts";
import { quoted } from "../../services/locks/client/errors.ts";
import { MAX_ONCE_TTL_MS } from "../../services/locks/machine/messages.ts";
import type { Arguments } from "../arguments.ts";
import { runChild } from "../child/run.ts";
import type { Command } from "../command.ts";
import { accessOf, clientOptions, timeoutOf, timeoutOption } from "../connection.ts";
import { exitCode, UsageError } from "../exit-codes.ts";
import { closing, graceOption, SIGNALS_PASSED, timesOf } from "../lock-options.ts";
import type { Terminal } from "../output/terminal.ts";
import { onEndSignal, signalCode } from "../signals.ts";

export const once: Command = {
  name: "once",
  summary: "Run a command unless another call has recently claimed its key",
  positionals: ["KEY"],
  takesCommand: true,
  options: clientOptions({
    "for-ms": { type: "string", value: "MS", required: true, help: "keep the key claimed for MS, at most 366 days" },
    quiet: { type: "boolean", help: "print nothing if the key is already claimed; the exit code is still 8" },
    "timeout-ms": timeoutOption,
    "grace-ms": graceOption,
  }),
  details: [
    "The first call claims the key, runs the command and exits with its code. For the next MS, other calls with the " +
      "key exit with 8. For cron on several hosts, choose less than the period, and more than their clocks differ.",
    "A command that fails keeps the claim, so no other host repeats it. --for-ms never stops the command: one that " +
      "outlasts it may overlap the next. To prevent that, let the command be viewstamp lock --if-available, and give " +
      "the connection's settings as variables, so that both get them.",
    SIGNALS_PASSED,
  ],
  run,
};

async function run(args: Arguments, terminal: Terminal): Promise<number> {
  const [key] = args.positionals as [string];
  // An unset shell variable would make unrelated commands share one key.
  if (key === "") throw new UsageError("KEY is empty");
  const ttlMs = args.number("for-ms", undefined, 1, MAX_ONCE_TTL_MS);
  const { graceMs } = timesOf(args);
  const locks = await connectLocks({ ...accessOf(args), timeoutMs: timeoutOf(args) });
  return closing(locks, async () => {
    const claimed = await claim(locks, key, ttlMs).catch((error: unknown) => {
      if (Object(error).outcomeUnknown === true)
        terminal.message(
          "viewstamp: the command was not run, but the key may be claimed, so other hosts may skip it too",
        );
      throw error;
    });
    if (claimed === false) {
      if (!args.has("quiet")) terminal.message(`viewstamp: ${quoted(key)} is already claimed; the command was not run`);
      return exitCode.notAvailable;
    }
    if (claimed !== true) {
      terminal.message(`viewstamp: interrupted by ${claimed}; the command was not run, but the key may be claimed`);
      return signalCode(claimed);
    }
    // A claim belongs to no session, so the command does not depend on the cluster.
    void locks.close();
    const { code, startError } = await runChild(args.command, { env: {}, graceMs, print: terminal.message });
    if (startError !== "") terminal.message(`viewstamp: cannot run ${args.command[0]}: ${startError}`);
    return code;
  });
}

/** Resolves to whether this call has the key, or to the signal that ended the attempt. */
async function claim(locks: ClusterLocks, key: string, ttlMs: number): Promise<boolean | NodeJS.Signals> {
  const interruption = new AbortController();
  const { signal } = interruption;
  const stopWatching = onEndSignal((name) => interruption.abort(name));
  try {
    const { ran } = await locks.runOnce(key, { ttlMs, signal }, () => {});
    return signal.aborted ? signal.reason : ran;
  } catch (error) {
    if (signal.aborted) return signal.reason;
    throw error;
  } finally {
    stopWatching();
  }
}
