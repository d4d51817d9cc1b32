/**
 * The one client through which a node forwards all its HTTP requests to the primary
 * (docs/internals/messages.md#the-http-gateway). It starts with the first request, so a node that gets none has no
 * further connection or session.
 * @module
 */

import { nodeCredential } from "../../../kernel/auth/node-credential.ts";
import { sleep } from "../../../kernel/client/aborts.ts";
import type { ClientCore } from "../../../kernel/client/contract.ts";
import { startCore } from "../../../kernel/client/core.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { SYSTEM_MACHINE } from "../../../kernel/protocol/machine-versions.ts";
import type { HttpNode } from "../../../kernel/replica/monitor.ts";
import { CLIENT_SERVICES } from "../../../services/app/services.ts";
import { GATEWAY_MACHINE } from "../../../services/gateway/calls.ts";
import { AnswerBudget } from "./answer-budget.ts";
import { EventFeed } from "./event-feed.ts";
import { withLoopback } from "./loopback.ts";
import { RequestMemory } from "./request-memory.ts";

/** How long a request waits for the cluster. It covers a failover many times. */
export const TIMEOUT_MS = 10_000;
export const NO_CLUSTER =
  "this node has no cluster yet: start the other nodes of its list, or see in its log why they refuse it";
/** The waiters of a dead node stay in their queues for this long. */
const SESSION_TTL_MS = 5000;
/** The highest value that a client accepts. */
const MAX_OUTSTANDING = 2047;

/** Returns base64. Web Crypto makes a trip through the thread pool, which costs far more than the hash. */
export type Sha256 = (bytes: Uint8Array) => string;

export class Upstream {
  readonly requestMemory: RequestMemory;
  readonly events: EventFeed;
  readonly sha256: Sha256;
  readonly answerBudget: AnswerBudget;
  readonly #node: HttpNode;
  /** By ticket: the lock requests that wait for a notification. */
  readonly #waiting: Map<string, () => void> = new Map();
  #core: ClientCore | undefined;

  constructor(node: HttpNode, sha256: Sha256) {
    this.#node = node;
    this.sha256 = sha256;
    this.requestMemory = new RequestMemory(node.heapBytes);
    // With a timeout, a node that has lost the cluster ends its streams, so that their clients try another node.
    this.events = new EventFeed(node.heapBytes, TIMEOUT_MS);
    this.answerBudget = new AnswerBudget(node);
  }

  /** @throws {ViewstampError} `Closed` */
  get core(): ClientCore {
    if (this.#core === undefined || this.#node.stopping.aborted) throw stoppingError();
    return this.#core;
  }

  get isStarted(): boolean {
    return this.#core !== undefined;
  }

  /**
   * Waits until the node has a cluster. Its list alone is not trusted, because an address in it may lead to another.
   * @throws {ViewstampError} `NoQuorum`, `Closed`
   */
  async start(): Promise<void> {
    const { environment, options, stopping } = this.#node;
    for (const end = environment.now() + TIMEOUT_MS; ;) {
      if (stopping.aborted) throw stoppingError();
      const info = this.#node.clusterInfo();
      if (info !== undefined) this.#core ??= this.#connect(info.clusterId);
      if (this.isStarted) return;
      if (environment.now() >= end) throw new ViewstampError("NoQuorum", NO_CLUSTER);
      await sleep(environment, options.heartbeatMs, stopping);
    }
  }

  /** Calls `wake` whenever a lock request may have been granted, until the returned function is called. */
  onNotification(ticket: string, wake: () => void): () => void {
    this.#waiting.set(ticket, wake);
    return () => void this.#waiting.delete(ticket);
  }

  #connect(clusterId: string): ClientCore {
    const { id, cluster, environment, security, options, stopping } = this.#node;
    const own = this.#node.advertised();
    const others = cluster.filter((node) => node.id !== id).map(({ url }) => url);
    const core = startCore({
      services: CLIENT_SERVICES,
      cluster: [own, ...others],
      clusterId,
      transport: withLoopback(this.#node, () => own),
      environment,
      // The user's machines are not listed: the primary may lack one that is being added, and would refuse the
      // connection.
      machines: [GATEWAY_MACHINE],
      credential: security && (() => nodeCredential((data) => security.sign("node", data), environment.wallNow())),
      sessionTtlMs: Math.min(Math.max(SESSION_TTL_MS, options.minSessionTtlMs), options.maxSessionTtlMs),
      timeoutMs: TIMEOUT_MS,
      maxOutstanding: MAX_OUTSTANDING,
      closeMs: 200,
    });
    const wakeAll = (): void => {
      for (const wake of [...this.#waiting.values()]) wake();
    };
    core.onNotice(SYSTEM_MACHINE, (ticket) => this.#waiting.get(ticket as string)?.());
    // The waiters left their queues with the session, and must queue again.
    core.onSession(({ type }) => type === "lost" && wakeAll());
    stopping.addEventListener("abort", () => {
      void core.close();
      wakeAll();
    });
    return core;
  }
}

export function stoppingError(): ViewstampError {
  return new ViewstampError("Closed", "this node is stopping: ask another node");
}
