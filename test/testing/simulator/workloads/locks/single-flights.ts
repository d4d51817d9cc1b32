/**
 * Callers of `singleFlight`, whose functions take a while and sometimes throw.
 * @module
 */

import { ViewstampError } from "../../../../../src/kernel/protocol/errors.ts";
import type { ClusterLocks } from "../../../../../src/services/locks/cluster-locks.ts";
import type { FlightRun } from "../../../../../src/services/locks/recipes/flight-client.ts";
import type { Violated } from "../../../../../src/testing/simulator/workload/contract.ts";
import type { Random } from "../../../../../src/testing/simulator/world/random.ts";
import type { LockWitness } from "../../rules/lock-witness.ts";
import { ONE_RESULT } from "../../rules/one-result.ts";
import { isExpectedRefusal } from "./refusals.ts";

interface Run {
  readonly key: string;
  readonly startedAt: number;
  readonly endedAt: number;
}

const PLANTED: Error = new Error("the function throws");
const MAX_RUN_MS = 150;

export class SingleFlightCalls {
  /** A result lasts at least this long on the simulator's clock. */
  readonly #minResultMs: number;
  readonly #ttlMs: number;
  readonly #now: () => number;
  readonly #violated: Violated;
  readonly #witness: LockWitness;
  /** The runs that returned, by the value that they returned. */
  readonly #returned: Map<unknown, Run> = new Map();
  /** The runs whose value some caller got. */
  readonly #delivered: Set<Run> = new Set();

  constructor(ttlMs: number, drift: number, now: () => number, violated: Violated, witness: LockWitness) {
    this.#ttlMs = ttlMs;
    this.#minResultMs = ttlMs * (1 - 2 * drift);
    this.#now = now;
    this.#violated = violated;
    this.#witness = witness;
  }

  async call(locks: ClusterLocks, random: Random, sleep: (ms: number) => Promise<void>): Promise<void> {
    const key = `flight${random.integer(1, 2)}`;
    const timeout = random.chance(0.2) ? { timeoutMs: random.between(1, MAX_RUN_MS) } : {};
    const options = { ttlMs: this.#ttlMs, retry: random.chance(0.8), ...timeout };
    const [runMs, throws] = [random.between(0, MAX_RUN_MS), random.chance(0.25)];
    const run = async ({ token }: FlightRun): Promise<string> => {
      const startedAt = this.#resultTime();
      await sleep(runMs);
      if (throws) throw PLANTED;
      this.#returned.set(`${key} ${token}`, { key, startedAt, endedAt: this.#resultTime() });
      return `${key} ${token}`;
    };
    try {
      this.#got(key, await locks.singleFlight(key, options, run));
    } catch (error) {
      // Before the upgrade to version 2 the cluster refuses the call.
      const isOwn = error instanceof ViewstampError && ["FlightFailed", "WrongMachine"].includes(error.code);
      if (!isOwn && !isExpectedRefusal(error) && !(throws && error === PLANTED))
        this.#violated(ONE_RESULT, `a caller of singleFlight was given ${String(error)}`);
    }
  }

  /** A result also ages by the outages that the date shows. */
  #resultTime(): number {
    return this.#now() + this.#witness.outageMs;
  }

  #got(key: string, value: unknown): void {
    const run = this.#returned.get(value);
    if (run?.key !== key) return this.#violated(ONE_RESULT, `no run of ${key} returned ${String(value)}`);
    this.#witness.met(this.#delivered.has(run) ? "flight result shared" : "flight result delivered");
    for (const other of this.#delivered) {
      const apartMs = Math.max(run.startedAt - other.endedAt, other.startedAt - run.endedAt);
      if (other !== run && other.key === key && apartMs < this.#minResultMs)
        this.#violated(ONE_RESULT, `callers of ${key} got the results of two runs that are ${apartMs} ms apart`);
    }
    this.#delivered.add(run);
  }
}
