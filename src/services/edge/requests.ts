/**
 * Turns attempts into HTTP requests. The attempts that a cohort makes at once travel in one batch if they have the same
 * address and credential.
 * @module
 */
import {
  BATCH_REPLY_TYPE,
  type BatchedCall,
  type BatchLine,
  MAX_BATCH_BYTES,
} from "../../kernel/client/http/batches.ts";
import type { Network } from "./cluster-choice.ts";
import type { Cohort } from "./cohort.ts";
import { linesOf, textOf } from "./lines.ts";
import { classifyFetchError, classifyJson, classifyResponse, type Verdict } from "./responses.ts";
import type { Traffic, Transfer } from "./traffic.ts";

export interface Attempt extends BatchedCall {
  readonly url: string;
  readonly method: string;
  /** The headers that a batch has once. */
  readonly common: Readonly<Record<string, string>>;
  /** The most calls that its request may have. */
  readonly maxCalls: number;
  /** When its call times out. */
  readonly deadline: number;
  readonly open: OpenAttempt;
}

/** Follows and ends one attempt. An `AbortSignal` is slow to create on Node, so only requests have one. */
export interface OpenAttempt {
  /** The index of its address. */
  readonly node: number;
  /** Set once the attempt is sent. */
  transfer?: Transfer;
  isCancelled?: true;
  onCancel?(): void;
}

/** A batch did not serve the call, which must be sent again at once, in a request of at most `maxCalls`. */
export interface Unserved {
  readonly type: "unserved";
  readonly maxCalls: number;
  readonly mayHaveRun: boolean;
}

interface Member {
  readonly attempt: Attempt;
  settle(outcome: Verdict | Unserved | Promise<Verdict>): void;
}

interface Batch {
  readonly members: Member[];
  characters: number;
}

/** A character takes up to three bytes, and the fourth quarter is left for the acknowledgements. */
const MAX_CHARACTERS = MAX_BATCH_BYTES / 4;
const CALL_CHARACTERS = 200;
/** After an address has refused a batch, its calls go singly for this long. */
const SINGLY_MS = 60_000;
/** A time in the past, for an address that has once served a lone call but not the batch beside it. */
const SUSPECTED = -1;

export class Requests {
  readonly #network: Omit<Network, "silenceMs">;
  readonly #traffic: Traffic;
  readonly #filling: WeakMap<Cohort, Map<string, Batch>> = new WeakMap();
  /** Has the addresses whose last batch failed. The value is the time until which their calls go singly. */
  readonly #failed: Map<string, number> = new Map();

  constructor(network: Omit<Network, "silenceMs">, traffic: Traffic) {
    this.#network = network;
    this.#traffic = traffic;
  }

  send(cohort: Cohort, attempt: Attempt): Promise<Verdict | Unserved> {
    const { url, common, maxCalls, path, body = "" } = attempt;
    const characters = CALL_CHARACTERS + path.length + body.length;
    const isRefused = (this.#failed.get(url) ?? 0) > this.#network.environment.now();
    if (maxCalls === 1 || characters > MAX_CHARACTERS / 2 || isRefused) return this.#sendAlone(attempt);
    const filling = this.#filling.getOrInsertComputed(cohort, () => new Map());
    const key = `${url} ${maxCalls} ${common["authorization"]}`;
    return new Promise((settle) => {
      let batch = filling.get(key);
      if (batch === undefined || batch.members.length === maxCalls || batch.characters + characters > MAX_CHARACTERS) {
        const members: Member[] = [];
        filling.set(key, (batch = { members, characters: 0 }));
        void Promise.resolve().then(() => {
          filling.delete(key);
          return members.length === 1 ? settle(this.#sendAlone(attempt)) : this.#sendBatch(attempt, members);
        });
      }
      batch.members.push({ attempt, settle });
      batch.characters += characters;
    });
  }

  async #sendAlone({ url, method, path, common, headers, body, deadline, open }: Attempt): Promise<Verdict> {
    const request = new AbortController();
    open.onCancel = () => request.abort();
    if (open.isCancelled) request.abort();
    const target = `${url}/v1/${path}`;
    try {
      return await this.#traffic.carry(body?.length ?? 0, deadline, async (transfer) => {
        open.transfer = transfer;
        const response = await this.#fetch(target, method, { ...common, ...headers }, body, request.signal);
        return classifyResponse(response, await textOf(response, this.#listener(transfer)));
      });
    } catch (error) {
      return classifyFetchError(error, target, url);
    }
  }

  #sendBatch(first: Attempt, members: Member[]): Promise<void> {
    const characters = members.reduce((sum, { attempt }) => sum + (attempt.body?.length ?? 0), 0);
    const deadline = Math.max(...members.map(({ attempt }) => attempt.deadline));
    return this.#traffic.carry(characters, deadline, (transfer) => this.#sendTogether(first, members, transfer));
  }

