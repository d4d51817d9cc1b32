/**
 * What a node measures about itself, and the view of a node that its HTTP routes get.
 * @module
 */
import type { Security } from "../auth/security.ts";
import type { NodeStatus } from "../protocol/client-messages.ts";
import type { Environment } from "../protocol/environment.ts";
import type { CoreOptions } from "../protocol/options.ts";
import type { ListenOptions } from "../protocol/transport.ts";
import type { CoreEvent, Effect } from "../rsm/events.ts";
import { type CoreProgress, Metrics } from "./metrics.ts";
import { Readiness } from "./readiness.ts";

/** A node at one moment. */
export interface Inspection {
  readonly status: NodeStatus;
  readonly metrics: Metrics;
  /** Why a request through this node would not be served; `undefined` if the node is ready. */
  readonly obstacle: string | undefined;
}

/** What the HTTP routes need of their node. */
export interface HttpNode {
  /** The address that the node listens at. */
  readonly url: string;
  /** `undefined` on a node without a secret. */
  readonly security: Security | undefined;
  readonly environment: Environment;
  /** Counts a refused request. */
  readonly refused: Metrics["refused"];
  /** Resolves to `undefined` while the node starts or stops. */
  inspect(): Promise<Inspection | undefined>;
}

/** Creates the handler for a node's HTTP requests. */
export type HttpRoutes = (node: HttpNode) => NonNullable<ListenOptions["fetch"]>;

export class Monitor {
  readonly metrics: Metrics = new Metrics();
  readonly #readiness: Readiness;

  constructor(options: CoreOptions) {
    this.#readiness = new Readiness(options);
  }

  stepped(core: CoreProgress, event: CoreEvent, effects: readonly Effect[], now: number): void {
    this.metrics.stepped(core, event, effects, now);
    this.#readiness.stepped(event, now);
  }

  inspect(status: NodeStatus, now: number): Inspection {
    const { metrics } = this;
    return { status, metrics, obstacle: this.#readiness.obstacle(status, metrics.uncommittedSince, now) };
  }
}
