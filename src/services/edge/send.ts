/**
 * Gets one answer from a cluster over HTTP, from whichever node gives it first.
 *
 * A node that hangs looks the same as one that is slow or is waiting for a lock. So silence starts a further attempt at
 * the next address, and the earlier attempts go on. All attempts carry the same idempotency key, so they take effect
 * once. `Traffic` tells silence from a slow transfer or a long queue, which a further attempt would only make slower.
 * @module
 */

import type { Environment, Timer } from "../../kernel/protocol/environment.ts";
import { type ErrorCode, ViewstampError } from "../../kernel/protocol/errors.ts";
import { backoffMs } from "../../kernel/util/backoff.ts";
import { type Ack, ackHeader, type PendingAcks } from "./acks.ts";
import { MAX_CALL_MS } from "./checks.ts";
import type { ClusterChoice } from "./cluster-choice.ts";
import { Cohort, type Cohorts } from "./cohort.ts";
import { authorizationOf, type Credentials } from "./credential.ts";
import type { OpenAttempt, Requests } from "./requests.ts";
import type { Answered, Failure, ReplyHeaders } from "./responses.ts";
import { type Stopwatch, startStopwatch } from "./stopwatch.ts";
import type { Hedge, Traffic, Transfer } from "./traffic.ts";

/**
 * The settings of an edge client. They include no I/O object, so the requests of a Cloudflare Worker can share them.
 */
export interface Settings {
  readonly urls: readonly string[];
  readonly credentials: Credentials;
  readonly acks: PendingAcks;
  readonly cluster: ClusterChoice;
  readonly cohorts: Cohorts;
  readonly requests: Requests;
  readonly traffic: Traffic;
  /** The most calls in one request. */
  readonly maxCalls: number;
  readonly timeoutMs: number;
  readonly silenceMs: number;
  readonly fetch: (url: string, init: RequestInit) => Promise<Response>;
  readonly environment: Omit<Environment, "afterIteration">;
}

export interface Call {
  /** Names the call in errors. */
  readonly what: string;
  readonly method: "GET" | "POST" | "PUT" | "DELETE";
  /** The part after `/v1/`. */
  readonly path: string;
  /** Called for each attempt. */
  readonly body?: () => string;
  /** The idempotency key. */
  readonly key?: string | undefined;
  /** An earlier call sent this key and got no answer, so it may still arrive. */
  readonly isRepeat?: boolean;
  /** Whether a failure can leave the outcome unknown. */
  readonly isCommand?: boolean;
  /** The calls with which it may share a request. */
  readonly cohort?: Cohort | undefined;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** The index of the address to try first. Default: that of the primary if it is known, or else a random one. */
  readonly node?: number;
}

export interface Answer extends Answered {
  readonly headers: ReplyHeaders;
  /** The index of the address that answered. */
  readonly node: number;
  /** A stopwatch that was started just before the answered attempt was sent. */
  readonly sinceSent: Stopwatch;
  readonly wasRetried: boolean;
}

const TRUST_ADVICE = "check its expiry and host name, or name its root in NODE_EXTRA_CA_CERTS or DENO_CERT";
const MIN_KEY_TTL_MS = 300_000;
const FIRST_RETRY_MS = 50;
const MAX_RETRY_MS = 2000;
const MAX_SILENCE_DOUBLINGS = 3;
/** How often in each `silenceMs` a call asks again whether it may start a further attempt. */
const HEDGE_POLLS = 10;

/** @throws {MachineError | ViewstampError} or the reason of the signal */
export function send(settings: Settings, call: Call): Promise<Answer> {
  return new Promise((resolve, reject) => new Attempts(settings, call, resolve, reject).begin());
}

