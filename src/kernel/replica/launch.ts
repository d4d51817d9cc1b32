/**
 * Starts a node from `ReplicaOptions`, and returns the `Replica` with which its owner inspects and stops it. The
 * caller's `Launcher` supplies the built-in services, if there are any.
 * @module
 */
import { needsSecret } from "../auth/exposure.ts";
import type { NodeStatus } from "../protocol/client-messages.ts";
import { ViewstampError } from "../protocol/errors.ts";
import { rethrowTyped } from "../protocol/permission-errors.ts";
import type { NodeId } from "../protocol/view.ts";
import { nextIteration } from "../time/iteration.ts";
import type { ReplicaSetup } from "./contract.ts";
import type { ReplicaDriver } from "./replica.ts";
import { BARE_HOST, type Host } from "./setup/host.ts";
import type { ReplicaOptions } from "./setup/options.ts";
import { setupOn } from "./setup/resolve.ts";
import { type NodePlan, startNode } from "./start.ts";

/** A running node, as returned by `startReplica`. */
export interface Replica extends AsyncDisposable {
  /** The node's id. */
  readonly id: NodeId;
  /** The address that the node listens on, with the real port if port 0 was requested. */
  readonly url: string;
  /** Resolves once the node has stopped: with the error that stopped it, or `undefined` after `stop`. Never rejects. */
  readonly stopped: Promise<ViewstampError | undefined>;
  /**
   * The node's role, view, log position and usage.
   * @throws {ViewstampError} `Closed` once it has stopped
   */
  status(): Promise<NodeStatus>;
  /**
   * Answers a request to the node's HTTP routes, for mounting in hono, `Bun.serve` or `Deno.serve`. The routes are at
   * the root and under the path of the node's address. It does not accept WebSocket upgrades.
   * @throws {ViewstampError} `InvalidOptions` if the node has neither `secret` nor `allowAnonymous`, or was started
   * from `viewstamp/kernel`, which has no routes
   */
  readonly fetch: (request: Request) => Promise<Response>;
  /**
   * Leaves the view, then closes connections and storage, within about twice `suspectMs` plus the time to save the
   * state. Safe to call twice.
   */
  stop(): Promise<void>;
}

export interface Launcher {
  host(): Promise<Host>;
  /** Called after the options are validated. `started` is called once the node listens and has locked its storage. */
  prepare(setup: ReplicaSetup): Promise<Pick<ReplicaSetup, "http"> & { readonly started?: () => void }>;
}

const BARE: Launcher = { host: async () => BARE_HOST, prepare: async () => ({}) };

/** Resolves once the node listens, before it has found its peers. */
export async function launch(options: ReplicaOptions, launcher: Launcher = BARE): Promise<Replica> {
  const identify = async (): Promise<NodePlan<Replica>> => {
    const setup = setupOn(await launcher.host(), options);
    const { http, started } = await launcher.prepare(setup);
    const mayMount = options.secret !== undefined || options.allowAnonymous === true;
    const serve = (replica: ReplicaDriver): Replica => {
      started?.();
      return publicPartOf(replica, async (request) => {
        if (http === undefined)
          throw new ViewstampError(
            "InvalidOptions",
            'viewstamp/kernel has no HTTP routes: use the startReplica of "viewstamp"',
          );
        if (!mayMount) throw needsSecret("others can reach this node through replica.fetch");
        return replica.fetch?.(request) ?? new Response(null, { status: 404 });
      });
    };
    return { setup: { ...setup, http }, signal: options.signal, serve };
  };
  return (await startNode({ openDirectory: async () => undefined, identify }).catch(rethrowTyped))!;
}

function publicPartOf(replica: ReplicaDriver, fetch: Replica["fetch"]): Replica {
  const stop = (): Promise<void> => replica.stop();
  return {
    id: replica.id,
    get url() {
      return replica.url;
    },
    stopped: replica.stopped,
    status: () => replica.status().finally(nextIteration),
    fetch,
    stop,
    [Symbol.asyncDispose]: stop,
  };
}
