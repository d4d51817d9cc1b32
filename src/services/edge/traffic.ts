/**
 * What a client's requests tell about each other, so that a slow link or a busy cluster is not taken for a dead node. It
 * holds only numbers, so the requests of a Cloudflare Worker can share it.
 * @module
 */
import { MAX_BATCH_CALLS } from "../../kernel/client/http/batches.ts";

/** One HTTP request. The attempts in a batch share it. */
export interface Transfer {
  /** Requests are numbered in the order in which they are sent. */
  readonly number: number;
  readonly sentAt: number;
  /** Whether its calls' inputs take a slow link a noticeable time. */
  readonly isLarge: boolean;
  /** When a part of the response last arrived. */
  heardAt?: number;
}

/** A call's right to further attempts beside its silent ones. It expires, because a Worker may end in mid-call. */
export interface Hedge {
  until: number;
}

const LARGE_CHARACTERS = 16_000;
/** `fetch` does not report an upload's progress, so we assume a slow home line. */
const CHARACTERS_PER_MS = 100;
/** How many calls may hedge at a time. An overloaded cluster can be wholly silent for long. */
const MAX_HEDGES = 2 * MAX_BATCH_CALLS;
/** A hedge that has not helped counts for this many times `silenceMs` after its call has ended. */
const WASTED_SILENCES = 4;

export class Traffic {
  readonly #now: () => number;
  readonly #silenceMs: number;
  /** The recent answers, without those that a newer answer to an earlier request has made needless. */
  readonly #answers: { readonly number: number; readonly at: number }[] = [];
  readonly #hedges: Set<Hedge> = new Set();
  #sweptAt: number = -Infinity;
  #requests = 0;
  #openCharacters = 0;

  constructor(now: () => number, silenceMs: number) {
    this.#now = now;
    this.#silenceMs = silenceMs;
  }

  /** Runs a request whose calls' inputs have this length. */
  async carry<Result>(characters: number, send: (transfer: Transfer) => Promise<Result>): Promise<Result> {
    this.#openCharacters += characters;
    try {
      return await send({ number: this.#requests++, sentAt: this.#now(), isLarge: characters >= LARGE_CHARACTERS });
    } finally {
      this.#openCharacters -= characters;
    }
  }

  /** How long the request may take to leave. It shares the link with all other open ones. */
  uploadMs({ isLarge, heardAt }: Transfer): number {
    return isLarge && heardAt === undefined ? this.#openCharacters / CHARACTERS_PER_MS : 0;
  }

  answered({ number }: Transfer): void {
    const [answers, at] = [this.#answers, this.#now()];
    while (answers.length > 0 && answers.at(-1)!.number >= number) answers.pop();
    answers.push({ number, at });
    while (answers[0]!.at < at - this.#silenceMs) answers.shift();
  }

  /**
   * When a request that was sent no later than this one last got an answer. While those come, this one waits in a queue
   * that moves. Later requests prove nothing: this one may be lost, or at a dead node behind a load balancer.
   */
  queueMovedAt({ number }: Transfer): number {
    return this.#answers.findLast((answer) => answer.number <= number)?.at ?? -Infinity;
  }

  /** `undefined` if too many calls hedge already. */
  takeHedge(until: number): Hedge | undefined {
    const now = this.#now();
    if (this.#hedges.size >= MAX_HEDGES && now >= this.#sweptAt + this.#silenceMs) {
      this.#sweptAt = now;
      for (const hedge of this.#hedges) if (hedge.until <= now) this.#hedges.delete(hedge);
    }
    if (this.#hedges.size >= MAX_HEDGES) return undefined;
    const hedge = { until };
    this.#hedges.add(hedge);
    return hedge;
  }

  /** Behind a dead node each hedge helps, and the next call follows at once. Under overload few do. */
  endHedge(hedge: Hedge, hasHelped: boolean): void {
    if (hasHelped) this.#hedges.delete(hedge);
    else hedge.until = this.#now() + WASTED_SILENCES * this.#silenceMs;
  }
}
