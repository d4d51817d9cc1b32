/**
 * Stores the newest served result, so that a replay after a restart can be checked against it.
 * @module
 */
import type { ServedResult } from "../../protocol/results.ts";
import { ORIGIN, sameViewstamp } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import { RecordTiming } from "./record-timing.ts";

type Dependencies = Uses<"log" | "results" | "readiness">;

export class ResultRecord {
  readonly #node: Dependencies;
  readonly #timing = new RecordTiming();
  #written: ServedResult | undefined;

  constructor(node: Dependencies) {
    this.#node = node;
    this.#written = node.results.newest;
  }

  /** When a result that is not yet recorded may be written. */
  get dueAt(): number {
    const { results, options } = this.#node;
    const served = results.newest;
    const isNew = served !== undefined && served.seqno > 0 && !sameViewstamp(served, this.#written ?? ORIGIN);
    return isNew ? this.#timing.writtenAt + options.heartbeatMs : Number.POSITIVE_INFINITY;
  }

  /** The start of an upgrade's wait is not stored yet. A script may exit before the next tick, at every run. */
  get isUrgent(): boolean {
    return this.#timing.writtenAt === Number.NEGATIVE_INFINITY && this.#node.readiness.hold.isNew;
  }

  /** With `isStopping`, the result is written and synced at once, because there may be no later chance. */
  tick(now: number, isStopping: boolean): void {
    const { results, log, config, readiness, output } = this.#node;
    const served = results.newest;
    if (served === undefined || served.seqno === 0) return;
    const isNew = served !== this.#written || this.isUrgent;
    const action = this.#timing.due(this.#node, served.seqno, isNew, now, isStopping);
    const entryVid = log.vidAt(served.seqno);
    if (action === "wait" || entryVid === undefined) return;
    const record = { served, entryVid, incarnation: config.self.incarnation, firstStarts: readiness.hold.firstStarts };
    output.push({ type: "recordResult", record, sync: action === "sync" });
    this.#written = served;
    this.#timing.done(action, now);
  }
}
