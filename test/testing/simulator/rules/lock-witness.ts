/**
 * The client side of rule 13: workloads report what their clients rely on, and the lock model says whether they may.
 * @module
 */
import type { Violated } from "../../../../src/testing/simulator/workload/contract.ts";
import { isHeldUnder, type LockModel, wasHeldUnder } from "./lock-model.ts";

export class LockWitness {
  readonly #model: LockModel;
  readonly #violated: Violated;

  constructor(model: LockModel, violated: Violated) {
    this.#model = model;
    this.#violated = violated;
  }

  get outageMs(): number {
    return this.#model.outageMs;
  }

  /** A client acts under a lock that it believes it holds. */
  acts(client: number, name: string, token: bigint): void {
    const lock = this.#model.named(name);
    if (lock !== undefined && !isHeldUnder(lock, token))
      this.#violated(13, `client ${client} acts under ${name} with token ${token}, and its grant has ended`);
  }

  /** A client makes a call in a session that it believes is alive. */
  relies(client: number, session: string): void {
    if (this.#model.ended.has(session))
      this.#violated(13, `client ${client} relies on session ${session}, which is over`);
  }

  /** A query has shown a client the holder of a lock. */
  sees(name: string, token: bigint, session: string): void {
    if (!wasHeldUnder(this.#model.named(name), token, session))
      this.#violated(13, `session ${session} is shown to hold ${name} with token ${token}, and never did`);
  }

  /** Counts an event for the coverage report. */
  met(what: string): void {
    this.#model.count(what);
  }
}
