/**
 * A request for several locks. The cluster grants their claims in one step, and the holder gets them once all grants
 * have arrived.
 * @module
 */
import type { SessionId } from "../../../kernel/protocol/session.ts";
import type { Claim, ClaimWaiter, Use } from "./claim.ts";
import type { GroupSpec } from "./options.ts";
import { type Outcome, type RequestContext, releaseAll, ScheduledRequest } from "./request.ts";

export class GroupRequest extends ScheduledRequest {
  readonly #spec: GroupSpec;
  readonly #outcome: Outcome<readonly Use[]>;
  #attempt: GroupAttempt | undefined;

  constructor(spec: GroupSpec, context: RequestContext, outcome: Outcome<readonly Use[]>) {
    super(spec, context, outcome.isCallback);
    this.#spec = spec;
    this.#outcome = outcome;
  }

  get names(): readonly string[] {
    return this.#spec.names;
  }

  protected get how(): GroupSpec["how"] {
    return this.#spec.how;
  }

  /** The cache serves a group only if all its locks are idle, because a waiting group must hold none of them. */
  isDecidedHere(): boolean {
    const { cache } = this.context;
    if (cache.areFree(this.#spec)) return true;
    cache.withdrawAll(this.names);
    return false;
  }

  decideHere(): void {
    this.#granted(this.context.cache.takeAll(this.#spec));
  }

  claim(session: SessionId): void {
    const attempt = new GroupAttempt(this.names.length, this.position, {
      granted: (uses) => this.#granted(uses),
      unavailable: () => this.unavailable(),
      failed: (error) => this.#failed(attempt, error),
      again: () => this.#again(attempt),
    });
    this.#attempt = attempt;
    attempt.claims = this.context.claims.openAll(session, this.#spec, this.ageMs, attempt.waiters);
  }

  failed(error: unknown): void {
    this.settle();
    this.#outcome.failed(error);
  }

  protected reportUnavailable(): void {
    this.#outcome.granted(undefined);
  }

  protected letGo(): void {
    this.#letGoOf(this.#attempt);
  }

  #granted(uses: readonly Use[]): void {
    this.grant(uses, () => this.#outcome.granted(uses));
  }

  #failed(attempt: GroupAttempt, error: unknown): void {
    this.#letGoOf(attempt);
    this.failed(error);
  }

  #again(attempt: GroupAttempt): void {
    this.#letGoOf(attempt);
    this.context.scheduler.rejoin(this);
  }

  #letGoOf(attempt: GroupAttempt | undefined): void {
    if (attempt === undefined) return;
    this.#attempt = undefined;
    attempt.isOver = true;
    for (const claim of attempt.claims) this.context.claims.letGo(claim);
    releaseAll(attempt.uses);
  }
}

/** Exactly one of these methods is called. */
interface AttemptOutcome {
  granted(uses: readonly Use[]): void;
  unavailable(): void;
  failed(error: unknown): void;
  again(): void;
}

/** The claims of a group in one session. The first failure of a claim ends the attempt. */
class GroupAttempt {
  claims: readonly Claim[] = [];
  readonly uses: (Use | undefined)[];
  readonly waiters: readonly ClaimWaiter[];
  isOver = false;
  readonly #outcome: AttemptOutcome;

  constructor(size: number, position: number, outcome: AttemptOutcome) {
    this.#outcome = outcome;
    this.uses = Array.from({ length: size });
    this.waiters = Array.from({ length: size }, (_, index) => this.#waiter(index, position));
  }

  #waiter(index: number, position: number): ClaimWaiter {
    return {
      position,
      granted: (use) => this.#granted(index, use),
      unavailable: () => this.#end(() => this.#outcome.unavailable()),
      failed: (error) => this.#end(() => this.#outcome.failed(error)),
      again: () => this.#end(() => this.#outcome.again()),
    };
  }

  #granted(index: number, use: Use): void {
    if (this.isOver) return;
    this.uses[index] = use;
    // An early loss needs no handling here. A lost session also ends the other claims, and after a steal their grants
    // still arrive.
    const uses = this.uses.filter((one) => one !== undefined);
    if (uses.length === this.uses.length) this.#end(() => this.#outcome.granted(uses));
  }

  #end(deliver: () => void): void {
    if (this.isOver) return;
    this.isOver = true;
    deliver();
  }
}
