/**
 * Tracks the locks that clients hold. A client that acts under a lock must have no conflicting holder, and tokens must
 * increase.
 * @module
 */

import { Use } from "../../../../../src/services/locks/client/claim.ts";
import type { Lock } from "../../../../../src/services/locks/client/types.ts";
import type { LockNotice } from "../../../../../src/services/locks/machine/messages.ts";
import type { Violated } from "../../../../../src/testing/simulator/workload/contract.ts";
import type { Inside } from "../../rules/client-beliefs.ts";
import type { LockWitness } from "../../rules/lock-witness.ts";

/** The locks that one round holds. */
export interface Taken {
  /** With the names that the cluster uses. */
  readonly locks: readonly { readonly name: string; readonly lock: Lock }[];
  readonly maxHoldMs: number | undefined;
  /** Extends a lock that has a time limit. */
  prolong?(): Promise<void>;
}

export interface Hold {
  readonly client: number;
  /** The name that the cluster uses. */
  readonly name: string;
  readonly lock: Lock;
  readonly maxHoldMs: number | undefined;
}

/** The tokens that clients have seen for one lock. */
interface Tokens {
  readonly seen: Set<bigint>;
  exclusive: bigint;
  any: bigint;
}

export class Holds {
  readonly #permits: number;
  readonly #violated: Violated;
  readonly #witness: LockWitness;
  readonly #holds: Map<string, Set<Hold>> = new Map();
  readonly #tokens: Map<string, Tokens> = new Map();
  readonly #stolen: Set<string> = new Set();
  /** The grants whose client has been notified of a steal, by name and token. */
  readonly #notifiedStolen: Set<string> = new Set();

  /** `permits` is the size of the workload's semaphore. */
  constructor(permits: number, violated: Violated, witness: LockWitness) {
    this.#permits = permits;
    this.#violated = violated;
    this.#witness = witness;
  }

  /** The tokens under which clients believe that they hold the lock right now. */
  believed(name: string, inside: Inside): bigint[] {
    const holds = [...this.#of(name)];
    return holds.filter((hold) => inside(hold.client, () => believes(hold))).map(({ lock }) => lock.token);
  }

  died(client: number): void {
    for (const holds of this.#holds.values())
      for (const hold of [...holds]) if (hold.client === client) holds.delete(hold);
  }

  /** From now on, a client may hold this lock without knowing yet that it was stolen. */
  markStolen(name: string): void {
    this.#stolen.add(name);
  }

  wasStolen(name: string): boolean {
    return this.#stolen.has(name);
  }

  noticed({ type, name, ...fields }: LockNotice): void {
    if (type === "stolen" && "token" in fields) this.#notifiedStolen.add(`${name} ${fields.token}`);
  }

  /** `hasWaited` says that the grant came from the cluster instead of the cache. */
  take(client: number, { locks, maxHoldMs }: Taken, hasWaited: boolean): readonly Hold[] {
    const holds = locks.map((one): Hold => ({ client, ...one, maxHoldMs }));
    for (const hold of holds) this.#takes(hold, hasWaited);
    return holds;
  }

  /** Returns whether the client still believes that it holds them all. If so, no conflicting holder may. */
  act(holds: readonly Hold[]): boolean {
    return holds.every((hold) => this.#acts(hold));
  }

  leave(holds: readonly Hold[]): void {
    for (const hold of holds) this.#of(hold.name).delete(hold);
  }

  /**
   * A grant's token must be new, and greater than all that it excludes. A client that waited for the grant may rely on
   * it without reading its clock, which `signal` would do. A cached lock is exempt: its clock check may be a
   * millisecond old, and the host may have been suspended since.
   */
  #takes(hold: Hold, hasWaited: boolean): void {
    const { name } = hold;
    const { mode, token } = hold.lock;
    this.#of(name).add(hold);
    const mayRely = hasWaited && hold.lock instanceof Use && !hold.lock.isOver;
    if (!hold.lock.signal.aborted || mayRely) this.#witness.acts(hold.client, name, token);
    let tokens = this.#tokens.get(name);
    if (tokens === undefined) this.#tokens.set(name, (tokens = { seen: new Set(), exclusive: -1n, any: -1n }));
    if (tokens.seen.has(token)) this.#violated(13, `token ${token} of ${name} is given out twice`);
    const bound = mode === "exclusive" ? tokens.any : tokens.exclusive;
    if (token <= bound && !this.#stolen.has(name) && believes(hold))
      this.#violated(13, `token ${token} of ${name} (${mode}) comes after ${bound}`);
    tokens.seen.add(token);
    if (token > tokens.any) tokens.any = token;
    if (mode === "exclusive" && token > tokens.exclusive) tokens.exclusive = token;
  }

  #acts(hold: Hold): boolean {
    if (!believes(hold)) {
      if (!hold.lock.signal.aborted) this.#violated(13, `${hold.lock.name} is lost and its signal is not aborted`);
      return false;
    }
    const { name, maxHoldMs = Number.POSITIVE_INFINITY } = hold;
    const { mode, token, age } = hold.lock;
    if (age >= maxHoldMs) this.#violated(13, `${name} is held for ${age} ms, and ${maxHoldMs} was the most`);
    this.#witness.acts(hold.client, name, token);
    if (this.#notifiedStolen.has(`${name} ${token}`))
      this.#violated(
        13,
        `client ${hold.client} acts under ${name} with token ${token}, and was told that it was stolen`,
      );
    if (this.#stolen.has(name)) return true;
    this.#checkPermits(name);
    for (const other of this.#of(name)) {
      if (other === hold || (mode === "shared" && other.lock.mode === "shared") || !believes(other)) continue;
      this.#violated(
        12,
        `client ${hold.client} (${mode}, token ${token}) and client ${other.client} (${other.lock.mode}, token ${other.lock.token}) both hold ${name}`,
      );
    }
    return true;
  }

  #checkPermits(name: string): void {
    if (name.startsWith("lock")) return;
    const count = [...this.#of(name)].filter(believes).length;
    if (count > this.#permits) this.#violated(12, `${count} clients hold ${name}, which has ${this.#permits} permits`);
  }

  #of(name: string): Set<Hold> {
    let holds = this.#holds.get(name);
    if (holds === undefined) this.#holds.set(name, (holds = new Set()));
    return holds;
  }
}

export function believes({ lock }: Hold): boolean {
  try {
    lock.assertHeld();
    return true;
  } catch {
    return false;
  }
}
