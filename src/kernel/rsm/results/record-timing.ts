/**
 * Decides when a record that checks the next replay is written, and when it is also synced.
 * @module
 */
import type { Context } from "../context.ts";
import type { ReplicatedLog } from "../log/replicated-log.ts";

/** Sync at most once in this many times `heartbeatMs`. An unsynced record already survives a killed process. */
const SYNC_HEARTBEAT_PERIODS = 10;

type Dependencies = Context & { readonly log: ReplicatedLog };
type Action = "wait" | "write" | "sync";

export class RecordTiming {
  writtenAt: number = Number.NEGATIVE_INFINITY;
  #syncedAt = Number.NEGATIVE_INFINITY;

  /** The next start takes the log as committed through this entry, so the entry and the view must be on disk. */
  mayRecord({ log, config }: Dependencies, seqno: number): boolean {
    return seqno <= Math.min(log.commit, log.durability.seqno) && log.durability.write >= config.viewWrite;
  }

  due(node: Dependencies, seqno: number, isNew: boolean, now: number, isStopping: boolean): Action {
    if (!this.mayRecord(node, seqno)) return "wait";
    const { options } = node;
    const maySync = isStopping || now - this.#syncedAt >= SYNC_HEARTBEAT_PERIODS * options.heartbeatMs;
    if (maySync && (isNew || this.#syncedAt < this.writtenAt)) return "sync";
    return isNew && now - this.writtenAt >= options.heartbeatMs ? "write" : "wait";
  }

  done(action: Exclude<Action, "wait">, now: number): void {
    this.writtenAt = now;
    if (action === "sync") this.#syncedAt = now;
  }
}
