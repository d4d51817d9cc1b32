/**
 * The primary regularly asks the other nodes for their wall clocks, to check the *calendar*: the date that replicated
 * machines see (docs/internals/replication.md#calendar-time). This file collects the readings, and derives corrections
 * from them. It polls only if some machine needs the date, for example because it has `calendar: true`.
 * @module
 */
import { hasFeature, versionOf } from "../../protocol/machine-versions.ts";
import type { Clock } from "../../protocol/messages.ts";
import { type Identity, includesIdentity, type NodeId, quorumOf, type View } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import { AGREEMENT_MS, agreeingGroups, correctionOf, type Reading, TOLERANCE_MS } from "./agreement.ts";

type Dependencies = Uses<"log" | "state" | "time" | "versions" | "wallClock">;

/** Each clock is read again after this many times `heartbeatMs`. */
const POLL_HEARTBEAT_PERIODS = 10;

/** A reading is dropped after this many poll intervals, because the clock may have been set since. */
const MAX_AGE_POLLS = 3;

/** `ms` is the node's wall time minus this primary's monotonic time. */
interface Sample extends Reading {
  readonly takenAt: number;
}

export class ClockPoll {
  readonly #node: Dependencies;
  readonly #view: View;
  readonly #beganAt: number;
  readonly #samples: Map<NodeId, Sample> = new Map();
  #askedAt = Number.NEGATIVE_INFINITY;
  #hasNewSamples = false;

  constructor(node: Dependencies, view: View, now: number) {
    this.#node = node;
    this.#view = view;
    this.#beganAt = now;
  }

