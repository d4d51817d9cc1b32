/**
 * `viewstamp locks`: who holds and who waits, once or whenever it changes.
 * @module
 */
import { MAX_TIMEOUT_MS } from "../../client/options.ts";
import {
  type ClusterLocks,
  connectLocks,
  type LockQueryOptions,
  type LockSnapshot,
  ViewstampError,
} from "../../entry/locks.ts";
import type { Arguments } from "../arguments.ts";
import type { Command } from "../command.ts";
import { accessOf, clientOptions, timeoutOf, timeoutOption } from "../connection.ts";
import { exitCode, exitCodeOf, UsageError } from "../exit-codes.ts";
import { beginningWith, fingerprint, locksJson, locksTable } from "../output/locks-report.ts";
import type { Terminal } from "../output/terminal.ts";
import { onEndSignal } from "../signals.ts";

export const locks: Command = {
  name: "locks",
  summary: "List the holders and waiters of locks",
  positionals: ["[PREFIX]"],
  options: clientOptions({
    "timeout-ms": timeoutOption,
    json: { type: "boolean", help: "print one JSON object, with tokens as strings; with --watch, one per change" },
    watch: { type: "boolean", help: "print the list again whenever it changes, until interrupted" },
    "interval-ms": { type: "string", value: "MS", help: "with --watch, poll every MS (default 1000)" },
  }),
  details: [
    "Without --watch, clients that cache locks are asked which ones they use, and release the others. --watch does " +
      "not disturb them: it shows such locks as cached, whether or not they are in use.",
  ],
  run,
};

async function run(args: Arguments, terminal: Terminal): Promise<number> {
  const timeoutMs = timeoutOf(args);
  const intervalMs = args.number("interval-ms", 1000, 10, MAX_TIMEOUT_MS);
  if (args.has("interval-ms") && !args.has("watch")) throw new UsageError("--interval-ms requires --watch");
  await using client = await connectLocks({ ...accessOf(args), timeoutMs });
  if (args.has("watch")) await watch(client, args, { timeoutMs, intervalMs }, terminal);
  else show(await look(client, args, { timeoutMs }), args, terminal);
  return exitCode.ok;
}

async function look(client: ClusterLocks, args: Arguments, options: LockQueryOptions): Promise<LockSnapshot> {
  return beginningWith(args.positionals[0] ?? "", await client.query(options));
}

function show(snapshot: LockSnapshot, args: Arguments, terminal: Terminal): void {
  const lines = args.has("json") ? [locksJson(snapshot)] : locksTable(snapshot);
  for (const line of lines) terminal.data(line);
}

interface Pace {
  readonly timeoutMs: number;
  readonly intervalMs: number;
}

/**
 * Ends by a signal. A cluster that does not answer is asked again. What is drawn anew shows each look, for ages go on; to what
 * is appended only changes are added. Clients are not asked what they use: they would give back what they keep, each time.
 */
async function watch(
  client: ClusterLocks,
  args: Arguments,
  { timeoutMs, intervalMs }: Pace,
  terminal: Terminal,
): Promise<void> {
  const interrupted = new AbortController();
  const stopWatching = onEndSignal(() => interrupted.abort());
  const redraws = process.stdout.isTTY === true && !args.has("json");
  try {
    for (let last = ""; !interrupted.signal.aborted; await sleep(intervalMs, interrupted.signal)) {
      try {
        const snapshot = await look(client, args, { signal: interrupted.signal, timeoutMs, showsKept: true });
        if (!redraws && fingerprint(snapshot) === last) continue;
        last = fingerprint(snapshot);
        if (redraws) terminal.clearScreen();
        show(snapshot, args, terminal);
      } catch (error) {
        if (interrupted.signal.aborted) return;
        if (!(error instanceof ViewstampError) || exitCodeOf(error) === exitCode.denied) throw error;
        terminal.message(`viewstamp: ${error.message}; retrying`);
      }
    }
  } finally {
    stopWatching();
  }
}

function sleep(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    signal.addEventListener("abort", end);
    if (signal.aborted) end();
  });
}
