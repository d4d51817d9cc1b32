/**
 * Sends the lock client's commands in order, a bounded number at a time. A command is retried until it is done or its
 * session ends. Every lock command is idempotent within its session.
 * @module
 */

import { Backoff } from "../../../kernel/client/connection/backoff.ts";
import type { ClientCore } from "../../../kernel/client/contract.ts";
import { type Order, type OrderOf, unordered } from "../../../kernel/client/order.ts";
import { isTransient } from "../../../kernel/client/retry.ts";
import type { Timer } from "../../../kernel/protocol/environment.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { MAX_TIMEOUT_MS } from "../../../kernel/protocol/option-checks.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import type { GrantId } from "../machine/messages.ts";
import { OrderedList } from "./ordered-list.ts";
import type { Turns } from "./turns.ts";

type LockCommand = "acquire" | "acquireAll" | "cancel" | "hurrySteal" | "inquire" | "refill" | "release" | "settle";

/**
 * Further commands wait here. Reaching the core's `maxOutstanding` would be an error, and other calls share that limit.
 */
const MAX_IN_FLIGHT = 256;

/** No other client can have the lock until these commands are done or the session ends. */
const RELEASING_COMMANDS: readonly LockCommand[] = ["cancel", "release", "settle"];

interface Command {
  readonly position: number;
  readonly session: SessionId;
  readonly command: LockCommand;
  readonly input: unknown;
  readonly isWanted: () => boolean;
  readonly orderOf: OrderOf;
  readonly resolve: (reply: unknown) => void;
  readonly reject: (error: unknown) => void;
}

export class CommandQueue {
  readonly #core: ClientCore;
  readonly #turns: Turns;
  readonly #backoff: Backoff;
  /** The unsent commands, by position. */
  #waiting: Command[] = [];
  #posted = 0;
  readonly #inFlight: OrderedList<Command> = new OrderedList();
  /** How many of those have had to wait in the core's `WriteQueue`. They must not keep other locks' commands back. */
  #deferred = 0;
  #pause: Timer | undefined;

  constructor(core: ClientCore, turns: Turns) {
    this.#core = core;
    this.#turns = turns;
    this.#backoff = new Backoff(core.environment);
  }

  /**
   * Sends a command after this turn, in the given session only. If `isWanted` returns `false` just before sending, the
   * command is dropped and its promise never settles.
   */
  post(
    session: SessionId,
    command: LockCommand,
    input: unknown,
    isWanted: () => boolean = always,
    orderOf: OrderOf = inLanesOfLocks,
  ): Promise<unknown> {
    this.#turns.assertOpen();
    return new Promise((resolve, reject) => {
      this.#waiting.push({ position: this.#posted++, session, command, input, isWanted, orderOf, resolve, reject });
      this.#turns.after(() => this.#send());
    });
  }

  /** The next holder must find what this one has written, even if it has not awaited that. */
  postRelease(session: SessionId, grant: GrantId, since: number): Promise<unknown> {
    const orderOf = (): Order => ({ ...inLanesOfLocks("release", grant), followsAll: true, since });
    return this.post(session, "release", grant, always, orderOf);
  }

  /** Returns a function that tests whether any command posted before this call is still unanswered. */
  backlog(): () => boolean {
    const end = this.#posted;
    return () => [...this.#inFlight, ...this.#waiting].some(({ position }) => position < end);
  }

  /** Rejects the unsent commands of a session that has ended. */
  endSession(session: SessionId): void {
    const over = this.#waiting.filter((post) => post.session === session);
    this.#waiting = this.#waiting.filter((post) => post.session !== session);
    for (const post of over) post.reject(sessionOver(session));
  }

  /** Rejects all unsent commands. The core then ends the session, which releases the locks. */
  close(): void {
    this.#pause?.cancel();
    this.#pause = undefined;
    for (const post of this.#waiting.splice(0)) post.reject(sessionOver(post.session));
  }

  #send(): void {
    while (this.#pause === undefined && this.#inFlight.size - this.#deferred < MAX_IN_FLIGHT) {
      const post = this.#waiting.shift();
      if (post === undefined) return;
      if (!post.isWanted()) continue;
      // The command's claim ended with its session, so the command must not open a new one.
      if (this.#core.session?.id !== post.session) post.reject(sessionOver(post.session));
      else this.#execute(post);
    }
  }

  #execute(post: Command): void {
    this.#inFlight.add(post);
    const { session, command, input, orderOf } = post;
    const options = { timeoutMs: MAX_TIMEOUT_MS, session };
    const deferred = this.#core.queue?.defer("locks", command, input, options, orderOf);
    if (deferred !== undefined) this.#deferred++;
    (deferred ?? this.#core.execute("locks", command, input, options, unordered)).then(
      (reply) => {
        this.#inFlight.remove(post);
        if (deferred !== undefined) this.#deferred--;
        this.#backoff.reset();
        post.resolve(reply);
        this.#send();
      },
      (error: unknown) => {
        this.#inFlight.remove(post);
        if (deferred !== undefined) this.#deferred--;
        if (isTransient(error) || (RELEASING_COMMANDS.includes(post.command) && isRefusal(error)))
          this.#sendLater(post);
        else post.reject(error);
        this.#send();
      },
    );
  }

  /** Puts a command back at its position, and pauses the whole queue so that the order is kept. */
  #sendLater(post: Command): void {
    const index = this.#waiting.findIndex((other) => other.position > post.position);
    this.#waiting.splice(index === -1 ? this.#waiting.length : index, 0, post);
    if (this.#pause !== undefined) return;
    this.#backoff.tried();
    this.#pause = this.#core.environment.setTimer(this.#backoff.delay(), () => {
      this.#pause = undefined;
      this.#send();
    });
  }
}

/**
 * Whether the nodes refuse this client while its session may live on, as with a credential that is about to be renewed.
 * A release must be retried then: if it were dropped, the lock would stay held for as long as the session lasts.
 */
function isRefusal(error: unknown): boolean {
  return error instanceof ViewstampError && (error.code === "Unauthorized" || error.data["url"] !== undefined);
}

/** A release may wait for writes. Later commands about its lock then wait behind it, and others go on. */
function inLanesOfLocks(_command: string, input: unknown): Order {
  const { name, names = [name] } = input as { readonly name: string; readonly names?: readonly string[] };
  return { lanes: names.map((one) => `lock ${one}`) };
}

function always(): boolean {
  return true;
}

function sessionOver(session: SessionId): ViewstampError {
  return new ViewstampError("SessionExpired", `session ${session} has ended, and its locks were released`);
}
