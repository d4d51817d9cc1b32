/**
 * Candidates that lead for a while and resign, observers of their elections, and callers of `runOnce`.
 * @module
 */

import type { ClusterLocks } from "../../../../../src/services/locks/cluster-locks.ts";
import type { Election, Leadership } from "../../../../../src/services/locks/recipes/election.ts";
import type { Leader } from "../../../../../src/services/locks/recipes/observer.ts";
import type { Violated } from "../../../../../src/testing/simulator/workload/contract.ts";
import type { Random } from "../../../../../src/testing/simulator/world/random.ts";
import type { Inside } from "../../rules/client-beliefs.ts";
import type { LockWitness } from "../../rules/lock-witness.ts";
import { isExpectedRefusal } from "./refusals.ts";
import { SingleFlightCalls } from "./single-flights.ts";

export interface ElectionPlan {
  /** How many times all clients together lead or observe. */
  readonly rounds: number;
  /** How many times they call `runOnce`, sometimes together with `singleFlight`. */
  readonly runs: number;
  readonly names: number;
  /** The longest time between two acts of a leader. */
  readonly termMs: number;
  /** The TTL of `runOnce` and `singleFlight`. */
  readonly ttlMs: number;
  /** The largest error of a clock's rate. */
  readonly drift: number;
}

interface Office {
  readonly client: number;
  readonly term: Leadership;
}

interface Run {
  readonly client: number;
  /** The claim was made after this time. */
  readonly askedAt: number;
}

const POLL_MS = 20;
/** The longest time that a client observes an election. */
const WATCH_MS = 500;
/** The longest pause between two calls of `runOnce`. */
const MAX_REST_MS = 100;
/** A leader with this many acts outlasts most session TTLs. */
const LONG_ACTS = 80;
const ANSWER_MS = 2_000;
/**
 * An election without candidates. Its name sorts directly before those with leaders, which exposes a lookup that
 * overruns.
 */
const VACANT = "chief0";
const VACANT_SHARE = 0.2;

export class Elections {
  readonly options: ElectionPlan;
  readonly #violated: Violated;
  readonly #witness: LockWitness;
  readonly #now: () => number;
  readonly #offices: Map<string, Set<Office>> = new Map();
  /** The greatest term that each election has had. `#seen` has the greatest that an observer has seen. */
  readonly #terms: Map<string, bigint> = new Map();
  readonly #seen: Map<string, bigint> = new Map();
  readonly #runs: Map<string, Run> = new Map();
  readonly #flights: SingleFlightCalls;
  #left: number;
  #runsLeft: number;

  constructor(options: ElectionPlan, now: () => number, violated: Violated, witness: LockWitness) {
    this.options = options;
    this.#left = options.rounds;
    this.#runsLeft = options.runs;
    this.#flights = new SingleFlightCalls(options.ttlMs, options.drift, now, violated, witness);
    this.#now = now;
    this.#violated = violated;
    this.#witness = witness;
  }

  get left(): number {
    return this.#left + this.#runsLeft;
  }

  async lane(client: number, locks: ClusterLocks, random: Random, sleep: (ms: number) => Promise<void>): Promise<void> {
    await Promise.all([
      this.#stand(client, locks, random, sleep),
      this.#schedule(client, locks, random.fork("runs"), sleep),
    ]);
  }