  /** Asks the nodes whose readings are missing or old. A missing answer is asked for again after `heartbeatMs`. */
  tick(now: number): void {
    const { config, options, output, wallClock } = this.#node;
    const { skewMs } = wallClock;
    if (skewMs === undefined || !this.#isEnabled) return;
    const monotonic = wallClock.monotonic(now);
    const pollMs = POLL_HEARTBEAT_PERIODS * options.heartbeatMs;
    // If this node's own clock has jumped, the host may have been suspended, which also stopped the calendar. All
    // readings are then invalid.
    const hasJumped = Math.abs(skewMs - (this.#samples.get(config.self.id)?.ms ?? skewMs)) > TOLERANCE_MS;
    if (!hasJumped && now - this.#askedAt < options.heartbeatMs) return;
    if (hasJumped) this.#samples.clear();
    this.#askedAt = now;
    for (const [id, { takenAt }] of this.#samples)
      if (monotonic - takenAt > MAX_AGE_POLLS * pollMs) this.#samples.delete(id);
    for (const acceptor of this.#view.acceptors) {
      if (monotonic - (this.#samples.get(acceptor.id)?.takenAt ?? Number.NEGATIVE_INFINITY) < pollMs) continue;
      if (acceptor.id === config.self.id) this.#record(acceptor.id, { ms: skewMs, errorMs: 0, takenAt: monotonic });
      else output.send(acceptor.id, { type: "askClock", vid: this.#view.vid, askedAt: monotonic }, config.viewWrite);
    }
  }

  /** The node read its clock at some moment of the round trip, so the reading is uncertain by half of that. */
  onClock(from: Identity, { askedAt, wallNow }: Clock, now: number): void {
    const roundTripMs = this.#node.wallClock.monotonic(now) - askedAt;
    if (!includesIdentity(this.#view.acceptors, from) || roundTripMs < 0 || roundTripMs > AGREEMENT_MS) return;
    const errorMs = roundTripMs / 2;
    this.#record(from.id, { ms: wallNow - (askedAt + errorMs), errorMs, takenAt: askedAt });
  }

  /** Whether the view's activation should wait, because clocks that may form a majority have yet to answer. */
  delaysActivation(now: number): boolean {
    const { config, options } = this.#node;
    if (now - this.#beganAt >= options.suspectMs || !this.#isEnabled || this.hasAgreement) return false;
    return this.#view.acceptors.some(
      ({ id }) => !this.#samples.has(id) && (id === config.self.id || config.liveness.isLinked(id)),
    );
  }

  /** Returns the offset to log if new readings need one. The view must be active, with no other offset pending. */
  takeCorrection(now: number): number | undefined {
    const { state } = this.#node;
    if (!this.#hasNewSamples || !hasFeature(state.versions, "calendarTime")) return undefined;
    this.#hasNewSamples = false;
    const shift = this.#shift(now);
    const offsets = [...this.#samples.values()].map(({ ms, errorMs }) => ({ ms: ms + shift, errorMs }));
    const offset = correctionOf(offsets, quorumOf(this.#view), state.isDateInDoubt ? undefined : state.calendarOffset);
    return offset === undefined ? undefined : Math.round(offset);
  }

  /**
   * Returns the median clock's offset, for `Date.now()` in a cluster that has no date and whose clocks disagree. A
   * handler cannot wait for the date instead, because it may call `Date.now()` on some replicas only.
   */
  guess(now: number): number | undefined {
    const { state, versions, log } = this.#node;
    if (state.calendarOffset !== undefined || !state.machine.build.replacesClock || this.hasAgreement) return undefined;
    if (!versions.hasFeatureAt(log.end, "strictHandlers")) return undefined;
    const middle = [...this.#samples.values()].sort((a, b) => a.ms - b.ms)[this.#samples.size >> 1];
    return middle && Math.round(middle.ms + this.#shift(now));
  }

  /** What an operator should know about the clocks. The view must be active. */
  notes(now: number): string[] {
    const { state, options } = this.#node;
    if (!this.#needsDate || !this.#isEnabled) return [];
    const { calendarOffset: offset } = state;
    const notes: string[] = [];
    // Too few readings mean that nodes are down, and say nothing about their clocks.
    const disagree = !this.hasAgreement && this.#samples.size >= quorumOf(this.#view);
    if (disagree && now - this.#beganAt >= options.suspectMs) {
      const effect =
        offset === undefined
          ? "Date.now() in handlers follows one of them, and machines with calendar: true must wait"
          : "the calendar is not corrected";
      notes.push(
        `no majority of the nodes' wall clocks agrees to within ${AGREEMENT_MS / 1000} s, so ${effect}; synchronize the clocks`,
      );
    }
    for (const [id, { ms, errorMs }] of this.#samples) {
      const aheadMs = offset === undefined ? 0 : ms + this.#shift(now) - offset;
      if (Math.abs(aheadMs) - errorMs <= AGREEMENT_MS) continue;
      const distance = `${Math.round(Math.abs(aheadMs) / 1000)} s ${aheadMs > 0 ? "ahead of" : "behind"}`;
      notes.push(`the wall clock of ${id} is ${distance} the cluster's calendar`);
    }
    return notes;
  }

  get #needsDate(): boolean {
    return this.#node.state.machine.build.replacesClock || this.hasCalendarMachine;
  }

  get hasCalendarMachine(): boolean {
    const { build, versions } = this.#node.state.machine;
    return build.calendarVersions.some(({ name }) => !build.passive.includes(name) || versionOf(versions, name) > 0);
  }

  /** True if clocks are polled. An appended upgrade is enough, because every member has promised to support it. */
  get #isEnabled(): boolean {
    if (this.#node.state.machine.downtime === "dated") return true;
    return this.#needsDate && this.#node.versions.hasFeatureAt(this.#node.log.end, "calendarTime");
  }

  get hasAgreement(): boolean {
    return agreeingGroups([...this.#samples.values()], quorumOf(this.#view)).length > 0;
  }

  /** Converts a sample, which is relative to the monotonic time, into an offset from the replicated time. */
  #shift(now: number): number {
    return this.#node.wallClock.monotonic(now) - this.#node.time.at(now);
  }

  #record(id: NodeId, sample: Sample): void {
    this.#samples.set(id, sample);
    this.#hasNewSamples = true;
  }
}
