/**
 * Starts a node in seven steps, which are numbered in the code below. The functions `open` and `startReplica` and the
 * command `viewstamp serve` all use these steps. Each passes its own `StartPlan`.
 *
 * - `open` learns the node's id from the stored data, so it takes the steps in order.
 * - `serve` and `startReplica` are given the id, so they begin with step 3. They skip step 6, the wait for the replay.
 * @module
 */
import type { ViewstampError } from "../protocol/errors.ts";
import { run as runSteps, type Steps } from "../storage/steps.ts";
import { boot } from "./boot.ts";
import type { ReplicaSetup } from "./contract.ts";
import { brokenInvariant, stoppedEarly } from "./failures.ts";
import type { NodeLifetime } from "./node-lifetime.ts";
import { OpenedStorage } from "./opened-storage.ts";
import { ReplicaDriver, type Started } from "./replica.ts";

interface Claimed {
  readonly held: OpenedStorage;
}

interface StartPlan<Directory extends Claimed | undefined, Node> {
  /** Resolves to `undefined` if the plan leaves steps 1 and 2 to `startLifetime`. */
  openDirectory(): Promise<Directory>;
  /** Resolves to `undefined` if the data shows that this process is only a client. */
  identify(directory: Directory): Promise<NodePlan<Node> | undefined>;
}

export interface NodePlan<Node> {
  readonly setup: ReplicaSetup;
  readonly signal?: AbortSignal | undefined;
  /** Only `open` of a single node waits for the log's replay. If this rejects, the node has stopped. */
  awaitReplay?(replica: ReplicaDriver): Promise<void>;
  serve(replica: ReplicaDriver): Node | Promise<Node>;
}

/** @throws {ViewstampError} `DataInUse`, `StorageFailed`, `WrongMachine`, `AddressInUse`, `InvalidOptions`, `Closed` */
export async function startNode<Directory extends Claimed | undefined, Node>(
  plan: StartPlan<Directory, Node>,
): Promise<Node | undefined> {
  // 1. Claim the directory, and 2. open the storage, which recovers its log.
  const directory = await plan.openDirectory();
  const opened = directory?.held;
  let replica: ReplicaDriver | undefined;
  try {
    // 3. Choose the node's id and addresses, and resolve its options into one setup.
    const node = await plan.identify(directory);
    if (node === undefined) return void (await opened?.closeAsync());
    // 4. Restore, and 5. listen: see `startLifetime` below.
    replica = await startDriver(node.setup, node.signal, opened);
    for (const text of warningsOf(node.setup)) replica.emit({ event: "warning", text });
    // 6. Replay. The node executes the entries after the snapshot that it knows to be committed.
    await node.awaitReplay?.(replica);
    // 7. Serve. The port already answers. This creates the caller's handle, and for `open` the local socket.
    return await node.serve(replica);
  } catch (error) {
    await replica?.stop();
    await opened?.closeAsync();
    throw error;
  }
}

/** Runs steps 4 and 5, after steps 1 and 2 unless `opened` is given. A node repeats them after a quarantine. */
function startLifetime(
  lifetime: NodeLifetime,
  opened: OpenedStorage = new OpenedStorage(lifetime.setup.storage, lifetime.setup),
): void {
  function* steps(): Steps {
    const durable = yield* lifetime.takeStorage(opened);
    // 4. Check that this node may use the data, give new data an incarnation, and restore the newest snapshot.
    const booted = yield* boot(lifetime, durable);
    yield* lifetime.beginProgress(booted);
    if (lifetime.isOver) return;
    // 5. Listen, and start the replication logic, which dials the peers.
    const listener = yield* lifetime.listen();
    lifetime.startCore(booted, listener);
  }
  runSteps(steps(), (error) => error && lifetime.fail(brokenInvariant(error)));
}

/** Resolves when the node listens. Until then, aborting `signal` stops it. */
export function startDriver(setup: ReplicaSetup, signal?: AbortSignal, opened?: OpenedStorage): Promise<ReplicaDriver> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(stoppedEarly(setup.id));
    const abort = (): void => void replica.stop();
    const started = (error: ViewstampError | undefined): void => {
      signal?.removeEventListener("abort", abort);
      if (error === undefined) resolve(replica);
      else reject(error);
    };
    const replica = createDriver(setup, started, opened);
    signal?.addEventListener("abort", abort);
  });
}

/** Like `startDriver`, for the simulator, which needs the driver at once. */
export function createDriver(setup: ReplicaSetup, started: Started, opened?: OpenedStorage): ReplicaDriver {
  const replica = new ReplicaDriver(setup, started, startLifetime);
  startLifetime(replica.lifetime, opened);
  return replica;
}

function* warningsOf({ security, cluster }: ReplicaSetup): Generator<string> {
  if (security?.allowAnonymous === true)
    yield "this node still admits peers and clients without proof, and they have every right: " +
      'restart it without --allow-anonymous (allowAnonymous) once "viewstamp status" lists none';
  if (cluster.length === 2) yield "two nodes have no fault tolerance, because the majority of two is two: use three";
}
