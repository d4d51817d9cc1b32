/**
 * The lock tester as a load: tasks that take locks, act while they hold them, and give them back. At every act nobody else
 * may believe to hold the same lock.
 * @module
 */
import type { LockMode } from "../../locks/client/types.ts";
import { ClusterLocks } from "../../locks/cluster-locks.ts";
import type { LockNotice } from "../../locks/machine/words.ts";
import type { Random } from "../world/random.ts";
import type { Inside } from "./believers.ts";
import type { ClientLife, Witness } from "./contract.ts";
import type { Violated } from "./lock-checks.ts";
import { Errand, MANNERS } from "./lock-errand.ts";
import { type Hold, Holds, type Taken } from "./lock-holds.ts";
import { faultOfDelays, faultOfHeld } from "./lock-looks.ts";
import type { Wanted } from "./lock-request.ts";
import { isRefusal, type Wait, Waits } from "./lock-waits.ts";
import { type Asking, type LockWishes, Wishing } from "./lock-wishes.ts";

export interface LockingOptions {
  /** How often all tasks together take a lock. */
  readonly rounds: number;
  readonly names: number;
  /** Milliseconds that a lock is held, at most. */
  readonly holdMs: number;
  readonly shared: number;
  readonly steals: boolean;
  /** How many of the clients keep locks, and how. */
  readonly cache: {
    readonly share: number;
    readonly size: number;
    readonly idleMs: number;
  };
  readonly wishes: LockWishes;
}

/** A client of the lock tester, in one life. */
export interface LockTester {
  readonly life: ClientLife;
  readonly locks: ClusterLocks;
  readonly waits: Waits;
}

/** Of the rounds, how many begin with more tokens for a kept lock. */
const REFILLS = 0.02;
const SOON = { timeoutMs: 2000 };
/** So long at least a request is waited for that asks whether others use what they keep: a second, by a clock that may run fast. */
const ANSWER_MS = 900;
/** No lock client ever comes to such numbers here. */
const FIRST_XID = 1_000_000_000;

export class Locking {
  readonly options: LockingOptions;
  readonly #now: () => number;
  readonly #violated: Violated;
  readonly #witness: Witness;
  readonly #holds: Holds;
  readonly #names: readonly string[];
  #nextXid = FIRST_XID;
  #left: number;

  constructor(options: LockingOptions, now: () => number, violated: Violated, witness: Witness) {
    this.options = options;
    this.#left = options.rounds;
    this.#now = now;
    this.#violated = violated;
    this.#witness = witness;
    this.#holds = new Holds(options.wishes.permits, violated, witness);
    this.#names = Array.from({ length: options.names }, (_, index) => `lock${index + 1}`);
  }

  get left(): number {
    return this.#left;
  }

