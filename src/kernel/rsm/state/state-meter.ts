/**
 * Tracks how much memory the machines' state takes, so that the primary can enforce the quota. Tables and some built-in
 * machines count their own memory. Every node measures the other machines from time to time, in slices, and estimates
 * their growth in between. The figures differ between nodes, so executing an entry never depends on them.
 * @module
 */

import type { Entry } from "../../protocol/entry.ts";
import {
  type Callee,
  type Counted,
  type Measured,
  NOTHING_COUNTED,
  VISIT_WORK,
} from "../../protocol/machine-memory.ts";
import type { CoreOptions } from "../../protocol/options.ts";
import type { Usage } from "../../protocol/quota.ts";
import { loggedCall } from "../../protocol/subject.ts";
import type { NodeId, View } from "../../protocol/view.ts";
import { freeForWrites, usageOf } from "../../quota/usage.ts";
import type { Slice } from "../scheduler.ts";
import { GrowthEstimate } from "./growth-estimate.ts";
import type { ReplicatedState } from "./state.ts";

/** A routine measurement waits this many times as long as the last one took, and at least `MIN_REST_MS`. */
const REST_FACTOR = 50;
const MIN_REST_MS = 1000;

/** An urgent measurement starts at once if the previous measurement took at most this long. */
const QUICK_MS = 25;

/** A small state is measured again after this many commands, which reveals sudden growth early. */
const MIN_COMMANDS = 32;
/** That early measurement still waits this many times the last duration, because a `snapshot` can be slow. */
const EARLY_REST_FACTOR = 10;

/** The memory that an entry is assumed to add besides its body. Only the primary measures the real input. */
const ENTRY_BYTES = 256;

/**
 * Commands with a reserve still execute in a full cluster, and must not keep the primary measuring all the time. So it
 * measures only once they may have added half of this share of the quota.
 */
const MARGIN_WHEN_FULL = 1 / 8;

type Quotas = Pick<CoreOptions, "maxStateBytes" | "maxOutsideBytes">;

interface Measurement {
  readonly steps: Iterator<Measured>;
  readonly startedAt: number;
  readonly through: number;
  /** The memory that the self-counting machines reported when the measurement began. */
  readonly counted: Counted;
  bytes: number;
  reservedBytes: number;
  work: number;
}

export class StateMeter {
  readonly #state: ReplicatedState;
  readonly #ownQuota: number | undefined;
  readonly #ownOutsideQuota: number | undefined;
  readonly #peerQuotas: Map<NodeId, Quotas> = new Map();
  /** The `outsideWeight` of the last `Usage` that was computed. */
  #outsideWeight = 1;
  #last: Measurement | undefined;
  /** Cached until the next entry or measurement. */
  #usage: Usage | undefined;
  #isAwaited = false;
  #running: Measurement | undefined;
  /** Whether the state has changed only by commands since the last measurement. */
  #isComparable = false;
  /** How long the last measurement took. A step cannot see its own duration, so the next step sets this. */
  #tookMs: number | undefined;
  readonly #unmeasured: GrowthEstimate;
  /** The last executed entry that may have changed the state. */
  #changedAt = 0;

  constructor(state: ReplicatedState, options: CoreOptions) {
    this.#state = state;
    this.#ownQuota = options.maxStateBytes;
    this.#ownOutsideQuota = options.maxOutsideBytes;
    this.#unmeasured = new GrowthEstimate(options.maxBodyBytes);
  }

  /** The last measurement plus the machines' own counts. `undefined` without a quota or before any measurement. */
  usage(view: View | undefined): Usage | undefined {
    return this.#last && this.knownUsage(view);
  }

  /** Like `usage`, but returns the partial result while the first measurement is in progress. */
  knownUsage(view: View | undefined): Usage | undefined {
    const last = this.#last ?? this.#running ?? NOTHING_COUNTED;
    const quota = this.quota(view);
    if (quota === undefined) return undefined;
    if (this.#usage?.quota === quota) return this.#usage;
    this.#outsideWeight = Math.min(1, quota / (this.#outsideQuota(view) ?? quota));
    this.#usage = usageOf(quota, this.#outsideWeight, this.#state.machine.memory.counted(), last);
    return this.#usage;
  }

  #outsideQuota(view: View | undefined): number | undefined {
    let quota = this.#ownOutsideQuota;
    if (quota === undefined) return undefined;
    for (const { id } of view?.acceptors ?? []) {
      const peer = this.#peerQuotas.get(id);
      quota = Math.min(quota, peer?.maxOutsideBytes ?? peer?.maxStateBytes ?? quota);
    }
    return quota;
  }

  /** A command was delayed or refused, so the next measurement is urgent. */
  hurry(): void {
    this.#isAwaited = true;
  }

  /** The last measurement reflects every entry through this seqno. */
  get through(): number {
    return this.#last?.through ?? 0;
  }

