/**
 * A request for several locks, granted together. At the cluster there is a claim for each, and they are granted in one
 * step; here they are the holder's when the news of all of them has come.
 * @module
 */
import type { SessionId } from "../../protocol/session.ts";
import type { Claim, ClaimWaiter, Use } from "./claim.ts";
import type { GroupTerms } from "./options.ts";
import { type Desk, LineRequest, type Outcome, releaseAll } from "./request.ts";

export class GroupRequest extends LineRequest {
  readonly #terms: GroupTerms;
  readonly #outcome: Outcome<readonly Use[]>;
  #attempt: Attempt | undefined;

  constructor(terms: GroupTerms, desk: Desk, outcome: Outcome<readonly Use[]>) {
    super(terms, desk, outcome.isCallback);
    this.#terms = terms;
    this.#outcome = outcome;
  }

  get names(): readonly string[] {
    return this.#terms.names;
  }

  protected get how(): GroupTerms["how"] {
    return this.#terms.how;
  }

  /** Only what it can have at once: whoever waits for several locks holds none of them meanwhile. */
  isDecidedHere(): boolean {
    const { cache } = this.desk;
    if (cache.areFree(this.#terms)) return true;
    cache.withdrawAll(this.names);
    return false;
  }

  decideHere(): void {
    const uses = this.desk.cache.takeAll(this.#terms);
    if (uses === undefined) this.desk.line.rejoin(this);
    else this.#granted(uses);
  }

  claim(session: SessionId): void {
    if (this.isOver) return;
    const attempt = new Attempt(this.names.length, this.place, {
      granted: (uses) => this.#granted(uses),
      unavailable: () => this.unavailable(),
      failed: (error) => this.#failed(attempt, error),
      again: () => this.#again(attempt),
    });
    this.#attempt = attempt;
    attempt.claims = this.desk.claims.openAll(session, this.#terms, this.ageMs, attempt.waiters);
  }

  failed(error: unknown): void {
    this.settle();
    this.#outcome.failed(error);
  }

  protected tellUnavailable(): void {
    this.#outcome.granted(undefined);
  }

  protected letGo(): void {
    this.#letGoOf(this.#attempt);
  }

  #granted(uses: readonly Use[]): void {
    this.grant(uses, () => this.#outcome.granted(uses));
  }

  #failed(attempt: Attempt, error: unknown): void {
    this.#letGoOf(attempt);
    this.failed(error);
  }

  #again(attempt: Attempt): void {
    this.#letGoOf(attempt);
    this.desk.line.rejoin(this);
  }

  #letGoOf(attempt: Attempt | undefined): void {
    if (attempt === undefined) return;
    this.#attempt = undefined;
    attempt.isOver = true;
    for (const claim of attempt.claims) this.desk.claims.letGo(claim);
    releaseAll(attempt.uses);
  }
}

/** What becomes of an attempt; one of these is called, once. */
interface AttemptOutcome {
  granted(uses: readonly Use[]): void;
  unavailable(): void;
  failed(error: unknown): void;
  again(): void;
}

/** The claims of one session for a group. The first news that it fails is the end of all of them. */
class Attempt {
  claims: readonly Claim[] = [];
  readonly uses: (Use | undefined)[];
  readonly waiters: readonly ClaimWaiter[];
  isOver = false;
  readonly #outcome: AttemptOutcome;

  constructor(size: number, place: number, outcome: AttemptOutcome) {
    this.#outcome = outcome;
    this.uses = Array.from({ length: size });
    this.waiters = Array.from({ length: size }, (_, index) => this.#waiter(index, place));
  }

  #waiter(index: number, place: number): ClaimWaiter {
    return {
      place,
      granted: (use) => this.#granted(index, use),
      unavailable: () => this.#end(() => this.#outcome.unavailable()),
      failed: (error) => this.#end(() => this.#outcome.failed(error)),
      again: () => this.#end(() => this.#outcome.again()),
    };
  }

  #granted(index: number, use: Use): void {
    if (this.isOver) return;
    this.uses[index] = use;
    // If it is lost before the others are heard of, they say so if its session is over; if it was stolen they come.
    const uses = this.uses.filter((one) => one !== undefined);
    if (uses.length === this.uses.length) this.#end(() => this.#outcome.granted(uses));
  }

  #end(tell: () => void): void {
    if (this.isOver) return;
    this.isOver = true;
    tell();
  }
}
