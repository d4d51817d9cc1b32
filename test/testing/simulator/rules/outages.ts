/**
 * The most that the TTLs of keys and results may have counted beyond replicated time
 * (docs/internals/replication.md#downtime).
 * @module
 */
import { decodeValue } from "../../../../src/kernel/protocol/codec/values.ts";
import type { Entry } from "../../../../src/kernel/protocol/entry.ts";
import type { Facts } from "../../../../src/testing/simulator/oracle/facts.ts";

/** So much of a rise of the calendar's offset may come from the nodes' clocks, and not from an outage. */
const CLOCK_ERROR_MS = 2100;

export class Outages {
  readonly #facts: Facts;
  readonly #outages: { readonly seqno: number; readonly ms: number }[] = [];
  #offset: number | undefined;

  constructor(facts: Facts) {
    this.#facts = facts;
  }

  applied({ kind, seqno, body }: Entry): void {
    if (kind !== "tick") return;
    const before = this.#offset;
    this.#offset = this.#facts.replay?.state.calendarOffset;
    if (before === undefined || this.#offset === undefined) return;
    const ms = this.#offset - before - CLOCK_ERROR_MS;
    // A bare number is a correction of the calendar, which counts no outage.
    if (ms > 0 && typeof decodeValue(body) !== "number") this.#outages.push({ seqno, ms });
  }

  msBetween(after: number, through: number): number {
    return this.#outages.reduce((sum, { seqno, ms }) => (after < seqno && seqno <= through ? sum + ms : sum), 0);
  }
}
