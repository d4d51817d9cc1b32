/**
 * Decides when the primary may admit a removed node to the view again (docs/internals/view-change.md). Each admission
 * delays clients' requests, and so does each failure of a member. So a node must wait twice as long each time that it
 * comes back. Each node's history survives view changes.
 * @module
 */
import type { Identity, Incarnation } from "../protocol/view.ts";
import { backoffMs } from "../util/backoff.ts";
import { type Timing, timeout } from "./timeouts.ts";

/** Faults that are also detected while the node is a learner. Each fault restarts the node's probation. */
type Fault = "stalled" | "slow";

/** A new incarnation has a new disk, and starts with a clean history. */
type Node = Pick<Identity, "incarnation">;

interface History {
  /** The minimum time between two admissions. Separate from the probation, because a restart is not a new fault. */
  gapMs: number;
  probationMs: number;
  /** True if the node, as a member, has blocked writes until it was suspected. */
  hasBlockedWrites: boolean;
  faultAt: Record<Fault, number>;
  /** How many prompt acknowledgements the node has sent since its last fault. */
  promptAcks: number;
  /** When its last admission began or failed. */
  admissionAt: number;
  failedAdmissions: number;
  expiresAt: number;
}

const NEVER = Number.NEGATIVE_INFINITY;
/** This many prompt acknowledgements end a stall. A few prove nothing, because a stalling disk has quick moments. */
const PROMPT_ACKS = 16;

export class Removals {
  readonly #options: Timing;
  readonly #histories: Map<Incarnation, History> = new Map();

  constructor(options: Timing) {
    this.#options = options;
  }

  blockedWrites(node: Node, now: number): void {
    this.#update(node, now).hasBlockedWrites = true;
  }

  /** A learner may be late just because it is catching up, so this is a fault only if it was late as a member too. */
  acknowledgedLate(node: Node, now: number): void {
    if (this.#find(node, now)?.hasBlockedWrites === true) this.recordFault(node, "stalled", now);
  }

  /**
   * Enough prompt acknowledgements end a `stalled` probation, because the stall may have been only catch-up work. A
   * node with a lasting problem is also on probation as `slow`, which continues.
   */
  acknowledgedInTime(node: Node, now: number): void {
    const history = this.#find(node, now);
    if (history !== undefined && ++history.promptAcks >= PROMPT_ACKS) history.faultAt.stalled = NEVER;
  }

  recordFault(node: Node, fault: Fault, now: number): void {
    const history = this.#update(node, now, "forgetProbation");
    history.faultAt[fault] = now;
    history.promptAcks = 0;
  }

  isOnProbation(node: Node, fault: Fault, now: number): boolean {
    const history = this.#find(node, now);
    return history !== undefined && now - history.faultAt[fault] < history.probationMs;
  }

  /** Ends every probation, and resets every admission gap to its minimum. */
  forgive(): void {
    for (const history of this.#histories.values()) {
      history.gapMs = this.#options.suspectMs;
      history.hasBlockedWrites = false;
      history.faultAt = { stalled: NEVER, slow: NEVER };
    }
  }

  /** `isNeeded` means that the view is inactive or a member is suspected. The node then waits only `suspectMs`. */
  isAdmissionDue(node: Node, now: number, isNeeded: boolean): boolean {
    const history = this.#find(node, now);
    if (history === undefined) return true;
    return now - history.admissionAt >= (isNeeded ? this.#options.suspectMs : history.gapMs);
  }

  admissionBegan(node: Node, now: number): void {
    const history = this.#update(node, now);
    const isRepeated = now - history.admissionAt <= timeout(this.#options, "forgetAdmission");
    const gapMs = isRepeated ? history.gapMs : this.#options.suspectMs;
    history.gapMs = Math.min(2 * gapMs, timeout(this.#options, "longestAdmissionGap"));
    history.admissionAt = now;
    const faultAt = Math.max(history.faultAt.stalled, history.faultAt.slow);
    // Double the next probation only if this one was completed. A node that is needed may be admitted earlier.
    if (faultAt !== NEVER && now - faultAt >= history.probationMs) {
      history.probationMs = Math.min(2 * history.probationMs, timeout(this.#options, "longestProbation"));
      history.faultAt = { stalled: NEVER, slow: NEVER };
      history.expiresAt = now + timeout(this.#options, "forgetProbation");
    }
  }

  admissionFailed(node: Node, now: number): void {
    const history = this.#update(node, now);
    history.failedAdmissions++;
    history.admissionAt = now;
  }

  /** How long an admission of this node may take. A stalled node is known to need more than the first timeout. */
  admissionTimeoutMs(node: Node, now: number): number {
    const maxMs = timeout(this.#options, "longestAdmission");
    if (this.isOnProbation(node, "stalled", now)) return maxMs;
    return backoffMs(this.#options.suspectMs, this.#find(node, now)?.failedAdmissions ?? 0, { maxMs });
  }

  #find({ incarnation }: Node, now: number): History | undefined {
    const history = this.#histories.get(incarnation);
    return history !== undefined && now <= history.expiresAt ? history : undefined;
  }

  /** The node's history, which is then retained for at least `keptFor`. Drops the histories that have expired. */
  #update(
    { incarnation }: Node,
    now: number,
    keptFor: "forgetAdmission" | "forgetProbation" = "forgetAdmission",
  ): History {
    for (const [other, { expiresAt }] of this.#histories) if (now > expiresAt) this.#histories.delete(other);
    const history = this.#histories.get(incarnation) ?? {
      gapMs: this.#options.suspectMs,
      probationMs: timeout(this.#options, "probation"),
      hasBlockedWrites: false,
      faultAt: { stalled: NEVER, slow: NEVER },
      promptAcks: 0,
      admissionAt: NEVER,
      failedAdmissions: 0,
      expiresAt: now,
    };
    history.expiresAt = Math.max(history.expiresAt, now + timeout(this.#options, keptFor));
    this.#histories.set(incarnation, history);
    return history;
  }
}
