/**
 * `exitOnStop`: on a signal, or when a node fails, closes the handles that have the option and ends the process.
 * @module
 */
import process from "node:process";
import { DEFAULT_GRACE_MS } from "../app/app.ts";
import { hasCode } from "../protocol/errors.ts";
import { systemClock, wait } from "../setup/clock.ts";
import type { OpenOptions } from "../setup/open-options.ts";
import type { Handle } from "./handles.ts";
import { processWide } from "./process-wide.ts";

/** A server with an open stream may never close, and the jobs need the rest of the grace. */
const STOP_SERVING_MS = DEFAULT_GRACE_MS / 2;
let hasLoggedError = false;

type Handles = Map<Handle, OpenOptions["exitOnStop"]>;

/** `closed` resolves when the handle has closed. */
export function exitOnStop(app: Handle, options: OpenOptions, closed: Promise<void>): void {
  const { handles, stop } = processWide("exitOnStop", () => {
    const handles: Handles = new Map();
    let isExiting = false;
    // A second signal changes nothing, because a terminal and a launcher may each pass the same one on.
    const stop = (): void => {
      if (!isExiting) void closeAndExit(handles);
      isExiting = true;
    };
    return { handles, stop };
  });
  if (handles.size === 0) process.on("SIGTERM", stop).on("SIGINT", stop);
  handles.set(app, options.exitOnStop);
  void closed.then(() => {
    handles.delete(app);
    if (handles.size === 0) process.off("SIGTERM", stop).off("SIGINT", stop);
  });
  // A shared directory starts its node again.
  if (options.shared === true) return;
  void app.node?.stopped.then((error) => {
    if (error === undefined || !handles.has(app)) return;
    process.exitCode = 1;
    stop();
  });
}

/** No handle closes before all functions have ended, because one server may use several handles. */
async function closeAndExit(handles: Handles): Promise<void> {
  const end = systemClock.now() + DEFAULT_GRACE_MS;
  process.on("uncaughtException", keepClosing);
  // Node and Deno pass on to that listener only the rejections that would end the process. Bun passes on none.
  if (process.versions["bun"] !== undefined) process.on("unhandledRejection", keepClosing);
  const calls = [...new Set(handles.values())].map(async (stopServing) => {
    try {
      if (typeof stopServing === "function") await stopServing();
    } catch (error) {
      console.error("viewstamp: the function of exitOnStop has failed, and closing goes on.", error);
    }
  });
  const late = wait(STOP_SERVING_MS).then(() => "late");
  if ((await Promise.race([Promise.all(calls), late])) === "late")
    console.error(`viewstamp: the function of exitOnStop still runs after ${STOP_SERVING_MS} ms, and closing goes on`);
  const graceMs = Math.max(0, end - systemClock.now());
  await Promise.allSettled([...handles.keys()].map((app) => app.close({ graceMs })));
  process.exit();
}

/** Closing rejects the calls of a start or a timer, which catch nothing. A crash would cut the closing short. */
function keepClosing(error: unknown): void {
  // Only the first error is logged: if Ctrl-C has broken the log's pipe, each line causes another error.
  if (hasCode(error, "Closed") || hasLoggedError) return;
  hasLoggedError = true;
  process.exitCode = 1;
  console.error("viewstamp: an error was not caught, and closing goes on.", error);
}
