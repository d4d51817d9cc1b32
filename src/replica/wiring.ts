/**
 * The rooms of a node whose core is awake, and how they are connected.
 * @module
 */
import type { ServerMessage } from "../protocol/client-messages.ts";
import { encodePeerFrames } from "../protocol/codec/wire.ts";
import type { ReplicatedMachine } from "../protocol/machine.ts";
import type { PeerMessage } from "../protocol/messages.ts";
import type { ClusterId, Member } from "../protocol/view.ts";
import type { CoreEvent } from "../rsm/events.ts";
import type { CoreLike, ReplicaEvent, ReplicaSetup, Tap } from "./contract.ts";
import { Durability } from "./durability.ts";
import { brokenInvariant, storageFailure } from "./failures.ts";
import type { Monitor } from "./monitor.ts";
import { Clients } from "./net/clients.ts";
import type { LocalNode } from "./net/handshake.ts";
import { Door } from "./net/inbound.ts";
import { Intake } from "./net/intake.ts";
import { Mesh } from "./net/mesh.ts";
import { Outgoing, type Sink } from "./net/outbox.ts";
import { type LastEffect, performWith } from "./performer.ts";
import { Relay } from "./relay.ts";
import { resultRecorder } from "./result-recorder.ts";
import { Snapshots } from "./snapshots.ts";
import { Stepper } from "./stepper.ts";
import { Ticker } from "./ticker.ts";

/** What leaves the rooms other than by transport and storage. */
export interface RoomsOwner {
  tell(event: ReplicaEvent): void;
  /** The core has said its last word. */
  last(effect: LastEffect): void;
  failed(error: unknown): void;
  /** Takes the answers to what this process itself has asked. */
  readonly own: Sink<ServerMessage>;
  readonly monitor: Monitor;
}

export class Rooms {
  readonly core: CoreLike;
  readonly mesh: Mesh;
  readonly door: Door;
  readonly clients: Clients;
  readonly #relay: Relay;
  readonly #stepper: Stepper;
  readonly #ticker: Ticker;
  readonly #outgoing: Outgoing;
  readonly #intake: Intake;
  readonly #durability: Durability;
  readonly #snapshots: Snapshots;

  constructor(setup: ReplicaSetup, core: CoreLike, self: Member, machine: ReplicatedMachine, owner: RoomsOwner) {
    const { environment, storage, limits, options, tap } = setup;
    const credentials = localNodeOf(setup, core, self, machine);
    const tell = (event: ReplicaEvent): void => owner.tell(event);
    const accept = (event: CoreEvent): void => this.#stepper.accept(event);
    const failed = (error: unknown): void => owner.failed(brokenInvariant(error));
    const diskFailed = (error: unknown): void => owner.failed(storageFailure(error));
    const { monitor } = owner;
    this.core = core;
    this.#outgoing = new Outgoing(limits.maxQueuedBytes, () => this.#stepper.plan());
    this.#intake = new Intake({
      maxPerTurn: limits.maxCommandsPerTurn,
      maxBacklog: limits.maxBacklog,
      maxBytes: options.maxPendingBytes,
      backlog: () => core.backlog ?? 0,
      accept,
      planTurn: () => this.#stepper.plan(),
      nextTurn: (callback) => environment.endOfTurn(callback),
    });
    this.#durability = new Durability({
      storage,
      environment,
      synced: (ms) => monitor.metrics.fsyncLatency.observe(ms),
      durable: (write) => accept({ type: "durable", write }),
      failed: diskFailed,
    });
    const { sliceMs } = limits;
    this.#snapshots = new Snapshots({ storage, environment, sliceMs, accept, failed: diskFailed });
    this.mesh = makeMesh(setup, credentials, this.#outgoing, accept, tell);
    this.#relay = makeRelay(setup, core);
    const clients = makeClients(
      setup,
      core,
      machine,
      this.mesh,
      this.#relay,
      this.#outgoing,
      this.#intake,
      accept,
      owner,
    );
    this.clients = clients;
    this.door = makeDoor(setup, credentials, this.mesh, clients, this.#relay, tell, monitor);
    const perform = performWith({
      environment,
      mesh: this.mesh,
      clients,
      durability: this.#durability,
      snapshots: this.#snapshots,
      recordResult: resultRecorder(storage, (text) => tell({ event: "warning", text })),
      tell,
      measured: (work, ms) => accept({ type: "measured", work, ms }),
      goOn: (mayBeInThisTurn) => this.#stepper.goOn(mayBeInThisTurn),
      end: (effect) => owner.last(effect),
    });
    this.#ticker = new Ticker({
      environment,
      options,
      tickMs: core.tickMs,
      hasDeadline: () => machine.nextDeadline() !== undefined,
      tick: () => accept({ type: "tick" }),
      late: (ms) => monitor.metrics.eventLoopDelay.observe(ms),
    });
    this.#stepper = new Stepper({
      core,
      environment,
      sliceMs,
      stepped: (event, effects, now) => {
        tap?.stepped(core, event, effects);
        monitor.stepped(core, event, effects, now);
        this.#ticker.stepped(event, effects, now);
      },
      perform,
      canWait: (command) => machine.canWait?.(command) === true,
      flush: () => this.#flush(),
      failed,
    });
  }

  startTicking(): void {
    this.#ticker.start();
  }

  accept(event: CoreEvent): void {
    this.#stepper.accept(event);
  }

  /** `abrupt`: not even what has been said leaves. `deserted`: nobody is connected any more. */
  close(reason: string, abrupt: boolean, deserted: () => void): void {
    this.#stepper.end();
    this.#ticker.stop();
    if (!abrupt) this.#flush();
    this.#snapshots.abandon();
    this.mesh.close(reason, abrupt);
    this.door.close(reason, abrupt, deserted);
  }

  #flush(): void {
    // The way over the network and another disk is longer than the one over the own disk: it begins first.
    this.#outgoing.flush();
    this.#durability.flush();
    this.#relay.followView();
    this.#intake.turnEnded();
  }
}

