/**
 * Queries that a node answers from its own state, which may be stale. They are answered in slices, because very many
 * can arrive at once.
 * @module
 */
import type { Query } from "../../protocol/client-messages.ts";
import type { ReplicatedLog } from "../log/replicated-log.ts";
import { FairQueue } from "./fair-queue.ts";
import { answerQuery, type PendingQuery, ReadBacklog } from "./queries.ts";

export class LocalReads {
  readonly #replica: ReplicatedLog;
  readonly #waiting: FairQueue<PendingQuery> = new FairQueue();
  readonly #backlog: ReadBacklog;

  constructor(replica: ReplicatedLog) {
    this.#replica = replica;
    this.#backlog = new ReadBacklog(replica.options);
  }

  asked(client: number, { xid, body, scope }: Query): void {
    const { output, config } = this.#replica;
    const isFull = !this.#backlog.hasRoom(client, body.length);
    if (config.view !== undefined && !isFull) {
      this.#waiting.push({ client, xid, body, scope });
      this.#backlog.add(client, body.length);
      return this.#replica.goOn();
    }
    const [code, text] = isFull
      ? (["OVERLOADED", this.#backlog.refusal] as const)
      : (["BUSY", "this node has not joined a cluster yet"] as const);
    output.answer(client, { type: "declined", xid, code, outcomeUnknown: false, text });
  }

  clientGone(client: number): void {
    for (const { body } of this.#waiting.remove(client)) this.#backlog.remove(client, body.length);
  }

  /** Answers the next slice. */
  continued(now: number): void {
    const { state, time, results } = this.#replica;
    // Reads wait until the replay has been checked against the recorded result.
    if (!results.isTrusted && !results.differs) return this.#waiting.size > 0 ? this.#replica.goOn() : undefined;
    const present = Math.max(state.time, time.at(now));
    for (const slice = this.#replica.newSlice(); !slice.isFull; ) {
      const read = this.#waiting.shift();
      if (read === undefined) return;
      this.#backlog.remove(read.client, read.body.length);
      slice.add(results.differs ? this.#refuse(read) : answerQuery(this.#replica, read, present));
    }
    if (this.#waiting.size > 0) this.#replica.goOn();
  }

  #refuse({ client, xid }: PendingQuery): number {
    const text = "this replica has diverged, and answers nothing from its state until it is repaired";
    this.#replica.output.answer(client, { type: "declined", xid, code: "BUSY", outcomeUnknown: false, text });
    return 0;
  }
}
