/**
 * Tasks that acquire locks, act while they hold them, and release them. At each act, no other client may believe that
 * it holds a conflicting lock.
 * @module
 */

import { hasCode } from "../../../../../src/kernel/protocol/errors.ts";
import type { LockMode } from "../../../../../src/services/locks/client/types.ts";
import { ClusterLocks } from "../../../../../src/services/locks/cluster-locks.ts";
import type { LockNotice } from "../../../../../src/services/locks/machine/messages.ts";
import type { ClientProcess, Violated } from "../../../../../src/testing/simulator/workload/contract.ts";
import type { Random } from "../../../../../src/testing/simulator/world/random.ts";
import type { Inside } from "../../rules/client-beliefs.ts";
import type { LockWitness } from "../../rules/lock-witness.ts";
import { CallbackCheck, ENDINGS } from "./callback-check.ts";
import { type Hold, Holds, type Taken } from "./holds.ts";
import { faultOfDelays, faultOfHeld } from "./query-checks.ts";
import type { Wanted } from "./request.ts";
import { RequestGenerator, type RequestMix, type RequestOptions } from "./request-generator.ts";
import { isRefusal, type Wait, Waits } from "./waits.ts";

export interface LockingOptions {
  /** How many times all tasks together acquire a lock. */
  readonly rounds: number;
  readonly names: number;
  /** The longest time between two acts of a holder. */
  readonly holdMs: number;
  readonly shared: number;
  readonly steals: boolean;
  /** The share of clients with a lock cache, and its settings. */
  readonly cache: {
    readonly share: number;
    readonly size: number;
    readonly idleMs: number;
  };
  readonly mix: RequestMix;
}

/** One client process's part of this workload. */
export interface LockTester {
  readonly proc: ClientProcess;
  readonly locks: ClusterLocks;
  readonly waits: Waits;
}

/** The chance that a round first refills the tokens of a cached lock. */
const REFILL_CHANCE = 0.02;
const SOON = { timeoutMs: 2000 };
/** An `ifAvailable` request waits up to a second for clients that cache the lock. This allows for a fast clock. */
const ANSWER_MS = 900;
/** Above every number that the lock client itself uses in a run. */
const FIRST_XID = 1_000_000_000;

export class Locking {
  readonly options: LockingOptions;
  readonly #now: () => number;
  readonly #violated: Violated;
  readonly #witness: LockWitness;
  readonly #holds: Holds;
  readonly #names: readonly string[];
  #nextXid = FIRST_XID;
  #left: number;

  constructor(options: LockingOptions, now: () => number, violated: Violated, witness: LockWitness) {
    this.options = options;
    this.#left = options.rounds;
    this.#now = now;
    this.#violated = violated;
    this.#witness = witness;
    this.#holds = new Holds(options.mix.permits, violated, witness);
    this.#names = Array.from({ length: options.names }, (_, index) => `lock${index + 1}`);
  }

  get left(): number {
    return this.#left;
  }

