/**
 * A client's claim to a lock, and the uses that are made of it.
 * @module
 */

import { type CheckedController, checkedController } from "../../client/checked-signal.ts";
import type { Timer } from "../../protocol/environment.ts";
import type { ViewstampError } from "../../protocol/errors.ts";
import type { SessionId } from "../../protocol/session.ts";
import type { LockMode } from "../machine/messages.ts";
import { shownName } from "../machine/names.ts";
import { releasedError } from "./errors.ts";
import { showFields } from "./inspect.ts";
import type { LockSpec } from "./options.ts";
import type { AcquiredLock } from "./types.ts";

/** Whoever waits for a lock; told one of these once. */
export interface ClaimWaiter {
  /** Among those of the same client, in the order they asked. */
  readonly position: number;
  granted(use: Use): void;
  /** The lock was not free, and the request asked not to wait. */
  unavailable(): void;
  failed(error: unknown): void;
  /** It has to stand in line anew: the session ended, or the lock is no longer this client's to hand out. */
  again(): void;
}

/** A kept lock in service, and those of this client that wait for it: they need no server for that. */
export interface CacheEntry {
  readonly claim: Claim;
  readonly waiting: LocalWaiter[];
  /** In which round of the idle clock it was used last. */
  usedIn: number;
  /** More tokens are on their way. */
  isRefilling: boolean;
  /** One after the other is let in: whoever gives the lock back at once does not let in the next himself. */
  isGranting: boolean;
}

/** A request that can wait for a kept lock. */
export interface LocalWaiter extends ClaimWaiter {
  readonly spec: LockSpec;
  /** For how long it has waited. */
  readonly ageMs: number;
  /** Where it waits. */
  cacheEntry: CacheEntry | undefined;
  /** It has waited for a use to end, and its turn has come. */
  grantedAfterWait(use: Use): void;
}

/**
 * - `acquiring`: asked for, and not known to be granted; perhaps in line.
 * - `locked`: granted, and in use.
 * - `free`: granted, kept, and not in use: a cached lock.
 * - `releasing`: on its way back; but for a steal nothing that is said about it matters any more.
 * - `none`: the cluster knows of no such claim, or will not when it reads on.
 */
export type ClaimState = "acquiring" | "locked" | "free" | "releasing" | "none";

/** Whoever speaks with the cluster about claims. */
export interface ClaimOwner {
  /** Whether the cluster cannot have given the lock to another by now. Looks at the clock. */
  isTrusted(claim: Claim): boolean;
  /** Until when the claim's session can be relied on. Reads the clock. */
  trustedUntil(claim: Claim): number;
  /** Ends a use that its holder has found to be lost before anyone said so. */
  distrust(use: Use): void;
  /** Ends a use that has lasted for as long as its holder wanted it at most. */
  overdue(use: Use): void;
  /** By `environment.now()`. */
  now(): number;
  /** A timer that keeps no process alive. */
  setTimer(ms: number, callback: () => void): Timer;
  /** Ends a use; a promise if others cannot have the lock at once, as far as this use was in their way. */
  giveBack(use: Use): Promise<void> | undefined;
}

/** One request at the cluster, and the tenure that it becomes. */
export class Claim {
  readonly keeper: ClaimOwner;
  readonly name: string;
  readonly mode: LockMode;
  readonly session: SessionId;
  readonly xid: number;
  state: ClaimState;
  /** Who waits for it; nobody once it is granted. */
  waiter: ClaimWaiter | undefined;
  /** Of whoever asked for it. */
  position = 0;
  /** Names the tenure, once it is granted. */
  token = 0n;
  /** Tokens for its uses: the first of them, how many there are, and how many are taken. */
  block = 0n;
  keep = 0;
  taken = 0;
  uses: Use[] = [];
  /** While it is this client's to hand out: where. Only then may it be free. */
  cacheEntry: CacheEntry | undefined = undefined;
  /** Said before the grant was heard of: it is to go back, and whether somebody waits for an answer. */
  revoked: "release" | "settle" | undefined = undefined;
  /** Its uses have become claims of their own: these; the cluster is being told. */
  settledAs: readonly Claim[] = [];
  /** It came to be by a settlement: whether the cluster knows of it. */
  settled: Promise<boolean> | undefined = undefined;
  /** The cluster was asked whether somebody does; that is not waited for any longer than this. */
  inquiryTimer: Timer | undefined = undefined;
  /** It was stolen before it was back. */
  wasStolen = false;
  /** Settles when a claim that is let go is back. */
  returned: Promise<void> | undefined = undefined;

  constructor(keeper: ClaimOwner, name: string, mode: LockMode, session: SessionId, xid: number, state: ClaimState) {
    this.keeper = keeper;
    this.name = name;
    this.mode = mode;
    this.session = session;
    this.xid = xid;
    this.state = state;
  }

