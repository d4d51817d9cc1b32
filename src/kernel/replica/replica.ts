/**
 * Represents one node of a cluster in this process, until it is stopped. If the node finds its data corrupt, it sets
 * the files aside (a *quarantine*) and starts again empty. Each such start has its own `NodeLifetime`, and this object
 * lasts across them.
 * @module
 */
import { webAccessOf } from "../auth/web-access.ts";
import type { NodeStatus } from "../protocol/client-messages.ts";
import { ViewstampError } from "../protocol/errors.ts";
import { VERSION } from "../protocol/release.ts";
import type { Listener, ListenOptions } from "../protocol/transport.ts";
import type { NodeId } from "../protocol/view.ts";
import { notifyObserver, type ReplicaEvent, type ReplicaSetup } from "./contract.ts";
import { stoppedEarly } from "./failures.ts";
import type { HttpNode, Inspection } from "./monitor.ts";
import { type Ending, type LifetimeOwner, NodeLifetime } from "./node-lifetime.ts";

/** Called once: when the node listens, or with the reason why it cannot. */
export type Started = (error: ViewstampError | undefined) => void;

export class ReplicaDriver implements LifetimeOwner {
  readonly id: NodeId;
  /** Resolves once the node has stopped: with the error that stopped it, or `undefined`. Never rejects. */
  readonly stopped: Promise<ViewstampError | undefined>;
  /** Answers HTTP requests, if the setup has routes. */
  readonly fetch: ListenOptions["fetch"];
  lifetime: NodeLifetime;
  readonly #setup: ReplicaSetup;
  readonly #restart: (lifetime: NodeLifetime) => void;
  #started: Started | undefined;
  readonly #resolveStopped: (error: ViewstampError | undefined) => void;
  #url: string;
  readonly #stopping = new AbortController();

  /** The caller starts the first `lifetime`, and `restart` starts the new lifetime after each quarantine. */
  constructor(setup: ReplicaSetup, started: Started, restart: (lifetime: NodeLifetime) => void) {
    this.id = setup.id;
    this.#setup = setup;
    this.#started = started;
    this.#restart = restart;
    this.#url = setup.listen;
    ({ promise: this.stopped, resolve: this.#resolveStopped } = Promise.withResolvers<ViewstampError | undefined>());
    this.fetch = setup.http?.(this.httpNode());
    this.lifetime = new NodeLifetime(setup, setup.listen, this);
  }

  /** The address that the node listens at, with the real port. */
  get url(): string {
    return this.#url;
  }

  /** Leaves the view, then closes everything. */
  stop(): Promise<void> {
    this.#stopping.abort();
    this.lifetime.stop();
    return this.stopped.then(() => {});
  }

  /** Closes everything without notifying anyone, as a crash would. */
  kill(): Promise<void> {
    this.#stopping.abort();
    this.lifetime.kill();
    return this.stopped.then(() => {});
  }

  /** @throws {ViewstampError} `Closed` if the node has stopped or stops before it can answer */
  status(): Promise<NodeStatus> {
    return new Promise((resolve, reject) => {
      this.lifetime.askStatus((status) => {
        if (status !== undefined) resolve(status);
        else reject(new ViewstampError("Closed", `replica "${this.id}" is not running: start it again`));
      });
    });
  }

  listening({ url, bound }: Listener): void {
    this.#url = url;
    this.emit({ event: "listening", url, release: VERSION, ...(bound !== undefined && { bound }) });
    this.#start(undefined);
  }

  ended(ending: Ending): void {
    if (ending.kind !== "quarantine" || this.#stopping.signal.aborted)
      return this.#stop(ending.kind === "failed" ? ending.error : undefined);
    // The next lifetime reports the quarantine. It reuses the bound address, which peers know, even if the first
    // lifetime asked for port 0.
    this.lifetime = new NodeLifetime(this.#setup, this.#url, this);
    this.#restart(this.lifetime);
  }

  emit(event: ReplicaEvent): void {
    notifyObserver(this.#setup.observer, event);
  }

  /** This node, as HTTP routes see it. */
  httpNode(): HttpNode {
    const { id, listen, advertise, security, environment, transport, cluster, machines = [], options } = this.#setup;
    const refused: HttpNode["refused"] = (code) => this.lifetime.monitor.metrics.refused(code);
    const inspect = (hidesErrors?: boolean): Promise<Inspection | undefined> =>
      new Promise((resolve) => {
        const lifetime = this.lifetime;
        lifetime.askStatus(
          (status) => resolve(status && lifetime.monitor.inspect(status, environment.now())),
          hidesErrors,
        );
      });
    const local: HttpNode["local"] = {
      query: (body, scope) => this.lifetime.local.query(body, scope),
      sessions: (from) => this.lifetime.local.sessions(from),
      origins: () => this.lifetime.local.origins(),
      versions: () => this.lifetime.local.versions(),
    };
    return {
      ...{ id, url: listen, security, environment, transport, cluster, machines, options, local, refused, inspect },
      heapBytes: this.#setup.limits.heapBytes,
      web: webAccessOf(this.#setup),
      stopping: this.#stopping.signal,
      advertised: () => advertise ?? this.#url,
      clusterInfo: () => this.lifetime.clusterInfo(),
      accept: (connection) => this.lifetime.accept(connection),
      access: (kind, body) => this.lifetime.machine.access(kind, body),
      exclusions: (body, caller) => this.lifetime.machine.exclusions(body, caller),
      denied: (kind, body) => this.lifetime.machine.costs.denied(kind, body),
      versionsOnHold: () => this.lifetime.versionsOnHold,
      admitRequest: () => this.lifetime.admitRequest(),
    };
  }

  #start(error: ViewstampError | undefined): void {
    const started = this.#started;
    this.#started = undefined;
    started?.(error);
  }

  #stop(error: ViewstampError | undefined): void {
    this.#stopping.abort();
    this.emit({ event: "stopped", error: error && { code: error.code, text: error.message } });
    this.#start(error ?? stoppedEarly(this.id));
    this.#resolveStopped(error);
  }
}