/** The attempts of one call. */
class Attempts {
  readonly #settings: Settings;
  readonly #call: Call;
  readonly #cohort: Cohort;
  readonly #resolve: (answer: Answer) => void;
  readonly #reject: (error: unknown) => void;
  readonly #elapsed: Stopwatch;
  readonly #deadline: number;
  readonly #firstNode: number;
  readonly #acks: readonly Ack[];
  readonly #open: Set<OpenAttempt> = new Set();
  /** Why each address that was tried has not answered. */
  readonly #reasons: Map<string, string> = new Map();
  /** The addresses that lead to a cluster other than the client's. */
  readonly #foreign: Set<string> = new Set();
  readonly #untrusted: Set<string> = new Set();
  // The numbers of attempts.
  #started = 0;
  #failed = 0;
  #silent = 0;
  /** Those that were sent and may have taken effect. */
  #undecided = 0;
  /** The attempts that had begun when a node first refused the credential. */
  #outdated: ReadonlySet<OpenAttempt> | undefined;
  /** The time up to which the open attempts have last been found not to be silent. */
  #busyUntil: number = -Infinity;
  /** Set while this call asks the addresses for their clusters. */
  #survey: Timer | undefined;
  #hedge: Hedge | undefined;
  #first: OpenAttempt | undefined;
  #maxCalls: number;
  #limit: Timer | undefined;
  #next: Timer | undefined;
  readonly #abort = (): void => this.#fail(this.#call.signal?.reason);

  constructor(settings: Settings, call: Call, resolve: (answer: Answer) => void, reject: (error: unknown) => void) {
    const { cohort = new Cohort(settings.environment) } = call;
    this.#settings = settings;
    this.#call = call;
    this.#cohort = cohort;
    this.#resolve = resolve;
    this.#reject = reject;
    this.#maxCalls = call.cohort ? settings.maxCalls : 1;
    this.#elapsed = startStopwatch(settings.environment);
    this.#deadline = settings.environment.now() + call.timeoutMs;
    this.#firstNode = call.node ?? settings.cluster.primary ?? Math.floor(cohort.random * settings.urls.length);
    this.#acks = call.key === undefined ? [] : settings.acks.take();
  }

