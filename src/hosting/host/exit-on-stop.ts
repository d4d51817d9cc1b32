/**
 * `exitOnStop`: on a signal, or when a node fails, closes the handles that have the option and ends the process.
 * @module
 */
import process from "node:process";
import { DEFAULT_GRACE_MS } from "../../kernel/client/last-writes.ts";
import { hasCode } from "../../kernel/protocol/errors.ts";
import { systemClock, wait } from "../../kernel/time/clock.ts";
import type { AppShutdown } from "../../services/app/shutdown.ts";
import { isClosed } from "../../services/locks/client/errors.ts";
import type { OpenOptions } from "../setup/open-options.ts";
import type { Handle } from "./handles.ts";
import { processWide } from "./process-wide.ts";

/** A server with an open stream may never close, and the jobs need the rest of the grace period. */
const STOP_SERVING_MS = DEFAULT_GRACE_MS / 2;
/** Windows has no SIGTERM to send. It reports Ctrl-Break as SIGBREAK, and the closing of the console as SIGHUP. */
const SIGNALS: readonly NodeJS.Signals[] =
  process.platform === "win32" ? ["SIGTERM", "SIGINT", "SIGBREAK", "SIGHUP"] : ["SIGTERM", "SIGINT"];
let hasLoggedError = false;

/** A handle may come from another copy of this package, so its shutdown is reached only through its methods. */
type Handles = Map<Handle, { readonly stopServing: OpenOptions["exitOnStop"]; readonly shutdown: AppShutdown }>;

function listenFirst(name: NodeJS.Signals, listener: () => void): void {
  // Deno calls a signal's listeners in the order in which they were added, even after `prependListener`.
  const earlier = process.versions["deno"] === undefined ? [] : (process.rawListeners(name) as (() => void)[]);
  process.prependListener(name, listener);
  for (const other of earlier) process.off(name, other).on(name, other);
}

export function exitOnStop(opening: Promise<Handle>, options: OpenOptions, shutdown: AppShutdown): void {
  const { handles, listeners, stop } = processWide("exitOnStop", () => {
    const handles: Handles = new Map();
    let isExiting = false;
    // A second signal changes nothing, because a terminal and a launcher may each pass the same one on.
    const stop = (): void => {
      if (!isExiting) void closeAndExit(handles);
      isExiting = true;
    };
    // For each signal, the calls of `open` that need `stop` as its listener.
    return { handles, listeners: new Map(SIGNALS.map((name) => [name, new Set<unknown>()])), stop };
  });
  const listen = (isWanted: (name: NodeJS.Signals) => boolean): void => {
    for (const [name, openings] of listeners) {
      if (!isWanted(name)) continue;
      // The program's own listeners may close the handle, and must find the stop begun.
      if (openings.size === 0) listenFirst(name, stop);
      openings.add(opening);
    }
  };
  const stopListening = (): void => {
    for (const [name, openings] of listeners)
      if (openings.delete(opening) && openings.size === 0) process.off(name, stop);
  };
  // During `open`, a signal that kills the process is left to do so: a listener cannot run while the thread is busy.
  listen((name) => process.pid === 1 || process.listenerCount(name) > 0);
  void opening.then((app) => {
    listen(() => true);
    handles.set(app, { stopServing: options.exitOnStop, shutdown });
    void Promise.allSettled([shutdown.done]).then(() => {
      handles.delete(app);
      stopListening();
    });
    // A shared directory starts its node again.
    if (options.shared === true) return;
    void app.node?.stopped.then((error) => {
      if (error === undefined || !handles.has(app)) return;
      process.exitCode = 1;
      stop();
    });
  }, stopListening);
}

/** No handle closes before all functions have ended, because one server may use several handles. */
async function closeAndExit(handles: Handles): Promise<void> {
  const end = systemClock.now() + DEFAULT_GRACE_MS;
  process.on("uncaughtException", keepClosing);
  // Node and Deno pass on to that listener only the rejections that would end the process. Bun passes on none.
  if (process.versions["bun"] !== undefined) process.on("unhandledRejection", keepClosing);
  for (const { shutdown } of handles.values()) shutdown.stopServing(DEFAULT_GRACE_MS);
  const calls = [...new Set([...handles.values()].map(({ stopServing }) => stopServing))].map(async (stopServing) => {
    try {
      if (typeof stopServing === "function") await stopServing();
    } catch (error) {
      console.error("viewstamp: the function of exitOnStop has failed, and closing goes on.", error);
    }
  });
  const late = wait(STOP_SERVING_MS).then(() => "late");
  if ((await Promise.race([Promise.all(calls), late])) === "late")
    console.error(`viewstamp: the function of exitOnStop still runs after ${STOP_SERVING_MS} ms, and closing goes on`);
  // A handle may open while others close.
  while (handles.size > 0) {
    const graceMs = Math.max(0, end - systemClock.now());
    for (const { shutdown } of handles.values()) shutdown.stopServing(graceMs);
    const closing = [...handles.keys()];
    await Promise.allSettled(closing.map((app) => app.close({ graceMs })));
    for (const app of closing) handles.delete(app);
  }
  process.exit();
}

/**
 * Closing rejects the calls and lock requests of a start or a timer, which catch nothing. A crash would cut the closing
 * short.
 */
function keepClosing(error: unknown): void {
  // Node's functions wrap the reason of an aborted signal.
  const { name, cause } = Object(error);
  // Only the first error is logged: if Ctrl-C has broken the log's pipe, each line causes another error.
  if (isOfClosing(name === "AbortError" ? cause : error) || hasLoggedError) return;
  hasLoggedError = true;
  process.exitCode = 1;
  console.error("viewstamp: an error was not caught, and closing goes on.", error);
}

function isOfClosing(error: unknown): boolean {
  return hasCode(error, "Closed") || (hasCode(error, "LockLost") && isClosed(error));
}