  /** A client begins a life. Its locks may be kept after use. */
  connect(life: ClientLife, random: Random): LockTester {
    const { share, size, idleMs } = this.options.cache;
    // Most clients cache from the first use, so that short runs exercise the cache.
    const minReuses = random.pick([0, 0, 0, 1]);
    const { core, sleep } = life;
    core.onNotice("locks", (notice) => this.#holds.noticed(notice as LockNotice));
    const locks = new ClusterLocks(core, { cache: random.chance(share) && { size, idleMs, minReuses } });
    return {
      life,
      locks,
      waits: new Waits(this.#violated, this.#witness, sleep, (name) => this.#holds.wasRobbed(name)),
    };
  }

  async lane(tester: LockTester, random: Random): Promise<void> {
    const { life, locks } = tester;
    const wishing = new Wishing(this.options.wishes, random.fork("wishes"), locks, life.core.environment);
    const refills = random.fork("refills");
    while (this.#left > 0) {
      this.#left--;
      if (refills.chance(REFILLS)) await this.#refill(life).catch((error: unknown) => this.#expected(error));
      if (random.chance(0.03)) await this.#look(locks).catch((error: unknown) => this.#expected(error));
      await this.#round(tester, random, wishing);
      await life.sleep(random.between(0, this.options.holdMs));
    }
  }

  /** The tokens under which clients believe to hold the lock at this moment. */
  believed(name: string, inside: Inside): bigint[] {
    return this.#holds.believed(name, inside);
  }

  /** A dead client believes nothing. */
  died(client: number): void {
    this.#holds.died(client);
  }

  async #look(locks: ClusterLocks): Promise<void> {
    const snapshot = await locks.query(SOON);
    const both = faultOfHeld(snapshot);
    if (both !== undefined) this.#violated(12, both);
    const late = faultOfDelays(snapshot, this.options.wishes.lockDelayMs);
    if (late !== undefined) this.#violated(8, late);
  }

  /** A lock client asks for more tokens after millions of uses only: so they are asked for by hand. The ledger looks at them. */
  async #refill({ number, core }: ClientLife): Promise<void> {
    const said = { name: `refilled${number}`, xid: this.#nextXid++ };
    const wanted = { ...said, mode: "exclusive", owner: "", how: "wait", keep: true, ageMs: 0 };
    const { token } = (await core.execute("locks", "acquire", wanted, SOON)) as { readonly token?: bigint };
    for (let times = 0; token !== undefined && times < 2; times++)
      await core.execute("locks", "refill", { ...said, token }, SOON);
    await core.execute("locks", "cancel", said, SOON);
  }

  async #round(tester: LockTester, random: Random, wishing: Wishing): Promise<void> {
    const asking = this.#asking(random);
    const name = random.pick(this.#names);
    if (asking.steal) this.#holds.robs(name);
    // Who does not wait cannot take it back.
    const waits = !asking.steal && !asking.ifAvailable;
    const controller = waits && wishing.isRevocable ? new AbortController() : undefined;
    const wanted = wishing.draw(name, this.#names, controller ? { ...asking, signal: controller.signal } : asking);
    const keepsItUntil = asking.ifAvailable ? this.#now() + ANSWER_MS : Number.POSITIVE_INFINITY;
    const wait = tester.waits.begin({ ...wanted, steals: asking.steal, keepsItUntil, controller });
    const done = wishing.callsBack
      ? this.#request(tester, wanted, wait, random)
      : this.#acquire(tester, wanted, wait, random);
    if (controller !== undefined) void tester.waits.takeBack(wait, wishing.patience);
    await done;
  }

  #asking(random: Random): Asking {
    const mode: LockMode = random.chance(this.options.shared) ? "shared" : "exclusive";
    const steal = this.options.steals && mode === "exclusive" && random.chance(0.1);
    const ifAvailable = !steal && random.chance(0.15);
    const isImpatient = !steal && !ifAvailable && random.chance(0.3);
    const timeout = isImpatient ? { timeoutMs: random.between(1, random.pick([20, 200, 2000])) } : {};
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
    tester.waits.takeOneBack();
    await released.catch((error: unknown) => this.#expected(error));
  }

  async #request(tester: LockTester, wanted: Wanted, wait: Wait, random: Random): Promise<void> {
    const askedAt = this.#now();
    const errand = new Errand(random.pick(MANNERS), wanted.endsWithLoss, this.#violated, this.#witness);
    const callback = (taken: Taken | null): unknown => {
      this.#witness.met(`${wanted.kind} called back`);
      const holds = taken === null ? [] : this.#take(tester, taken, wait, askedAt);
      if (taken === null) tester.waits.declined(wait);
      errand.begin(holds);
      if (taken !== null && !errand.isShort)
        return this.#stay(tester, taken, holds, random)
          .then((isHeld) => (isHeld ? undefined : errand.goesOn(tester.life.sleep)))
          .then(() => errand.end());
      this.#holds.act(holds);
      this.#holds.leave(holds);
      return errand.end();
    };
    await errand.judge(wanted.request(callback)).catch((error: unknown) => tester.waits.refused(wait, error));
  }

  #take({ life, waits }: LockTester, taken: Taken, wait: Wait, askedAt: number): readonly Hold[] {
    const holds = this.#holds.take(life.number, taken, this.#now() > askedAt);
    waits.granted(wait, holds, this.#now());
    return holds;
  }

  /** Acts for a while; whether it had all of it until the end. */
  async #stay({ life }: LockTester, taken: Taken, holds: readonly Hold[], random: Random): Promise<boolean> {
    let isHeld = true;
    for (let acts = random.integer(1, 3); acts > 0; acts--) {
      isHeld = this.#holds.act(holds);
      if (!isHeld) break;
      if (taken.prolong !== undefined && random.chance(0.5)) await taken.prolong();
      await life.sleep(random.between(0, this.options.holdMs));
    }
    this.#holds.leave(holds);
    return isHeld;
  }

  #expected(error: unknown): void {
    if (!isRefusal(error)) this.#violated(12, `a lock client was given ${String(error)}`);
  }
}
