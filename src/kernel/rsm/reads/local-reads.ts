/**
 * Answers queries from this node's own state, without asking other nodes, so the results may be stale. It answers a few
 * at a time, because very many can arrive at once and would block the event loop.
 * @module
 */
import type { Query } from "../../protocol/client-messages.ts";
import { newestCommon, sameVersions, withoutPassive } from "../../protocol/machine-versions.ts";
import type { Uses } from "../components.ts";
import { awaitsUpgrade, UPGRADING } from "../upgrade/awaited.ts";
import { FairQueue } from "./fair-queue.ts";
import { answerQuery, type PendingQuery, ReadBacklog } from "./queries.ts";

type Dependencies = Uses<"state" | "time" | "results" | "readiness" | "slowQueries">;

interface Transfer {
  readonly isReplacingLog: boolean;
}

export class LocalReads {
  readonly #node: Dependencies;
  readonly #transfer: Transfer;
  readonly #waiting: FairQueue<PendingQuery> = new FairQueue();
  readonly #backlog: ReadBacklog;

  constructor(node: Dependencies, transfer: Transfer) {
    this.#transfer = transfer;
    this.#node = node;
    this.#backlog = new ReadBacklog(node.options);
  }

  asked(client: number, { xid, body, scope, subject }: Query): void {
    const { output, config } = this.#node;
    if (!this.#backlog.hasCapacity(client, body.length))
      return output.decline(client, xid, "OVERLOADED", this.#backlog.refusal);
    if (config.view === undefined) return output.decline(client, xid, "BUSY", "this node has not joined a cluster yet");
    if (this.#awaitsUpgrade(body)) return output.decline(client, xid, "BUSY", UPGRADING);
    this.#waiting.push({ client, xid, body, scope, subject });
    this.#backlog.add(client, body.length);
    this.#node.scheduler.requestContinue();
  }

  /** True if this is a single node and the query needs a version that the node is about to upgrade to. */
  #awaitsUpgrade(body: Uint8Array): boolean {
    const { config, state, readiness } = this.#node;
    if (config.view?.acceptors.length !== 1 || !config.isMember() || readiness.hasFailed) return false;
    const { machine, versions } = state;
    const coming = newestCommon([withoutPassive(readiness.hold.allowed, machine.build.passive, versions)]) ?? versions;
    return !sameVersions(coming, versions) && awaitsUpgrade(this.#node, body, coming);
  }

  clientGone(client: number): void {
    for (const { body } of this.#waiting.remove(client)) this.#backlog.remove(client, body.length);
  }

  /** Answers the next slice. */
  continued(now: number): void {
    const { state, time, results } = this.#node;
    // Reads wait until the replay has been checked against the stored result, unless a snapshot has interrupted it.
    if (!results.isTrusted && !results.isDiverged && !this.#transfer.isReplacingLog)
      return this.#waiting.size > 0 ? this.#node.scheduler.requestContinue() : undefined;
    const present = Math.max(state.time, time.at(now));
    const hasWork = (): boolean => this.#waiting.size > 0;
    this.#node.scheduler.runHandlers("localReads", hasWork, () => {
      const read = this.#waiting.shift() as PendingQuery;
      this.#backlog.remove(read.client, read.body.length);
      return results.isTrusted ? answerQuery(this.#node, read, present) : this.#refuse(read);
    });
  }

  #refuse({ client, xid }: PendingQuery): number {
    const text = this.#node.results.isDiverged
      ? "this replica has diverged, and answers nothing from its state until it is repaired"
      : "this node is receiving a snapshot: try again, or ask another node";
    this.#node.output.decline(client, xid, "BUSY", text);
    return 0;
  }
}