  async #sendTogether(first: Attempt, members: Member[], transfer: Transfer): Promise<void> {
    const { url, common } = first;
    const goSingly = (): void => void this.#failed.set(url, this.#network.environment.now() + SINGLY_MS);
    // A proxy may refuse the route in a way that looks like an outage. One call that goes alone tells the two apart.
    // It leaves after the batch, so that a limit on requests does not admit it in place of the batch.
    const scouted = this.#failed.has(url) ? Promise.resolve().then(() => this.#sendAlone(first)) : undefined;
    if (scouted) members.shift()?.settle(scouted);
    const waiting = new Set(members);
    const request = new AbortController();
    const abortIfUnwanted = (): void => {
      for (const { attempt } of waiting) if (!attempt.open.isCancelled) return;
      if (waiting.size > 0) request.abort();
    };
    const calls = members.map(({ attempt: { path, headers, body, open } }) => {
      open.onCancel = abortIfUnwanted;
      open.transfer = transfer;
      return { path, headers, body };
    });
    abortIfUnwanted();
    const target = `${url}/v1/batch`;
    let rest: Verdict | Unserved;
    try {
      const response = await this.#fetch(target, "POST", common, JSON.stringify({ calls }), request.signal);
      if (response.headers.get("content-type")?.startsWith(BATCH_REPLY_TYPE)) {
        let deferred = 0;
        const take = (line: BatchLine): void => {
          this.#failed.delete(url);
          if ("deferred" in line) return void deferred++;
          const member = members[line.index] as Member;
          const get = (name: string): string | null => line.headers[name] ?? response.headers.get(name);
          member.settle(classifyJson(line.status, { get }, () => line.body));
          waiting.delete(member);
          abortIfUnwanted();
        };
        // Each line is passed on as soon as it has arrived, so that a slow call delays no other.
        for await (const lines of linesOf(response, this.#listener(transfer)))
          for (const line of lines) take(JSON.parse(line));
        if (deferred < waiting.size) throw new Error("the reply is incomplete");
        // As many replies as did fit are likely to fit again. The number falls each time, so the repeats end.
        rest = { type: "unserved", maxCalls: members.length - deferred || 1, mayHaveRun: false };
      } else {
        rest = classifyUnbatched(response, await response.text());
        if (rest.type === "unserved") goSingly();
      }
    } catch (error) {
      rest = classifyFetchError(error, target, url);
    }
    for (const member of waiting) member.settle(rest);
    if (rest.type !== "retry" || request.signal.aborted) return;
    this.#failed.getOrInsert(url, 0);
    if ((await scouted)?.type !== "answer") return;
    // Once can be chance, as when a load balancer has a dead node.
    if (this.#failed.get(url)) goSingly();
    else this.#failed.set(url, SUSPECTED);
  }

  #listener(transfer: Transfer): () => void {
    return () => void (transfer.heardAt = this.#network.environment.now());
  }

  /** Calls the function without a receiver, as the global `fetch` of browsers and Workers requires. */
  #fetch(
    target: string,
    method: string,
    given: object,
    body: string | undefined,
    signal: AbortSignal,
  ): Promise<Response> {
    const { fetch } = this.#network;
    const headers = { ...given, "content-type": "application/json" };
    return fetch(target, { method, headers, body: body ?? null, redirect: "manual", signal });
  }
}

/** An outage, or a refused credential or cluster, would meet each call too. Anything else refuses the route. */
function classifyUnbatched(response: Response, text: string): Verdict | Unserved {
  const verdict = classifyResponse(response, text);
  const { type } = verdict;
  const isOutage = type === "retry" && /^(?:408|429|5..)$/.test(`${response.status}`);
  if (isOutage || type === "unauthorized" || type === "misdirected") return verdict;
  return { type: "unserved", maxCalls: 1, mayHaveRun: !("mayHaveRun" in verdict) || verdict.mayHaveRun };
}