  /** How much a command is assumed to add beyond its input. It starts high and follows the measurements. */
  budgetOf(callee: Callee | undefined): number {
    return this.#unmeasured.budgetOf(callee);
  }

  /** The smallest quota among the nodes of the view, including those that are down for now. */
  quota(view: View | undefined): number | undefined {
    let quota = this.#ownQuota;
    if (quota === undefined) return undefined;
    for (const { id } of view?.acceptors ?? [])
      quota = Math.min(quota, this.#peerQuotas.get(id)?.maxStateBytes ?? quota);
    return quota;
  }

  setPeerQuota(id: NodeId, quotas: Quotas): void {
    this.#peerQuotas.set(id, quotas);
    this.#usage = undefined;
  }

  /** How much the executed entries may have added beyond `usage`. */
  get growth(): number {
    return this.#unmeasured.bytes;
  }

  executed({ kind, seqno, body }: Entry): void {
    if (kind === "open" || kind === "skip") return;
    this.#changedAt = seqno;
    this.#usage = undefined;
    const callee = kind === "command" ? this.#state.machine.memory.calleeOf(loggedCall(body).body) : undefined;
    this.#unmeasured.add(callee, 1, body.length + ENTRY_BYTES);
    // The last measurement stays in use until the new one ends. Otherwise every upgrade would stop writes for a whole
    // measurement.
    if (kind === "upgrade") this.#restartMeasuring();
  }

  /** Replaces the assumed size of the command that was just executed with the size that the primary measured. */
  correct({ body }: Entry, callee: Callee | undefined, inputBytes: number): void {
    this.#unmeasured.add(callee, 0, Math.max(0, inputBytes - body.length - ENTRY_BYTES));
  }

  stateReplaced(): void {
    this.#restartMeasuring();
    this.#last = undefined;
    this.#usage = undefined;
  }

  #restartMeasuring(): void {
    this.#running?.steps.return?.();
    this.#running = undefined;
    this.#isComparable = false;
  }

  /**
   * Does one slice of a due measurement, and returns true if work remains. `now` must include the process's own pauses.
   * `enforced` is the quota if this node is the primary.
   */
  advance(now: number, enforced: number | undefined, newSlice: () => Slice): boolean {
    if (this.#ownQuota === undefined) return false;
    if (this.#running === undefined && !this.#isDue(now, enforced)) return false;
    const running = (this.#running ??= this.#begin(now));
    this.#usage = undefined;
    for (const slice = newSlice(); !slice.isFull;) {
      const step = running.steps.next();
      if (step.done === true) {
        this.#finish(running);
        return false;
      }
      running.bytes += step.value.bytes;
      if (step.value.isReserved === true) running.reservedBytes += step.value.bytes;
      running.work += step.value.work;
      slice.add(step.value.work);
    }
    return true;
  }

  #isDue(now: number, enforced: number | undefined): boolean {
    const last = this.#last;
    if (last === undefined || !this.#isComparable) return true;
    const tookMs = (this.#tookMs ??= now - last.startedAt);
    if (this.#changedAt <= last.through) return false;
    const restedMs = now - last.startedAt - tookMs;
    if (restedMs >= Math.max(MIN_REST_MS, REST_FACTOR * tookMs)) return true;
    if (enforced === undefined || restedMs < tookMs - QUICK_MS) return false;
    // If only self-counting machines have changed, a measurement merely adjusts the budgets, so it can wait.
    if (this.growth === 0 && !this.#isAwaited && restedMs < QUICK_MS) return false;
    const free = freeForWrites(usageOf(enforced, this.#outsideWeight, last.counted, last));
    const margin = free > 0 ? free : enforced * MARGIN_WHEN_FULL;
    if (this.#isAwaited || 2 * this.growth >= margin) return true;
    const isRested = restedMs >= EARLY_REST_FACTOR * (tookMs - QUICK_MS);
    return isRested && (free <= 0 || this.#unmeasured.commands >= MIN_COMMANDS + last.work / VISIT_WORK);
  }

  #begin(startedAt: number): Measurement {
    const { memory } = this.#state.machine;
    this.#unmeasured.measuring();
    this.#isAwaited = false;
    const through = this.#state.applied.seqno;
    return {
      steps: memory.measure(),
      startedAt,
      through,
      counted: memory.counted(),
      bytes: 0,
      reservedBytes: 0,
      work: 0,
    };
  }

  #finish(done: Measurement): void {
    if (this.#last !== undefined && this.#isComparable) this.#unmeasured.measured(totalOf(done) - totalOf(this.#last));
    else this.#unmeasured.measuredFirst(totalOf(done), done.through);
    this.#last = done;
    this.#running = undefined;
    this.#tookMs = undefined;
    this.#isComparable = true;
  }
}

function totalOf({ bytes, counted }: Measurement): number {
  return bytes + counted.bytes;
}