  /** Called when a client process starts. */
  connect(proc: ClientProcess, random: Random): LockTester {
    const { share, size, idleMs } = this.options.cache;
    // Most clients cache from the first use, so that short runs exercise the cache.
    const minReuses = random.pick([0, 0, 0, 1]);
    const { core, sleep } = proc;
    core.onNotice("locks", (notice) => this.#holds.noticed(notice as LockNotice));
    const locks = new ClusterLocks(core, { cache: random.chance(share) && { size, idleMs, minReuses } });
    return {
      proc,
      locks,
      waits: new Waits(this.#violated, this.#witness, sleep, (name) => this.#holds.wasStolen(name)),
    };
  }

  async lane(tester: LockTester, random: Random): Promise<void> {
    const { proc, locks } = tester;
    const generator = new RequestGenerator(this.options.mix, random.fork("wishes"), locks, proc.core.environment);
    const refills = random.fork("refills");
    const steals = random.fork("steals by token");
    while (this.#left > 0) {
      this.#left--;
      if (refills.chance(REFILL_CHANCE)) await this.#refill(proc).catch((error: unknown) => this.#expected(error));
      if (random.chance(0.03)) await this.#query(locks).catch((error: unknown) => this.#expected(error));
      if (this.options.steals && steals.chance(0.02))
        await this.#steal(locks, steals).catch((error: unknown) => this.#expected(error));
      await this.#round(tester, random, generator);
      await proc.sleep(random.between(0, this.options.holdMs));
    }
  }

  /** The tokens under which clients believe that they hold the lock right now. */
  believed(name: string, inside: Inside): bigint[] {
    return this.#holds.believed(name, inside);
  }

  died(client: number): void {
    this.#holds.died(client);
  }

  async #query(locks: ClusterLocks): Promise<void> {
    const snapshot = await locks.query(SOON);
    const both = faultOfHeld(snapshot);
    if (both !== undefined) this.#violated(12, both);
    const late = faultOfDelays(snapshot, this.options.mix.lockDelayMs);
    if (late !== undefined) this.#violated(8, late);
  }

  async #steal(locks: ClusterLocks, random: Random): Promise<void> {
    const name = random.pick(this.#names);
    const { held } = await locks.query({ ...SOON, names: [name], showsKept: random.chance(0.5) });
    const tokens = held.filter(() => random.chance(0.8)).map(({ token }) => token!);
    this.#holds.markStolen(name);
    await locks.steal(name, tokens, SOON).catch((error: unknown) => {
      // The cluster may still run an earlier feature level.
      if (!hasCode(error, "WrongMachine")) throw error;
    });
  }

  /**
   * A lock client refills its tokens only after millions of uses, so the workload sends the commands itself. Rule 13
   * checks them.
   */
  async #refill({ number, core }: ClientProcess): Promise<void> {
    const fields = { name: `refilled${number}`, xid: this.#nextXid++ };
    const wanted = { ...fields, mode: "exclusive", owner: "", how: "wait", keep: true, ageMs: 0 };
    const { token } = (await core.execute("locks", "acquire", wanted, SOON)) as { readonly token?: bigint };
    for (let times = 0; token !== undefined && times < 2; times++)
      await core.execute("locks", "refill", { ...fields, token }, SOON);
    await core.execute("locks", "cancel", fields, SOON);
  }

  async #round(tester: LockTester, random: Random, generator: RequestGenerator): Promise<void> {
    const requested = this.#requestOptions(random);
    const name = random.pick(this.#names);
    if (requested.steal) this.#holds.markStolen(name);
    // Only a request that waits can be aborted.
    const waits = !requested.steal && !requested.ifAvailable;
    const controller = waits && generator.isAbortable ? new AbortController() : undefined;
    const wanted = generator.generate(
      name,
      this.#names,
      controller ? { ...requested, signal: controller.signal } : requested,
    );
    const keepsPositionUntil = requested.ifAvailable ? this.#now() + ANSWER_MS : Number.POSITIVE_INFINITY;
    const wait = tester.waits.begin({ ...wanted, steals: requested.steal, keepsPositionUntil, controller });
    const done = generator.callsBack
      ? this.#request(tester, wanted, wait, random)
      : this.#acquire(tester, wanted, wait, random);
    if (controller !== undefined) void tester.waits.abort(wait, generator.abortAfterMs);
    await done;
  }

  #requestOptions(random: Random): RequestOptions {
    const mode: LockMode = random.chance(this.options.shared) ? "shared" : "exclusive";
    const steal = this.options.steals && mode === "exclusive" && random.chance(0.1);
    const ifAvailable = !steal && random.chance(0.15);
    const hasTimeout = !steal && !ifAvailable && random.chance(0.3);
    const timeout = hasTimeout ? { timeoutMs: random.between(1, random.pick([20, 200, 2000])) } : {};
    return { mode, steal, ifAvailable, ...timeout };
  }

  async #acquire(tester: LockTester, wanted: Wanted, wait: Wait, random: Random): Promise<void> {
    const askedAt = this.#now();
    const taken = await wanted.acquire().catch((error: unknown) => tester.waits.refused(wait, error));
    if (taken === null) tester.waits.declined(wait);
    if (taken == null) return;
    this.#witness.met(`${wanted.kind} taken`);
    const holds = this.#take(tester, taken, wait, askedAt);
    await this.#stay(tester, taken, holds, random);
    const released = taken.release();
    tester.waits.abortOne();
    await released.catch((error: unknown) => this.#expected(error));
  }

  async #request(tester: LockTester, wanted: Wanted, wait: Wait, random: Random): Promise<void> {
    const askedAt = this.#now();
    const check = new CallbackCheck(random.pick(ENDINGS), wanted.endsWithLoss, this.#violated, this.#witness);
    const callback = (taken: Taken | null): unknown => {
      this.#witness.met(`${wanted.kind} called back`);
      const holds = taken === null ? [] : this.#take(tester, taken, wait, askedAt);
      if (taken === null) tester.waits.declined(wait);
      check.begin(holds);
      if (taken !== null && !check.isShort)
        return this.#stay(tester, taken, holds, random)
          .then((isHeld) => (isHeld ? undefined : check.goesOn(tester.proc.sleep)))
          .then(() => check.end());
      this.#holds.act(holds);
      this.#holds.leave(holds);
      return check.end();
    };
    await check.judge(wanted.request(callback)).catch((error: unknown) => tester.waits.refused(wait, error));
  }

  #take({ proc, waits }: LockTester, taken: Taken, wait: Wait, askedAt: number): readonly Hold[] {
    const holds = this.#holds.take(proc.number, taken, this.#now() > askedAt);
    waits.granted(wait, holds, this.#now());
    return holds;
  }

  /** Acts for a while, and returns whether the locks were held throughout. */
  async #stay({ proc }: LockTester, taken: Taken, holds: readonly Hold[], random: Random): Promise<boolean> {
    let isHeld = true;
    for (let acts = random.integer(1, 3); acts > 0; acts--) {
      isHeld = this.#holds.act(holds);
      if (!isHeld) break;
      if (taken.prolong !== undefined && random.chance(0.5)) await taken.prolong();
      await proc.sleep(random.between(0, this.options.holdMs));
    }
    this.#holds.leave(holds);
    return isHeld;
  }

  #expected(error: unknown): void {
    if (!isRefusal(error)) this.#violated(12, `a lock client was given ${String(error)}`);
  }
}