  async #schedule(
    client: number,
    locks: ClusterLocks,
    random: Random,
    sleep: (ms: number) => Promise<void>,
  ): Promise<void> {
    const flights = random.fork("flights");
    const fly = (): Promise<void> => this.#flights.call(locks, flights, sleep);
    while (this.#runsLeft > 0) {
      this.#runsLeft--;
      await Promise.all([this.#runOnce(client, locks, random), ...(flights.chance(0.4) ? [fly(), fly()] : [])]);
      await sleep(random.between(0, Math.min(this.options.ttlMs, MAX_REST_MS)));
    }
  }

  async #stand(
    client: number,
    locks: ClusterLocks,
    random: Random,
    sleep: (ms: number) => Promise<void>,
  ): Promise<void> {
    if (this.#left === 0) return;
    const name = `chief${random.integer(1, this.options.names)}`;
    const election = locks.elect(name);
    const observer = random.fork("onlooker");
    const observed = random.fork("vacant").chance(VACANT_SHARE) ? VACANT : name;
    let last: Leadership | undefined;
    while (this.#left > 0) {
      const term = election.leadership;
      if (term !== undefined && term !== last) {
        this.#left--;
        last = term;
        await this.#lead(client, election, term, random, sleep);
      } else if (random.chance(0.1)) {
        this.#left--;
        await (observer.chance(0.5) ? this.#query(locks, name) : this.#observe(locks, observed, observer, sleep));
      }
      await sleep(random.between(1, POLL_MS));
    }
    await election.close().catch((error: unknown) => this.#expected(error));
  }

  /** The terms in which clients believe that they lead right now. */
  believed(name: string, inside: Inside): bigint[] {
    const offices = [...(this.#offices.get(name) ?? [])];
    return offices.filter(({ client, term }) => inside(client, () => leads(term))).map(({ term }) => term.term);
  }

  died(client: number): void {
    for (const offices of this.#offices.values())
      for (const office of [...offices]) if (office.client === client) offices.delete(office);
  }

  async #lead(
    client: number,
    { name }: Election,
    term: Leadership,
    random: Random,
    sleep: (ms: number) => Promise<void>,
  ): Promise<void> {
    const office = { client, term };
    this.#takes(name, office);
    // Some leaders stay long enough for a fault to end their session.
    const longer = random.chance(0.03) ? LONG_ACTS : 0;
    for (let acts = random.integer(1, 4) + longer; acts > 0 && this.#acts(name, office); acts--)
      await sleep(longer > 0 ? POLL_MS : random.between(0, this.options.termMs));
    this.#offices.get(name)?.delete(office);
    // Some leaders never resign.
    if (random.chance(0.8)) await term.resign().catch((error: unknown) => this.#expected(error));
  }

  #takes(name: string, office: Office): void {
    const before = this.#terms.get(name) ?? -1n;
    const { term } = office.term;
    if (term <= before && leads(office.term)) this.#violated(13, `term ${term} of ${name} comes after ${before}`);
    if (term > before) this.#terms.set(name, term);
    let offices = this.#offices.get(name);
    if (offices === undefined) this.#offices.set(name, (offices = new Set()));
    offices.add(office);
  }

  /** Returns whether the client still believes that it leads. If so, no other client may. */
  #acts(name: string, { client, term }: Office): boolean {
    if (!leads(term)) {
      if (!term.signal.aborted)
        this.#violated(13, `term ${term.term} of ${name} is lost, and its signal is not aborted`);
      return false;
    }
    this.#witness.acts(client, name, term.term);
    for (const other of this.#offices.get(name) ?? []) {
      if (other.term === term || !leads(other.term)) continue;
      const both = `client ${client} (term ${term.term}) and client ${other.client} (term ${other.term.term})`;
      this.#violated(12, `${both} both lead ${name}`);
    }
    return true;
  }

  /** A query must never show an older term than any client saw before. */
  async #query(locks: ClusterLocks, name: string): Promise<void> {
    const before = this.#seen.get(name) ?? -1n;
    try {
      const { held } = await locks.query({ timeoutMs: ANSWER_MS });
      const leaders = held.filter((one) => one.name === name);
      if (leaders.length > 1) this.#violated(12, `${leaders.length} clients are shown to lead ${name}`);
      const [leader] = leaders;
      if (leader?.token !== undefined) this.#sees(name, leader.token, leader.clientId, before);
    } catch (error) {
      this.#expected(error);
    }
  }

  /** Like `#query`, but follows the changes for a while. */
  async #observe(
    locks: ClusterLocks,
    name: string,
    random: Random,
    sleep: (ms: number) => Promise<void>,
  ): Promise<void> {
    const end = new AbortController();
    void sleep(random.between(0, WATCH_MS)).then(() => end.abort());
    const leaders = locks.observe(name, { intervalMs: random.integer(10, 200), signal: end.signal });
    let last: Leader | undefined | "nothing" = "nothing";
    for (;;) {
      const before = this.#seen.get(name) ?? -1n;
      const { done, value: leader } = await leaders.next();
      if (done === true) return;
      if (last !== "nothing" && last?.term === leader?.term)
        this.#violated(13, `an observer is told again that ${last?.term ?? "nobody"} leads ${name}`);
      if (leader !== undefined) this.#sees(name, leader.term, leader.clientId, before);
      this.#witness.met(leader === undefined ? "observed without a leader" : "observed with a leader");
      last = leader;
    }
  }

  /** A leader that is shown must have had that term, and no later term may have been shown before. */
  #sees(name: string, term: bigint, session: string, before: bigint): void {
    this.#witness.sees(name, term, session);
    if (term < before) this.#violated(13, `${name} is shown with term ${term} after ${before}`);
    if (term > (this.#seen.get(name) ?? -1n)) this.#seen.set(name, term);
  }

  /**
   * Two runs were claimed at least `ttlMs` of replicated time apart, which is no faster than the fastest clock. A run
   * starts while its claim lasts. So the later run starts more than `ttlMs` after the earlier one was requested.
   */
  async #runOnce(client: number, locks: ClusterLocks, random: Random): Promise<void> {
    const { ttlMs, drift } = this.options;
    const key = `job${random.integer(1, 2)}`;
    const askedAt = this.#now();
    try {
      await locks.runOnce(key, { ttlMs }, () => {
        const last = this.#runs.get(key);
        const apartMs = last === undefined ? ttlMs : this.#now() - last.askedAt;
        if (apartMs < ttlMs * (1 - 2 * drift))
          this.#violated(9, `${key} is run by clients ${last?.client} and ${client} within ${apartMs} ms`);
        this.#runs.set(key, { client, askedAt });
      });
    } catch (error) {
      this.#expected(error);
    }
  }

  #expected(error: unknown): void {
    if (isExpectedRefusal(error)) return;
    this.#violated(12, `a candidate or an onlooker was given ${String(error)}`);
  }
}

function leads(term: Leadership): boolean {
  try {
    term.assertLeading();
    return true;
  } catch {
    return false;
  }
}
