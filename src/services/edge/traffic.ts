/**
 * What a client's requests tell about each other, so that a slow link or a busy cluster is not taken for a dead node. It
 * holds only numbers, so the requests of a Cloudflare Worker can share it.
 * @module
 */
import { MAX_BATCH_CALLS } from "../../kernel/client/http/batches.ts";
import { MAX_CALL_MS } from "./checks.ts";
import type { Network } from "./cluster-choice.ts";

/** One HTTP request. The attempts in a batch share it. */
export interface Transfer {
  /** Requests are numbered in the order in which they are sent. */
  readonly number: number;
  readonly sentAt: number;
  /** Whether its calls' inputs take a slow link a noticeable time. */
  readonly isLarge: boolean;
  /** When a part of the response last arrived. */
  heardAt?: number;
  /** The longest time that its upload has been allowed. The end of other uploads must not shorten it. */
  uploadMs?: number;
  probe?: Probe | undefined;
}

/** Tiny requests to a silent node and to another one. The uploads that were sent before it share it. */
interface Probe {
  readonly sentAt: number;
  /**
   * From this time the node counts as hung. The other node's answer sets it. It is infinite once the silent node has
   * answered, or a request has failed.
   */
  hungAt?: number;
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
/** A probe ends after this many times `silenceMs`. */
const PROBE_SILENCES = 4;
/** A probe may share its connection with the uploads, so it gets this many times the other node's time on top. */
const PROBE_MARGIN = 3;

export class Traffic {
  readonly #now: () => number;
  readonly #silenceMs: number;
  /** The recent answers, without those that a newer answer to an earlier request has made needless. */
  readonly #answers: { readonly number: number; readonly at: number }[] = [];
  readonly #hedges: Set<Hedge> = new Set();
  /**
   * The length of the open requests' inputs, by the second in which they expire. They must expire, because a Worker may
   * end in mid-call. There is at most one entry for each second of `MAX_CALL_MS`.
   */
  readonly #open: Map<number, number> = new Map();
  /** The last probe of each address. */
  readonly #probes: Map<string, Probe> = new Map();
  #sweptAt: number = -Infinity;
  #requests = 0;

  constructor(now: () => number, silenceMs: number) {
    this.#now = now;
    this.#silenceMs = silenceMs;
  }

  /** Runs a request whose calls' inputs have this length. Its last call ends by `deadline`. */
  async carry<Result>(
    characters: number,
    deadline: number,
    send: (transfer: Transfer) => Promise<Result>,
  ): Promise<Result> {
    const sentAt = this.#now();
    const second = Math.ceil(Math.min(deadline, sentAt + MAX_CALL_MS) / 1000);
    const count = (change: number): void => {
      this.#open.set(second, (this.#open.get(second) ?? 0) + change);
      this.#sweep();
    };
    count(characters);
    try {
      return await send({ number: this.#requests++, sentAt, isLarge: characters >= LARGE_CHARACTERS });
    } finally {
      count(-characters);
    }
  }

  /** Drops the empty and the expired entries, and returns the sum of the others. */
  #sweep(): number {
    const now = this.#now();
    let sum = 0;
    for (const [second, characters] of this.#open)
      if (characters > 0 && 1000 * second > now) sum += characters;
      else this.#open.delete(second);
    return sum;
  }

  /** How long the request may take to leave. It shares the link with all other open ones. 0 at a hung node. */
  uploadMs(transfer: Transfer): number {
    const { isLarge, heardAt, probe, uploadMs = 0 } = transfer;
    const isHung = (probe?.hungAt ?? Infinity) <= this.#now();
    if (!isLarge || heardAt !== undefined || isHung) return 0;
    return (transfer.uploadMs = Math.max(uploadMs, this.#sweep() / CHARACTERS_PER_MS));
  }

  /**
   * Tells a hung node from a slow link, which would delay the answer of the `other` address too. In a browser, silence
   * proves nothing, because the probe may wait behind the uploads for one of the six connections to the node.
   */
  probe(transfer: Transfer, url: string, other: string, fetch: Network["fetch"]): void {
    if (transfer.probe || url === other || "isSecureContext" in globalThis) return;
    transfer.probe = this.#probes.get(url);
    if (transfer.probe && transfer.probe.sentAt > transfer.sentAt) return;
    const probe: Probe = { sentAt: this.#now() };
    this.#probes.set(url, (transfer.probe = probe));
    const signal = AbortSignal.timeout(Math.ceil(PROBE_SILENCES * this.#silenceMs));
    const ask = async (url: string): Promise<Response> =>
      fetch(`${url}/livez`, { method: "HEAD", redirect: "manual", signal });
    const end = (): void => void (probe.hungAt = Infinity);
    ask(url).then(end, end);
    ask(other).then(() => {
      const now = this.#now();
      probe.hungAt ??= now + this.#silenceMs + PROBE_MARGIN * (now - probe.sentAt);
    }, end);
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
