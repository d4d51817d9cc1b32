/**
 * Sends the primary's heartbeats, which tell the other nodes that it is alive. A heartbeat carries the primary's commit
 * index, its time, and the hash of its results. A follower compares that hash with its own to detect divergence.
 * @module
 */
import type { Heartbeat } from "../../protocol/messages.ts";
import { type NodeId, ORIGIN } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import type { LedView } from "./led-view.ts";
import type { Progress } from "./progress.ts";

type Dependencies = Uses<"log" | "state" | "time" | "clock" | "results">;

export class Heartbeats {
  readonly #node: Dependencies;
  readonly #led: LedView;
  readonly #acceptorHeartbeatAt: Map<NodeId, number> = new Map();
  /** `AwakeClock.pausedMs` at the last tick. */
  #pausedMs: number;

  constructor(node: Dependencies, led: LedView) {
    this.#node = node;
    this.#led = led;
    this.#pausedMs = node.clock.pausedMs;
  }

  /** Calls `onInterval` for each follower whose regular heartbeat was due, right after that heartbeat. */
  tick(now: number, impaired: boolean, onInterval: (progress: Progress) => void): void {
    const { clock, log, options } = this.#node;
    // Send at once after a pause of this process: `now` excludes the pause, but the followers count it as silence.
    const wasPaused = clock.pausedMs > this.#pausedMs;
    this.#pausedMs = clock.pausedMs;
    for (const progress of this.#led.followers.values()) {
      const isDue = now - progress.heartbeatAt >= options.heartbeatMs;
      if (isDue || wasPaused || progress.commitSent < log.commit) this.#sendTo(progress, now, impaired);
      if (isDue) onInterval(progress);
    }
    this.#sendToIdleAcceptors(now, impaired);
  }

  /** The time of the next heartbeat. It is `now` while some follower is not a healthy member. */
  sleepsUntil(now: number): number {
    let sentAt = now;
    for (const { isLearner, isReplicating, connection, heartbeatAt } of this.#led.followers.values()) {
      if (isLearner || !isReplicating || connection.waitingSince !== undefined) return now;
      sentAt = Math.min(sentAt, heartbeatAt);
    }
    for (const [id, at] of this.#acceptorHeartbeatAt) if (!this.#led.followers.has(id)) sentAt = Math.min(sentAt, at);
    return sentAt + this.#node.options.heartbeatMs;
  }

  sendToAll(now: number): void {
    for (const progress of this.#led.followers.values()) this.#sendTo(progress, now, false);
  }

  /** Sends `results` once per connection, and with every heartbeat until the view is active. */
  sendResultsIfDue(progress: Progress): void {
    if (this.#led.isActive && progress.connection.hasSentResults) return;
    progress.connection.hasSentResults = true;
    this.#led.send(progress.peer.id, this.#node.results.message(this.#led.view.vid));
  }

  #sendTo(progress: Progress, now: number, impaired: boolean): void {
    progress.heartbeatAt = now;
    progress.commitSent = this.#node.log.commit;
    this.sendResultsIfDue(progress);
    this.#led.send(progress.peer.id, this.#message(now, impaired));
  }

  #message(now: number, impaired: boolean): Heartbeat {
    const { state, log, time } = this.#node;
    // Until the view is active, this primary may be the replica that has diverged, so its hash is withheld.
    const { applied, hash } = this.#led.isActive ? state : { applied: ORIGIN, hash: 0 };
    return {
      type: "heartbeat",
      vid: this.#led.view.vid,
      start: this.#led.start,
      commit: log.commit,
      applied: applied.seqno,
      hash,
      time: time.at(now),
      active: this.#led.isActive,
      impaired,
    };
  }

  /** Acceptors that are neither members nor learners need heartbeats too, or they would suspect the primary. */
  #sendToIdleAcceptors(now: number, impaired: boolean): void {
    const { config, options } = this.#node;
    for (const { id } of this.#led.view.acceptors) {
      if (id === config.self.id || this.#led.followers.has(id)) continue;
      if (now - (this.#acceptorHeartbeatAt.get(id) ?? Number.NEGATIVE_INFINITY) < options.heartbeatMs) continue;
      this.#acceptorHeartbeatAt.set(id, now);
      this.#led.send(id, this.#message(now, impaired));
    }
  }
}
