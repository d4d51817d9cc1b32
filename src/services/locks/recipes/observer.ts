/**
 * Follows the leader of an election without taking part in it.
 * @module
 */

import * as v from "valibot";
import { firstOf, type LinkedSignal, sleep } from "../../../kernel/client/aborts.ts";
import type { ClientCore } from "../../../kernel/client/contract.ts";
import { unordered } from "../../../kernel/client/order.ts";
import { hasCode, type ViewstampError } from "../../../kernel/protocol/errors.ts";
import { checkNumber, MAX_TIMEOUT_MS, refuseUnknown } from "../../../kernel/protocol/option-checks.ts";
import { isDenied } from "../client/errors.ts";
import { withJson } from "../client/inspect.ts";
import { readSignal } from "../client/options.ts";
import { type ExclusiveHolder, pageSchema } from "../machine/messages.ts";
import { Changes } from "./changes.ts";

/** Options of `observe`. Times are milliseconds. */
export interface ObserveOptions {
  /** The polling interval in a cluster that cannot report changes, such as one that has not upgraded. Default 1000. */
  readonly intervalMs?: number;
  /** Aborting this signal ends the iteration. */
  readonly signal?: AbortSignal;
}

/** A leader, as reported by `observe`. */
export interface Leader {
  /** The name of the election. */
  readonly name: string;
  /** The leader's fencing token. `JSON.stringify` writes it as a string. */
  readonly term: bigint;
  /** The session id of the leader. */
  readonly clientId: string;
  /** The leader's `owner` label, or `""`. */
  readonly owner: string;
}

/**
 * A client has this long to report whether it uses a cached lock. A polling observer reads every `ASKING_MS` meanwhile.
 */
const ANSWER_MS = 1000;
const ASKING_MS = 20;
/** The minimum time between two surveys. Each is a log entry and takes the lock out of its client's cache. */
const SURVEY_GAP_MS = 100;
const RETRY_MS = 1000;
const MIN_INTERVAL_MS = 10;

/**
 * Yields the current leader (`undefined` if there is none), then each different one. It is subscribed only while the
 * caller waits for the next value, and outlasts outages.
 *
 * @throws {ViewstampError} `InvalidOptions`, at once
 * @throws {TypeError} if `signal` is not an `AbortSignal`, at once
 */
export function observeLeader(
  core: ClientCore,
  ended: AbortSignal,
  name: string,
  options: ObserveOptions,
): AsyncGenerator<Leader | undefined, void, undefined> {
  refuseUnknown(options, ["intervalMs", "signal"], "observe");
  const { intervalMs = 1000, signal } = options;
  readSignal(signal);
  checkNumber("intervalMs", intervalMs, MIN_INTERVAL_MS, MAX_TIMEOUT_MS);
  return begun(() => new Observer(core, name, intervalMs, firstOf([ended, signal])));
}

/**
 * Creates the observer at the first `next`. A generator that never starts never runs `finally`, so it must not hold
 * listeners.
 */
async function* begun(begin: () => Observer): AsyncGenerator<Leader | undefined, void, undefined> {
  yield* begin().leaders();
}

class Observer {
  readonly #core: ClientCore;
  readonly #name: string;
  readonly #intervalMs: number;
  readonly #end: LinkedSignal;
  readonly #changes: Changes;
  #nextSurveyAt = 0;
  /** The last cached grant whose client was asked whether it uses it, and until when the answer is awaited. */
  #asked = { grant: "", until: 0 };

  constructor(core: ClientCore, name: string, intervalMs: number, end: LinkedSignal) {
    this.#core = core;
    this.#name = name;
    this.#intervalMs = intervalMs;
    this.#end = end;
    this.#changes = new Changes(core, { query: "leader", input: name, signal: end.signal });
  }

  async *leaders(): AsyncGenerator<Leader | undefined, void, undefined> {
    const { signal } = this.#end;
    let lastTerm: bigint | undefined;
    try {
      for (let isFirst = true; !signal.aborted;) {
        const seen = await this.#read();
        if (signal.aborted) return;
        if (seen !== "unknown" && (isFirst || seen?.term !== lastTerm)) {
          isFirst = false;
          lastTerm = seen?.term;
          yield seen;
        }
      }
    } finally {
      this.#end.release();
    }
  }

  get #isAsking(): boolean {
    return this.#core.environment.now() < this.#asked.until;
  }

  async #read(): Promise<Leader | undefined | "unknown"> {
    try {
      const holder = await this.#holder();
      if (holder?.kept !== undefined) await this.#ask(holder, holder.kept);
      else this.#asked.until = 0;
      if (holder === undefined) return undefined;
      const { session, owner, token } = holder;
      return this.#isAsking ? "unknown" : withJson({ name: this.#name, term: token, clientId: session, owner });
    } catch (error) {
      if (isOver(error)) this.#end.abort();
      if (isPermanent(error)) throw error;
      this.#changes.forget();
      await sleep(this.#core.environment, Math.min(this.#intervalMs, RETRY_MS), this.#end.signal);
      return "unknown";
    }
  }

  async #holder(): Promise<ExclusiveHolder | undefined> {
    const answerMs = this.#asked.until - this.#core.environment.now();
    const pulled = await (answerMs > 0
      ? this.#changes.next(ASKING_MS, answerMs)
      : this.#changes.next(this.#intervalMs));
    if (pulled !== undefined) return pulled.value as ExclusiveHolder | undefined;
    this.#end.signal.throwIfAborted();
    const from = { name: this.#name, index: 0, limit: 1 };
    const page = v.parse(pageSchema, await this.#core.ask("locks", "list", from, { signal: this.#end.signal }));
    const [first] = page.requests;
    const isIt = first?.name === this.#name && first.token !== undefined && first.mode === "exclusive";
    // During a lock delay the listing still shows the expired holder, which no longer leads.
    return isIt && first.availableInMs === undefined ? (first as ExclusiveHolder) : undefined;
  }

  /** Asks the client of a cached lock whether it uses it. A client that does not answer counts as using it. */
  async #ask({ session }: ExclusiveHolder, xid: number): Promise<void> {
    const grant = `${session} ${xid}`;
    if (this.#asked.grant === grant) return;
    const { signal } = this.#end;
    const { environment } = this.#core;
    if (environment.now() < this.#nextSurveyAt)
      await sleep(environment, this.#nextSurveyAt - environment.now(), signal);
    await this.#core.openSession({ signal });
    await this.#core.execute("locks", "survey", [{ name: this.#name, session, xid }], { signal }, unordered);
    this.#nextSurveyAt = environment.now() + SURVEY_GAP_MS;
    this.#asked = { grant, until: this.#core.environment.now() + ANSWER_MS };
  }
}

/** Whether a retry cannot help. All other errors are retried. */
function isPermanent(error: unknown): boolean {
  return isFinal(error) || hasCode(error, "InvalidInput", "UnknownCommand", "WrongMachine");
}

/** Whether the error ends an election or an observer: the cluster refuses this client, is another one, or is gone. */
export function isFinal(error: unknown): boolean {
  const isGone = (error as ViewstampError | undefined)?.data?.["nodeStopped"] === true;
  return isGone || isDenied(error) || hasCode(error, "WrongCluster", "WrongProtocol");
}

function isOver(error: unknown): boolean {
  return hasCode(error, "Closed");
}
