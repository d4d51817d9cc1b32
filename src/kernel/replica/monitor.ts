/**
 * Gathers what a node observes about itself: metrics, readiness, recent problems and past views. It also defines
 * `HttpNode`, the interface through which the HTTP routes reach the node.
 * @module
 */
import type { Security } from "../auth/security.ts";
import type { WebAccess } from "../auth/web-access.ts";
import type { AnyMachine } from "../machine/definitions/definition.ts";
import type { ReadScope, VersionsOnHold } from "../protocol/access.ts";
import type { ClusterInfo, NodeStatus, ServerMessage } from "../protocol/client-messages.ts";
import type { CostMeter } from "../protocol/costs.ts";
import type { Environment } from "../protocol/environment.ts";
import type { Rejection } from "../protocol/hello.ts";
import type { Gauge, MachineIntake, MachineVersion } from "../protocol/machine.ts";
import type { CoreOptions } from "../protocol/options.ts";
import type { Connection, ConnectionHandler, Listener, ListenOptions, Transport } from "../protocol/transport.ts";
import type { NodeId } from "../protocol/view.ts";
import type { CoreEvent, Effect } from "../rsm/events.ts";
import type { Session } from "../rsm/state/sessions.ts";
import type { HandlerWatch } from "./handler-watch.ts";
import { type CoreProgress, Metrics } from "./metrics.ts";
import type { Clients } from "./net/clients.ts";
import { Readiness } from "./readiness.ts";
import { RecentProblems } from "./recent-problems.ts";
import { type PastView, ViewHistory } from "./view-history.ts";

/** A node's status, metrics and readiness at one moment. */
export interface Inspection {
  readonly status: NodeStatus;
  readonly metrics: Metrics;
  /** Why a request through this node would not be served; `undefined` if the node is ready. */
  readonly obstacle: string | undefined;
  readonly views: readonly PastView[];
}

/** Reads of the node's own applied state. They send nothing to other nodes, and may be out of date. */
export interface LocalState {
  /** Resolves to the core's `answer` or `declined`, or to `undefined` while the node starts or stops. */
  query(body: Uint8Array, scope: ReadScope | undefined): Promise<ServerMessage | undefined>;
  /** The sessions that were opened at log index `from` or later. Iterate synchronously, without `await`. */
  sessions(from: number): Iterable<Session>;
  readonly origins: Clients["origins"];
  /** The running machine versions. The cluster runs these or newer ones. */
  versions(): readonly MachineVersion[];
}

/** What the HTTP routes need of their node. */
export interface HttpNode {
  /** The address that the node listens at. */
  readonly url: string;
  /** `undefined` on a node without a secret. */
  readonly security: Security | undefined;
  readonly environment: Environment;
  readonly transport: Transport;
  /** The nodes of the `cluster` option. */
  readonly cluster: readonly { readonly id: NodeId; readonly url: string }[];
  readonly local: LocalState;
  readonly id: NodeId;
  readonly machines: readonly AnyMachine[];
  readonly options: CoreOptions;
  readonly heapBytes: number;
  readonly web: WebAccess;
  /** Aborts when the node begins to stop. */
  readonly stopping: AbortSignal;
  /** The address by which the cluster knows this node. */
  advertised(): string;
  /** `undefined` until the node has a cluster, and while it starts or stops. */
  clusterInfo(): ClusterInfo | undefined;
  /** Handles a connection as if the listener had accepted it. */
  accept(connection: Connection): ConnectionHandler;
  readonly access: MachineIntake["access"];
  readonly exclusions: MachineIntake["exclusions"];
  readonly denied: CostMeter["denied"];
  versionsOnHold(): VersionsOnHold;
  /** Counts a request against `maxClients` until the returned function is called, or rejects it if the node is full. */
  admitRequest(): (() => void) | Rejection;
  /** Counts a refused request. */
  readonly refused: Metrics["refused"];
  /** Resolves to `undefined` while the node starts or stops. `hidesErrors` is as in `AskStatus`. */
  inspect(hidesErrors?: boolean): Promise<Inspection | undefined>;
}

/** Creates the handler for a node's HTTP requests. */
export type HttpRoutes = (node: HttpNode) => NonNullable<ListenOptions["fetch"]>;

export class Monitor {
  readonly metrics: Metrics = new Metrics();
  readonly recent: RecentProblems = new RecentProblems();
  readonly handlers: HandlerWatch;
  /** The number of HTTP API requests in progress. */
  httpRequests = 0;
  /** Set once the node listens, if it serves TLS itself. */
  certificate: Listener["certificate"];
  readonly #readiness: Readiness;
  readonly #views: ViewHistory = new ViewHistory();

  constructor(options: CoreOptions, handlers: HandlerWatch) {
    this.handlers = handlers;
    this.#readiness = new Readiness(options);
  }

  stepped(core: CoreProgress, event: CoreEvent, effects: readonly Effect[], now: number): void {
    this.metrics.stepped(core, event, effects, now);
    this.#readiness.stepped(event, now);
    this.recent.stepped(event, core.isDiverged === true, now);
    for (const effect of effects) if (effect.type === "happened") this.#views.record(effect.what, now);
  }

  /** Returns the status from the replication logic, with this monitor's gauges and slow handlers added. */
  completed(ofCore: NodeStatus): NodeStatus {
    const status = this.#withGauges(ofCore);
    const slowHandlers = this.handlers.problem;
    if (slowHandlers === "") return status;
    return {
      ...status,
      slowHandlers,
      trouble: status.trouble === "" ? slowHandlers : `${status.trouble}; ${slowHandlers}`,
    };
  }

  #withGauges(status: NodeStatus): NodeStatus {
    const gauges = [...(status.gauges ?? []), ...this.#commitGauges()];
    const certificate = this.certificate?.();
    if (certificate === undefined) return { ...status, gauges };
    const { expiresAt, state, text } = certificate;
    gauges.push(
      { name: "certificate_expiry", value: Math.max(0, expiresAt / 1000) },
      { name: "certificate_expiring", value: Number(state !== "valid") },
    );
    // Upgrade scripts wait until a node reports no problem, so a certificate that has not expired yet is reported only
    // as a note.
    if (state === "expiring") return { ...status, gauges, notes: [...(status.notes ?? []), `${status.id}: ${text}`] };
    const trouble = [status.trouble, state === "expired" ? text : ""].filter((part) => part !== "").join("; ");
    return { ...status, gauges, trouble };
  }

  /** Only the primary measures commit latency. It is put into the status so that any node's dashboard can show it. */
  #commitGauges(): Gauge[] {
    const { buckets, sumMs, count } = this.metrics.commitLatency;
    if (count === 0) return [];
    return [
      ...buckets.map(([boundMs, value]) => ({ name: `commit_ms.le.${boundMs}`, value })),
      { name: "commit_ms.sum", value: sumMs },
      { name: "commit_ms.count", value: count },
    ];
  }

  inspect(status: NodeStatus, now: number): Inspection {
    const { metrics } = this;
    const obstacle = this.#readiness.obstacle(status, metrics.uncommittedSince, now);
    return { status, metrics, obstacle, views: this.#views.list(now) };
  }
}
