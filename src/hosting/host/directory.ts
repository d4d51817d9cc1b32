/**
 * Claims a data directory for a node, and waits for it while another process has it.
 * @module
 */

import { mkdirSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { hasCode, ViewstampError } from "../../kernel/protocol/errors.ts";
import { leftByRecovery, unusable } from "../../kernel/storage/file/advice.ts";
import { DIRECTORY_MODE } from "../../kernel/storage/file/calls.ts";
import type { KernelLock } from "../../kernel/storage/file/kernel-lock.ts";
import { claimDirectory } from "../../kernel/storage/file/lock.ts";
import { createSmallFile, giveNewDirectories } from "../../kernel/storage/file/user.ts";
import { systemClock, wait } from "../../kernel/time/clock.ts";
import type { NodeSettings } from "./contract.ts";

const RETRY_MS = 100;
const SHARING = "To use one directory from several processes, pass shared: true to open";
const OF_NEW_DIRECTORY = /^((lock|owner|log|mark|snapshot|local)-\d+.*|mutex|lost\+found)$/;

/**
 * Takes the kernel's lock for a node's thread, so that only the winner of a directory starts one.
 * @throws {ViewstampError} `DataInUse` after `dataWaitMs`, `StorageFailed`
 */
export function claim(settings: NodeSettings, warn: (text: string) => void): Promise<Freed<KernelLock>> {
  const directory = settings.data;
  const once = async (): Promise<KernelLock> => {
    try {
      const left = leftByRecovery(directory);
      if (left !== undefined) throw new ViewstampError("StorageFailed", left);
      giveNewDirectories(directory, mkdirSync(directory, { recursive: true, mode: DIRECTORY_MODE }));
      return await claimDirectory(directory);
    } catch (error) {
      throw error instanceof ViewstampError ? error : unusable(directory, error as Error);
    }
  };
  return onceFree(settings, warn, once);
}

interface Freed<T> {
  readonly held: T;
  /** With the rest of `dataWaitMs`. */
  readonly settings: NodeSettings;
}

/** @throws {ViewstampError} `DataInUse` after `dataWaitMs`, or what else `attempt` throws */
export async function onceFree<T>(
  settings: NodeSettings,
  warn: (text: string) => void,
  attempt: () => Promise<T>,
): Promise<Freed<T>> {
  const { data: directory, dataWaitMs: waitMs } = settings;
  const text = `${directory} is in use; waiting up to ${waitMs} ms (dataWaitMs) for the other process to leave. ${SHARING}`;
  const began = systemClock.now();
  for (let isFirst = true; ; isFirst = false) {
    try {
      const held = await attempt();
      const dataWaitMs = Math.max(0, Math.ceil(began + waitMs - systemClock.now()));
      return { held, settings: { ...settings, dataWaitMs } };
    } catch (error) {
      if (!hasCode(error, "DataInUse")) throw error;
      if (systemClock.now() - began >= waitMs) throw withAdviceToShare(error as ViewstampError);
      if (isFirst) warn(text);
    }
    await wait(RETRY_MS);
  }
}

/** The storage advises another directory, which would split an application's data. */
function withAdviceToShare({ code, data }: ViewstampError): ViewstampError {
  const { directory, holder = "another process" } = data as { directory: string; holder?: string };
  return new ViewstampError(code, `${directory} is in use by ${holder}. ${SHARING}`, { data });
}

/**
 * Keeps a new directory out of commits, and away from the watchers that follow git. The user's files are never hidden.
 */
export async function hideFromGit(directory: string): Promise<void> {
  try {
    if ((await readdir(directory)).every((name) => OF_NEW_DIRECTORY.test(name)))
      createSmallFile(join(directory, ".gitignore"), () => "*\n");
  } catch {
    // The node works without the file, and reports a failing disk itself.
  }
}