  /** The claim must be granted, and have a token left. */
  addUse(mode: LockMode, now: number): Use {
    const use = new Use(this, mode, now);
    this.uses.push(use);
    this.state = "locked";
    return use;
  }
}

const DONE: Promise<void> = Promise.resolve();

type LossListener = (loss: ViewstampError) => void;

/** For how long a use may last. */
interface Limit {
  readonly until: number;
  readonly timer: Timer;
}

/**
 * From the grant of one request until its holder lets go: the lock in the holder's hands. It is made for every grant, also
 * of kept locks, so it is small; what most holders never ask for is made when it is asked for.
 */
export class Use implements AcquiredLock {
  static {
    showFields(Use, ({ name, mode, token }) => ({ name, mode, token }));
  }

  #claim: Claim;
  readonly #mode: LockMode;
  #since: number;
  readonly #block: bigint;
  readonly #tokenOffset: number;
  #end: "released" | ViewstampError | undefined = undefined;
  #controller: CheckedController | undefined = undefined;
  #lossListener: LossListener | undefined = undefined;
  #limit: Limit | undefined = undefined;

  /** Takes one of the claim's tokens. `now` by `environment.now()`; whole milliseconds are kept. */
  constructor(claim: Claim, mode: LockMode, now: number) {
    this.#claim = claim;
    this.#mode = mode;
    this.#since = Math.floor(now);
    this.#block = claim.block;
    this.#tokenOffset = claim.taken++;
  }

  get name(): string {
    return shownName(this.#claim.name);
  }

  get mode(): LockMode {
    return this.#mode;
  }

  get token(): bigint {
    return this.#block + BigInt(this.#tokenOffset);
  }

  get signal(): AbortSignal {
    this.#controller ??= checkedController(() => this.#check());
    this.#check();
    return this.#controller.signal;
  }

  /** What it stands on: another claim after a settlement. */
  get claim(): Claim {
    return this.#claim;
  }

  get age(): number {
    return Math.max(0, this.#claim.keeper.now() - this.#since);
  }

  /** Given back, or lost. */
  get isOver(): boolean {
    return this.#end !== undefined;
  }

  get stolenName(): string | undefined {
    return this.#claim.wasStolen ? this.name : undefined;
  }

  /** Why it is lost. */
  get loss(): ViewstampError | undefined {
    return typeof this.#end === "object" ? this.#end : undefined;
  }

  /** Here V8 knows the class, and need not look for a `then`: a tenth of what it costs to take a kept lock. */
  promised(): Promise<Use> {
    return Promise.resolve(this);
  }

  assertHeld(): void {
    this.checkExpiry();
    if (this.loss !== undefined) throw this.loss;
    if (this.isOver) throw releasedError(this.#claim.name, this.token);
  }

  release(): Promise<void> {
    return this.letGo() ?? DONE;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  /** Releases; a promise if others cannot have the lock at once. */
  letGo(): Promise<void> | undefined {
    return this.#claim.keeper.giveBack(this);
  }

  /** Finds out whether it is lost: its timer may not have had its turn yet. */
  checkExpiry(): void {
    const { keeper } = this.#claim;
    if (!this.isOver && !keeper.isTrusted(this.#claim)) keeper.distrust(this);
    if (this.#limit !== undefined && keeper.now() >= this.#limit.until) this.expire();
  }

  /** Has this called when the lock is lost before it was released, after its signal is aborted. */
  onLoss(listener: LossListener): void {
    this.#lossListener = listener;
  }

  /** It begins now, and is lost after so long. */
  limit(maxHoldMs: number): void {
    // It may be lost before its holder has it.
    if (this.isOver) return;
    const { keeper } = this.#claim;
    this.#since = Math.floor(keeper.now());
    const until = this.#since + maxHoldMs;
    const timer = keeper.setTimer(Math.max(0, until - keeper.now()), () => this.expire());
    this.#limit = { until, timer };
  }

  /** It has lasted for as long as its holder wanted it at most. */
  expire(): void {
    this.#claim.keeper.overdue(this);
  }

  /** Only the keeper of the claim ends a use, and moves it. */
  end(how: "released" | ViewstampError): void {
    this.#end ??= how;
    this.#limit?.timer.cancel();
  }

  notifyLoss(): void {
    if (this.loss === undefined) return;
    this.#controller?.abort(this.loss);
    this.#lossListener?.(this.loss);
  }

  moveTo(claim: Claim): void {
    this.#claim = claim;
  }

  /** Of several that are lost together each is over before one is told: whoever looks at another then is told at once. */
  #check(): void {
    this.checkExpiry();
    if (this.loss !== undefined) this.#controller?.abort(this.loss);
  }
}