function localNodeOf(
  { options, security }: ReplicaSetup,
  core: CoreLike,
  self: Member,
  machine: ReplicatedMachine,
): LocalNode {
  const { minCopies, maxBodyBytes, driftPercent, maxStateBytes } = options;
  const clusterId = (mustBeDurable: boolean): ClusterId | undefined => core.clusterId(mustBeDurable);
  return {
    self,
    machines: machine.able,
    running: () => machine.versions,
    options: { minCopies, maxBodyBytes, driftPercent },
    maxStateBytes,
    security,
    clusterId,
  };
}

type Accept = (event: CoreEvent) => void;
type Tell = (event: ReplicaEvent) => void;

function makeMesh(setup: ReplicaSetup, credentials: LocalNode, outgoing: Outgoing, accept: Accept, tell: Tell): Mesh {
  const { environment, transport, limits, options, id, cluster, tap } = setup;
  const { helloMs } = limits;
  const encode = tap?.framed === undefined ? encodePeerFrames : tapped(tap);
  const link = { environment, transport, outgoing, encode, credentials, helloMs, probeMs: options.suspectMs };
  return new Mesh({ self: id, listed: cluster, link, accept, tell });
}

function tapped(tap: Tap): (messages: readonly PeerMessage[]) => readonly Uint8Array[] {
  return (messages) => {
    const frames = encodePeerFrames(messages);
    const [only] = frames;
    if (only !== undefined && frames.length === 1) tap.framed?.(only, messages);
    return frames;
  };
}

function makeRelay({ environment, transport, id, cluster, limits }: ReplicaSetup, core: CoreLike): Relay {
  const { maxQueuedBytes } = limits;
  return new Relay({ environment, transport, self: id, listed: cluster, maxQueuedBytes, news: () => core.news() });
}

function makeClients(
  { limits, options, security, environment }: ReplicaSetup,
  core: CoreLike,
  machine: ReplicatedMachine,
  mesh: Mesh,
  relay: Relay,
  outgoing: Outgoing,
  intake: Intake,
  accept: Accept,
  { own, monitor }: RoomsOwner,
): Clients {
  const { maxClients, maxOpenFiles, maxFrameMessages, maxQueuedBytes } = limits;
  const { maxBodyBytes } = options;
  const bounds = { maxClients, maxOpenFiles, maxBodyBytes, maxFrameMessages, maxQueuedBytes };
  const guard = security && { security, environment, machine, clusterId: () => core.clusterId(false) };
  const anonymousPeers = (): string[] => mesh.anonymous();
  return new Clients(
    {
      outgoing,
      intake,
      ...bounds,
      guard,
      anonymousPeers,
      relayed: () => relay.count,
      gauges: () => monitor.gauges(),
      httpRequests: () => monitor.httpRequests,
      news: core.news(),
      refused: monitor.metrics.refused,
      accept,
    },
    own,
  );
}

function makeDoor(
  setup: ReplicaSetup,
  credentials: LocalNode,
  mesh: Mesh,
  clients: Clients,
  relay: Relay,
  tell: Tell,
  monitor: Monitor,
): Door {
  const { environment, limits } = setup;
  return new Door({
    environment,
    credentials,
    helloMs: limits.helloMs,
    maxStrangers: limits.maxStrangers,
    admitPeer: (hello, connection, seat) => mesh.admit(hello, connection, seat),
    admitClient: (connection, seat, hello, principal) => clients.admit(connection, seat, hello, principal),
    relay: (hello, connection, seat, serveHere) => relay.admit(hello, connection, seat, serveHere),
    roomForClient: ({ machines }) => clients.full(machines.length === 0),
    rejected: (who, { code, text }) => tell({ event: "rejected", by: "us", who, code, text }),
    refused: monitor.metrics.refused,
    cutOff: (who, reason) => tell({ event: "cutOff", who, reason }),
  });
}
