/**
 * Takes backups at an interval and prunes old ones. The store's listing is the only record of past backups, so a
 * restart or a new leader neither repeats a backup nor postpones one.
 *
 * Pruning deletes only files named `viewstamp-CLUSTER-DATE-INDEX.backup` with this cluster's id, so the backups of a
 * cluster that was replaced stay. A failed round is logged and retried.
 * @module
 */

import { createHash } from "node:crypto";
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { sleep } from "../../kernel/client/aborts.ts";
import { hasCode, ViewstampError } from "../../kernel/protocol/errors.ts";
import { MAX_TIMEOUT_MS } from "../../kernel/protocol/option-checks.ts";
import { systemEnvironment } from "../../kernel/time/environment.ts";
import { backoffMs } from "../../kernel/util/backoff.ts";
import { exitCode, exitCodeOf } from "../exit-codes.ts";
import type { BackupInfo } from "../offline/backup.ts";
import { type BackupSource, runningState, saveToFile, verifyFile } from "./file.ts";
import type { BackupStore } from "./store.ts";

const MIN_RETRY_MS = 1000;
const MAX_RETRY_MS = 300_000;

export interface ScheduleOptions {
  readonly source: BackupSource;
  readonly store: BackupStore;
  /**
   * Only this cluster's backups are counted and pruned, so an empty replacement cluster cannot displace the old
   * cluster's backups.
   */
  readonly clusterId: string;
  readonly everyMs: number;
  readonly keep: number;
  readonly observer: (event: ScheduleEvent) => void;
}

export type ScheduleEvent =
  | { readonly event: "saved"; readonly file: string; readonly index: number; readonly bytes: number }
  | { readonly event: "pruned"; readonly file: string }
  | { readonly event: "failed"; readonly error: unknown; readonly retryMs: number };

interface StoredBackup {
  readonly name: string;
  readonly savedAt: number;
  readonly index: number;
}

export class BackupSchedule {
  /** When the newest stored backup began, in Unix milliseconds; 0 if none is known. */
  lastSuccessAt = 0;
  failures = 0;
  #failuresInARow = 0;
  readonly #options: ScheduleOptions;
  readonly #prefix: string;

  constructor(options: ScheduleOptions) {
    this.#options = options;
    this.#prefix = `viewstamp-${options.clusterId}-`;
  }

  /**
   * Takes backups until `signal` aborts or an attempt fails, and resolves to the time to wait before the next run.
   * Rejects only if the cluster refuses the credential or has been replaced.
   */
  async run(signal: AbortSignal): Promise<number> {
    const { everyMs, observer } = this.#options;
    try {
      while (!signal.aborted) {
        const waitMs = await this.#saveIfDue(signal);
        this.#failuresInARow = 0;
        await sleep(systemEnvironment, Math.min(waitMs, MAX_TIMEOUT_MS), signal);
      }
      return 0;
    } catch (error) {
      if (signal.aborted) return 0;
      const isReplaced = hasCode(error, "WrongCluster");
      if (isReplaced || exitCodeOf(error) === exitCode.denied) throw error;
      this.failures++;
      const retryMs = Math.min(everyMs, backoffMs(MIN_RETRY_MS, this.#failuresInARow++, { maxMs: MAX_RETRY_MS }));
      observer({ event: "failed", error, retryMs });
      return retryMs;
    }
  }

  /** Resolves to the time until the next backup is due. */
  async #saveIfDue(signal: AbortSignal): Promise<number> {
    const { store, everyMs } = this.#options;
    const stored = (await store.list(this.#prefix, signal)).flatMap((name) => this.#parse(name) ?? []);
    const now = Date.now();
    // A date in the future comes from a wrong clock, and must not suspend the backups until then.
    this.lastSuccessAt = stored.reduce((last, { savedAt }) => (savedAt <= now ? Math.max(last, savedAt) : last), 0);
    if (this.lastSuccessAt === 0 || this.lastSuccessAt + everyMs <= now) {
      const saved = await this.#save(signal);
      this.lastSuccessAt = saved.savedAt;
      await this.#prune(stored, saved, signal);
    }
    return this.#dueInMs;
  }

  get #dueInMs(): number {
    return Math.max(0, this.lastSuccessAt + this.#options.everyMs - Date.now());
  }

  async #save(signal: AbortSignal): Promise<StoredBackup> {
    const { source, store, clusterId, observer } = this.#options;
    const staged = await this.#stagingFile();
    try {
      await saveToFile(staged, runningState(source), signal);
      const { info, bytes } = await verifyFile(staged);
      if (info.clusterId !== clusterId)
        throw new ViewstampError("WrongCluster", `cluster ${clusterId} was replaced by ${info.clusterId}; start again`);
      const name = this.#nameOf(info);
      await store.add(name, staged, signal);
      observer({ event: "saved", file: `${store.location}/${name}`, index: info.at.seqno, bytes });
      return { name, savedAt: info.savedAt, index: info.at.seqno };
    } finally {
      await rm(staged, { force: true });
    }
  }

  /** Returns an unused path, after removing the files that killed runs of this schedule have left. */
  async #stagingFile(): Promise<string> {
    const { stagingDirectory, id } = this.#options.store;
    const prefix = `.${this.#prefix}${createHash("sha256").update(id).digest("hex").slice(0, 8)}-partial-`;
    for (const name of await readdir(stagingDirectory))
      if (name.startsWith(prefix)) await rm(join(stagingDirectory, name)).catch(() => {});
    return join(stagingDirectory, prefix + systemEnvironment.randomId());
  }

  /**
   * Deletes only backups older than `saved`, so a deposed leader and its successor cannot delete each other's newest.
   */
  async #prune(stored: readonly StoredBackup[], saved: StoredBackup, signal: AbortSignal): Promise<void> {
    const { store, keep, observer } = this.#options;
    const older = stored.filter((one) => newestFirst(saved, one) < 0).sort(newestFirst);
    const refusals: Error[] = [];
    for (const { name } of older.slice(keep - 1)) {
      signal.throwIfAborted();
      const refusal = await store.remove(name, signal);
      if (refusal === undefined) observer({ event: "pruned", file: `${store.location}/${name}` });
      else refusals.push(refusal);
    }
    if (refusals.length > 0) {
      this.failures++;
      const error = new ViewstampError(
        "StorageFailed",
        `${refusals.length} of the old backups could not be deleted: ${refusals[0]!.message}`,
      );
      observer({ event: "failed", error, retryMs: this.#dueInMs });
    }
  }

  #nameOf({ savedAt, at }: BackupInfo): string {
    return `${this.#prefix}${new Date(savedAt).toISOString().replace(/[-:]/g, "")}-${at.seqno}.backup`;
  }

  /** `undefined` for any name that `#nameOf` does not produce. */
  #parse(name: string): StoredBackup | undefined {
    const parts = /^(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\d\.\d{3}Z)-(\d+)\.backup$/.exec(name.slice(this.#prefix.length));
    if (parts === null || !name.startsWith(this.#prefix)) return undefined;
    const [, year, month, dayAndHour, minute, second, index] = parts;
    const savedAt = Date.parse(`${year}-${month}-${dayAndHour}:${minute}:${second}`);
    return Number.isNaN(savedAt) ? undefined : { name, savedAt, index: Number(index) };
  }
}

/** The log index decides first, because it is right even if a clock was wrong. */
function newestFirst(a: StoredBackup, b: StoredBackup): number {
  return b.index - a.index || b.savedAt - a.savedAt;
}
