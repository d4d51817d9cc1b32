/**
 * Decides when the newest served result is stored, so that a replay after a restart can be checked against it.
 * @module
 */
import type { ServedResult } from "../../protocol/results.ts";
import { ORIGIN, sameViewstamp } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";

type Dependencies = Uses<"log" | "durability" | "results" | "readiness">;

/** Sync at most once in this many times `heartbeatMs`. An unsynced record already survives a killed process. */
const SYNC_HEARTBEAT_PERIODS = 10;

export class ResultRecord {
  readonly #node: Dependencies;
  #written: ServedResult | undefined;
  #synced: ServedResult | undefined;
  #writtenAt = Number.NEGATIVE_INFINITY;
  #syncedAt = Number.NEGATIVE_INFINITY;

  constructor(node: Dependencies) {
    this.#node = node;
    this.#written = node.results.newest;
    this.#synced = this.#written;
  }

  /** When a result that is not yet recorded may be written. */
  get dueAt(): number {
    const { results, options } = this.#node;
    const served = results.newest;
    const isNew = served !== undefined && served.seqno > 0 && !sameViewstamp(served, this.#written ?? ORIGIN);
    return isNew ? this.#writtenAt + options.heartbeatMs : Number.POSITIVE_INFINITY;
  }

  /** The start of an upgrade's wait is not stored yet. A script may exit before the next tick, at every run. */
  get isUrgent(): boolean {
    return this.#writtenAt === Number.NEGATIVE_INFINITY && this.#node.readiness.hold.isNew;
  }

  /** With `isStopping`, the result is written and synced at once, because there may be no later chance. */
  tick(now: number, isStopping: boolean): void {
    const { results, options, log, durability, config, output } = this.#node;
    const served = results.newest;
    if (served === undefined || (served === this.#synced && !this.isUrgent) || served.seqno === 0) return;
    const sync = isStopping || now - this.#syncedAt >= SYNC_HEARTBEAT_PERIODS * options.heartbeatMs;
    if (!sync && (served === this.#written || now - this.#writtenAt < options.heartbeatMs)) return;
    // The next start takes the log as committed through this entry, so the entry and the view must be on disk.
    if (served.seqno > Math.min(log.commit, durability.seqno) || durability.write < config.viewWrite) return;
    const entryVid = log.vidAt(served.seqno);
    if (entryVid === undefined) return;
    const { firstStarts } = this.#node.readiness.hold;
    const record = { served, entryVid, incarnation: config.self.incarnation, firstStarts };
    output.push({ type: "recordResult", record, sync });
    this.#written = served;
    this.#writtenAt = now;
    if (!sync) return;
    this.#synced = served;
    this.#syncedAt = now;
  }
}
