/**
 * `--data DIR` in place of `--cluster`: a client command reaches the application that runs on that directory.
 * @module
 */

import { resolve } from "node:path";
import { mayHoldData, reachNode } from "../hosting/host/reach.ts";
import { hasCode, type ViewstampError } from "../kernel/protocol/errors.ts";
import { holderOf } from "../kernel/storage/file/lock.ts";
import { wait } from "../kernel/time/clock.ts";
import { type Arguments, variableNote } from "./arguments.ts";
import { existingDirectory } from "./commands/log.ts";
import { timeoutOf, transportOf, WAIT_TIMEOUT_MS } from "./connection.ts";
import { messageOf, UsageError } from "./exit-codes.ts";
import type { Terminal } from "./output/terminal.ts";

const POLL_MS = 250;

/** A flag wins over a variable. A node's environment has both variables, and there the cluster wins. */
function choosesDirectory(args: Arguments): boolean {
  if (args.hasFlag("data") && args.hasFlag("cluster"))
    throw new UsageError("--data and --cluster cannot be used together; remove one");
  return args.hasFlag("data") || (args.has("data") && !args.has("cluster"));
}

/** The directory that the arguments choose, if it has data and no owner. */
export async function stoppedDirectory(args: Arguments): Promise<string | undefined> {
  if (!choosesDirectory(args)) return undefined;
  const directory = await existingDirectory(args.text("data"), variableNote(args, "data"));
  const holder = await holderOf(directory);
  return holder === undefined && mayHoldData(directory) ? directory : undefined;
}

/**
 * Adds the way to the directory's node, if the arguments choose one.
 * @throws {UsageError | ViewstampError}
 */
export async function withDirectory(args: Arguments, terminal: Terminal): Promise<Arguments> {
  if (!choosesDirectory(args)) return args;
  // `status --wait` may run before the application has created its directory.
  const waits = args.has("wait");
  const directory = waits
    ? resolve(args.text("data"))
    : await existingDirectory(args.text("data"), variableNote(args, "data"));
  const deadline = performance.now() + (waits ? timeoutOf(args, WAIT_TIMEOUT_MS) : 0);
  for (let isFirst = true; ; isFirst = false) {
    try {
      return { ...args, reached: await reachNode(directory, transportOf(args)) };
    } catch (error) {
      const mayPass = hasCode(error, "NoQuorum") && (error as ViewstampError).data?.["isFinal"] !== true;
      if (!mayPass || performance.now() >= deadline) throw error;
      if (isFirst) terminal.message(`viewstamp: waiting: ${messageOf(error)}`);
    }
    await wait(POLL_MS);
  }
}