  begin(): void {
    const { signal, timeoutMs } = this.#call;
    this.#limit = this.#settings.environment.setTimer(timeoutMs, () => this.#timeOut());
    signal?.addEventListener("abort", this.#abort);
    if (signal?.aborted) this.#abort();
    else this.#start();
  }

  /** An attempt at a given `node` repeats one that the node did not serve, so it takes no turn and is no retry. */
  #start(node?: number): void {
    const { urls, cluster, silenceMs } = this.#settings;
    const open = this.#open;
    // Enough attempts that one still holds the position in a lock's queue while a second is being replaced and a third
    // is at a hung node.
    const maxOpen = urls.length > 1 ? 3 : 2;
    const [oldest] = open;
    if (oldest && open.size >= maxOpen) this.#cancel(oldest);
    if (this.#started === 1) cluster.avoid(this.#firstNode);
    node ??= (this.#firstNode + this.#started++) % urls.length;
    const attempt: OpenAttempt = { node };
    this.#silent = open.size === 0 ? 0 : this.#silent + 1;
    open.add(attempt);
    this.#first ??= attempt;
    this.#startAfter(backoffMs(silenceMs, this.#silent, { maxDoublings: MAX_SILENCE_DOUBLINGS }));
    this.#ask(node, attempt).catch((error) => attempt.isCancelled || this.#fail(error));
  }

  #cancel(attempt: OpenAttempt): void {
    this.#open.delete(attempt);
    attempt.isCancelled = true;
    attempt.onCancel?.();
  }

  /** The calls of a cohort that wait equally long before the same attempt share the timer. */
  #startAfter(ms: number, name: string = `${ms}`): void {
    this.#next?.cancel();
    this.#next = this.#cohort.share<void>(
      `${this.#started} ${name}`,
      (done) => this.#settings.environment.setTimer(ms, done),
      () => this.#startIfSilent(),
    );
  }

  /** Calls without a cohort are about locks or streams. They wait on purpose or must not be late, so load is ignored. */
  #startIfSilent(): void {
    const { urls, fetch, environment, silenceMs, traffic } = this.#settings;
    const transfers = [...this.#open].flatMap(({ transfer }) => transfer ?? []);
    const busyUntil = Math.max(...transfers.map((transfer) => this.#busyUntilOf(transfer)));
    const leftMs = busyUntil + silenceMs - environment.now();
    // Only the time for an upload reaches into the future, and only then can a probe shorten the wait.
    if (leftMs > silenceMs) {
      for (const { node, transfer } of this.#open)
        if (transfer) traffic.probe(transfer, urls[node]!, urls[(node + 1) % urls.length]!, fetch);
      this.#startAfter(silenceMs / HEDGE_POLLS);
    } else if (busyUntil > this.#busyUntil && leftMs > 0) {
      this.#busyUntil = busyUntil;
      this.#startAfter(leftMs, `after ${busyUntil}`);
    } else if (transfers.length === 0 || !this.#call.cohort || (this.#hedge ??= traffic.takeHedge(this.#deadline)))
      this.#start();
    else this.#startAfter(silenceMs / HEDGE_POLLS);
  }

  /** The time from which a request counts as silent, if that is later than its start. */
  #busyUntilOf(transfer: Transfer): number {
    const { traffic } = this.#settings;
    const { sentAt, heardAt = -Infinity } = transfer;
    // Half of the call's time is kept for another node, because this one may be dead.
    const uploadMs = Math.min(traffic.uploadMs(transfer) * 2 ** this.#silent, (this.#deadline - sentAt) / 2);
    const movedAt = this.#call.cohort ? traffic.queueMovedAt(transfer) : -Infinity;
    return Math.max(heardAt, movedAt, uploadMs > 0 ? sentAt + uploadMs : -Infinity);
  }

  /** Only an answer of the cluster counts, because a proxy reports an outage at once. */
  #answered(attempt: OpenAttempt): void {
    const { transfer } = attempt;
    const { traffic } = this.#settings;
    if (!this.#call.cohort || transfer === undefined) return;
    traffic.answered(transfer);
    if (this.#hedge) traffic.endHedge(this.#hedge, attempt !== this.#first);
  }

  /** Rejects with the error that ends the call. */
  async #ask(node: number, attempt: OpenAttempt): Promise<void> {
    const { urls, cluster, credentials, environment, requests } = this.#settings;
    const { method, path, body, timeoutMs } = this.#call;
    const url = urls[node] as string;
    this.#reasons.getOrInsert(url, "no answer");
    const credential = await this.#cohort.together(credentials.next()).catch((error: ViewstampError) => {
      throw this.#errorOf(error.code, error.message, error.cause, error.data);
    });
    const authorization = authorizationOf(credential);
    if (attempt.isCancelled) return;
    // Timers fire late after the function was frozen, and by then the cluster may have forgotten the idempotency key.
    if (this.#elapsed() >= timeoutMs) return this.#timeOut();
    const sinceSent = startStopwatch(environment);
    const { accept, isChosen } = cluster;
    this.#undecided++;
    const verdict = await requests.send(this.#cohort, {
      url,
      method,
      path,
      common: { accept, ...authorization },
      headers: keyHeaders(this.#call, this.#acks),
      body: body?.(),
      maxCalls: this.#maxCalls,
      deadline: this.#deadline,
      open: attempt,
    });
    if ("mayHaveRun" in verdict && !verdict.mayHaveRun) this.#undecided--;
    if (attempt.isCancelled) return;
    this.#open.delete(attempt);
    if (verdict.type === "answer" || verdict.type === "refusal") this.#answered(attempt);
    if (verdict.type === "refusal") throw verdict.error;
    if (verdict.type === "unserved") {
      this.#maxCalls = verdict.maxCalls;
      return this.#start(node);
    }
    if (verdict.type === "misdirected" && !isChosen) return this.#choose(node, url, verdict.clusterId, authorization);
    if (verdict.type !== "answer") return this.#retryOrThrow(verdict, attempt, url, sinceSent);
    cluster.served(node, verdict.headers);
    const wasRetried = this.#started > 1 || this.#undecided > 1;
    this.#succeed({ headers: verdict.headers, node, sinceSent, wasRetried, ...verdict.answer });
  }

  /** The node cannot tell from the list that its cluster is meant, so all addresses are asked for theirs. */
  #choose(node: number, url: string, clusterId: string, headers: Record<string, string>): void {
    const { cluster } = this.#settings;
    this.#reasons.set(url, `belongs to cluster ${clusterId}, unlike most of this client's addresses`);
    if (this.#survey) return;
    if (cluster.isChosen) return this.#start(node);
    const survey = (done: (refusal: ViewstampError | undefined) => void): Timer => {
      const over = new AbortController();
      const init: RequestInit = { method: "GET", headers, redirect: "manual", signal: over.signal };
      void cluster.survey(url, clusterId, this.#settings, init).then(done);
      return { cancel: () => over.abort() };
    };
    this.#survey = this.#cohort.share(`survey ${headers["authorization"]}`, survey, (refusal) => {
      this.#survey = undefined;
      if (refusal) this.#fail(this.#errorOf(refusal.code, refusal.message));
      // This node has answered, and the next in turn may be silent.
      else if (cluster.isChosen) this.#start(node);
    });
  }

  #retryOrThrow(failure: Failure, attempt: OpenAttempt, url: string, sinceSent: Stopwatch): void {
    const { urls, credentials, silenceMs } = this.#settings;
    if (failure.type === "error") throw this.#errorOf(failure.code, failure.reason, failure.cause);
    if (failure.type === "misdirected") this.#foreign.add(url);
    if (2 * this.#foreign.size > urls.length && this.#failed + 1 >= urls.length) {
      const text = `${[...this.#foreign].join(", ")} no longer lead to this client's cluster; correct the list, or create a client`;
      throw this.#errorOf("WrongCluster", text);
    }
    if (failure.type === "unauthorized") {
      // A credential can expire on the way or during a wait, and a function then gives a fresh one.
      this.#outdated ??= new Set([attempt, ...this.#open]);
      const mayHaveExpired = this.#outdated.has(attempt) || sinceSent() > silenceMs;
      if (!credentials.isRenewable || !mayHaveExpired) throw this.#errorOf(failure.code, failure.reason);
    }
    if (failure.type === "untrusted") {
      this.#untrusted.add(url);
      const text = `the TLS certificate of ${url} is not trusted (${failure.reason}); ${TRUST_ADVICE}`;
      if (urls.every((one) => this.#untrusted.has(one))) throw this.#errorOf("InvalidOptions", text, failure.cause);
    }
    this.#reasons.set(url, failure.reason);
    // A failure is not silence, so it does not lengthen the wait for the next node.
    this.#silent = Math.max(this.#silent - 1, 0);
    const rounds = Math.floor(this.#failed++ / urls.length);
    this.#startAfter(backoffMs(FIRST_RETRY_MS, rounds, { maxMs: MAX_RETRY_MS, jitter: this.#cohort.random }));
  }

  #errorOf(code: ErrorCode, text: string, cause?: unknown, data: ViewstampError["data"] = {}): ViewstampError {
    const { what, isCommand = false } = this.#call;
    return new ViewstampError(code, `${what}: ${text}`, {
      cause,
      data,
      outcomeUnknown: isCommand && this.#undecided > 0,
    });
  }

  #timeOut(): void {
    this.#settings.cluster.avoid(this.#firstNode);
    const text = Array.from(this.#reasons, ([url, reason]) => `${url}: ${reason}`).join("; ");
    const cause = new ViewstampError("NoQuorum", text, { data: { missing: [...this.#reasons.keys()] } });
    this.#fail(
      this.#errorOf("Timeout", `no node served it within ${Math.round(this.#call.timeoutMs)} ms (${text})`, cause),
    );
  }

  #succeed(answer: Answer): void {
    const { key, isRepeat } = this.#call;
    // Queries store no answer and ignore acknowledgements.
    const isStored = key !== undefined && answer.headers.get("viewstamp-answer") !== null;
    this.#end(isStored ? [{ key, isOnlyAttempt: !(answer.wasRetried || isRepeat) }] : this.#acks);
    this.#resolve(answer);
  }

  #fail(error: unknown): void {
    if (this.#hedge) this.#settings.traffic.endHedge(this.#hedge, false);
    this.#end(this.#acks);
    this.#reject(error);
  }

  #end(owedAcks: readonly Ack[]): void {
    for (const timer of [this.#limit, this.#next, this.#survey]) timer?.cancel();
    this.#call.signal?.removeEventListener("abort", this.#abort);
    for (const attempt of this.#open) this.#cancel(attempt);
    this.#settings.acks.add(owedAcks);
  }
}

function keyHeaders({ key, timeoutMs }: Call, acks: readonly Ack[]): Record<string, string> {
  if (key === undefined) return {};
  // The key must outlast every attempt, including one that a paused node reads late.
  const ttlMs = Math.ceil(Math.max(MIN_KEY_TTL_MS, 2 * Math.min(timeoutMs, MAX_CALL_MS)));
  return { "idempotency-key": key, "idempotency-ttl-ms": String(ttlMs), ...ackHeader(acks) };
}
