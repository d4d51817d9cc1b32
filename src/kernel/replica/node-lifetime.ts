/**
 * Owns the storage, the listener and the replication logic of a node, from its start until it stops. A node that finds
 * its data corrupt sets the files aside (a *quarantine*) and starts again empty, with a new `NodeLifetime`. `start.ts`
 * calls the steps of the start in order.
 * @module
 */

import { webAccessOf } from "../auth/web-access.ts";
import { isBuiltIn } from "../machine/definitions/built-in.ts";
import { NOTHING_ON_HOLD, type VersionsOnHold } from "../protocol/access.ts";
import type { AskStatus, ClusterInfo, NodeStatus, Query, ServerMessage } from "../protocol/client-messages.ts";
import type { Timer } from "../protocol/environment.ts";
import type { ViewstampError } from "../protocol/errors.ts";
import { HEAP_SHARES } from "../protocol/heap-shares.ts";
import type { Rejection } from "../protocol/hello.ts";
import type { ReplicatedMachine } from "../protocol/machine.ts";
import type { NodeStorage } from "../protocol/node-storage.ts";
import type { Done, DurableState } from "../protocol/storage.ts";
import type { Connection, ConnectionHandler, Listener, ListenOptions } from "../protocol/transport.ts";
import type { Viewstamp } from "../protocol/view.ts";
import { call, type Steps } from "../storage/steps.ts";
import { shellWord } from "../util/shell-word.ts";
import type { Booted } from "./boot.ts";
import { closeDown } from "./closing.ts";
import type { CoreFactory, ReplicaEvent, ReplicaSetup } from "./contract.ts";
import { brokenInvariant, listenFailure, storageFailure } from "./failures.ts";
import { HandlerWatch } from "./handler-watch.ts";
import { type LocalState, Monitor } from "./monitor.ts";
import { OWN_CLIENT } from "./net/clients.ts";
import { handshakeLimits } from "./net/connection-limits.ts";
import type { OpenedStorage } from "./opened-storage.ts";
import type { LastEffect } from "./performer.ts";
import { ProgressRecord, unfinishedText, warnsOnce } from "./progress-record.ts";
import { Wiring } from "./wiring.ts";

/** Why a lifetime has ended. */
export type Ending =
  | { readonly kind: "stopped" }
  | { readonly kind: "failed"; readonly error: ViewstampError }
  /** The data was quarantined. Another lifetime follows, as a new incarnation. */
  | { readonly kind: "quarantine"; readonly reason: string };

export interface LifetimeOwner {
  listening(listener: Listener): void;
  /** Called when everything is closed. */
  ended(ending: Ending): void;
  emit(event: ReplicaEvent): void;
  readonly fetch: ListenOptions["fetch"];
}

export class NodeLifetime {
  readonly monitor: Monitor;
  readonly setup: ReplicaSetup;
  readonly machine: ReplicatedMachine;
  readonly coreFactory: CoreFactory;
  readonly #listenAt: string;
  readonly #owner: LifetimeOwner;
  readonly #asked: Map<number, (message: ServerMessage | undefined) => void> = new Map();
  /** Aborted when the lifetime ends, to cancel a `listen` that is still waiting for its host name to resolve. */
  readonly #ending = new AbortController();
  #lastAsked = 0;
  #listener: Listener | undefined;
  #wiring: Wiring | undefined;
  #opened: OpenedStorage | undefined;
  #stopTimer: Timer | undefined;
  #catchUpTimer: Timer | undefined;
  #over = false;
  /** Stops a shutdown from waiting for the storage beyond its deadline. */
  #hurry: () => void = () => {};

  constructor(setup: ReplicaSetup, listenAt: string, owner: LifetimeOwner) {
    this.setup = setup;
    this.#listenAt = listenAt;
    this.#owner = owner;
    const users = setup.machines?.flatMap((one) => (isBuiltIn(one) ? [] : one.name));
    const handlers = new HandlerWatch(setup.environment, setup.options, this.#warn, users);
    this.monitor = new Monitor(setup.options, handlers);
    this.machine = setup.machine();
    this.machine.costs.timeWith(handlers);
    this.coreFactory = setup.makeCoreFactory(this.machine);
  }

  get isOver(): boolean {
    return this.#over;
  }

  /** Stops gracefully: the node leaves the view first. */
  stop(): void {
    this.#hurry();
    if (this.#wiring === undefined) this.#end({ kind: "stopped" }, false);
    if (this.#over || this.#stopTimer !== undefined) return;
    this.#stopWithin(2 * this.setup.options.suspectMs, undefined);
    this.#wiring?.accept({ type: "stop" });
  }

  /** Sets the deadline for stopping. It is extended while the final snapshot advances or a peer copies the state. */
  #stopWithin(ms: number, progressBefore: string | undefined): void {
    this.#stopTimer = this.setup.environment.setTimer(ms, () => {
      const progress = this.#wiring?.snapshots.progress;
      if (this.#wiring?.core.isHandingState === true) this.#stopWithin(ms, undefined);
      else if (progress === undefined || progress === progressBefore) this.#end({ kind: "stopped" }, false);
      else this.#stopWithin(STALLED_SNAPSHOT_MS, progress);
    });
  }

  /** Stops without notifying peers or clients. */
  kill(): void {
    this.#hurry();
    this.#end({ kind: "stopped" }, true);
  }

  /** Answers `undefined` if the node is not running or stops before it can answer. */
  askStatus(answer: (status: NodeStatus | undefined) => void, hidesErrors: boolean = false): void {
    this.#ask({ type: "askStatus", hidesErrors }, (message) =>
      answer(message?.type === "status" ? message.status : undefined),
    );
  }

  /** Returns `undefined` unless this node is the active primary, because any other node's state may be stale. */
  hasSession(session: Viewstamp): boolean | undefined {
    const core = this.#over ? undefined : this.#wiring?.core;
    return core?.acceptsRequests === true ? core.state?.sessions.get(session) !== undefined : undefined;
  }

  /** On the primary, ends a session as its TTL would. The caller must know that the session's process has ended. */
  expireSession(session: Viewstamp): void {
    if (!this.#over) this.#wiring?.accept({ type: "sessionAbandoned", session });
  }

  readonly local: LocalState = {
    query: (body, scope) =>
      new Promise((resolve) => this.#ask({ type: "query", consistency: "local", body, scope }, resolve)),
    sessions: (from) => this.#wiring?.core.state?.sessions.from(from) ?? [],
    origins: () => this.#wiring?.clients.origins() ?? new Map(),
    versions: () => {
      const state = this.#wiring?.core.state;
      // An empty node does not know the cluster's versions yet. Its state only has the newest ones as a default.
      return state === undefined || state.applied.seqno === 0 ? [] : state.versions;
    },
  };

  #ask(
    question: Omit<AskStatus, "xid"> | Omit<Query, "xid">,
    answer: (message: ServerMessage | undefined) => void,
  ): void {
    if (this.#over || this.#wiring === undefined) return answer(undefined);
    const xid = ++this.#lastAsked;
    this.#asked.set(xid, answer);
    this.#wiring.accept({ type: "client", client: OWN_CLIENT, message: { ...question, xid } });
  }

  /** Waits for the storage to open, and returns its data. From now on, this object must close the storage. */
  takeStorage(opened: OpenedStorage): Steps<DurableState> {
    this.#opened = opened;
    return opened.take((error) => this.fail(storageFailure(error)));
  }

  /** Opens the progress record, which detects edited handlers. A node without a user's machine needs none. */
  *beginProgress({ durable }: Booted): Steps {
    const storage: NodeStorage = this.setup.storage;
    if (this.#over || storage.beginProgress === undefined || this.machine.lastUserCommand === undefined) return;
    const unfinished = unfinishedText(durable);
    if (unfinished !== undefined) this.#warn(unfinished);
    yield (done) =>
      storage.beginProgress!((error) => {
        if (!this.#over) warnsOnce(this.#warn)(error);
        done(undefined);
      });
  }

  readonly #warn = (text: string): void => this.#owner.emit({ event: "warning", text });

  listen(): Steps<Listener> {
    const { admitsOrigin, remoteRefusal } = webAccessOf(this.setup);
    const options: ListenOptions = {
      handshake: handshakeLimits(this.setup.limits),
      spareClients: () => this.#wiring?.clients.spare ?? 0,
      maxBufferedBytes: this.setup.limits.heapBytes * HEAP_SHARES.buffers.socketBuffers,
      fetch: this.#owner.fetch,
      admitsOrigin,
      upgradeRefusal: remoteRefusal,
      warn: this.#warn,
      signal: this.#ending.signal,
    };
    return awaited(this.setup.transport.listen(this.#listenAt, (connection) => this.accept(connection), options));
  }

  get versionsOnHold(): VersionsOnHold {
    return this.#wiring?.core.versionsOnHold ?? NOTHING_ON_HOLD;
  }

  clusterInfo(): ClusterInfo | undefined {
    const core = this.#wiring?.core;
    const info = core?.clusterId(true) === undefined ? undefined : core.clusterInfo();
    return info?.clusterId ? info : undefined;
  }

  admitRequest(): (() => void) | Rejection {
    const full = this.#wiring?.clients.full();
    if (full !== undefined) return full;
    this.monitor.httpRequests++;
    return () => void this.monitor.httpRequests--;
  }

  /** Handles a connection that the listener has accepted, or that comes from within this process. */
  accept(connection: Connection): ConnectionHandler {
    if (this.#wiring !== undefined && !this.#over) return this.#wiring.inbound.accept(connection);
    connection.close("this node is starting or stopping", true);
    return { opened: () => {}, received: () => {}, closed: () => {} };
  }

  startCore(booted: Booted, listener: Listener): void {
    if (this.#over) return void listener.close().catch(() => {});
    this.#listener = listener;
    this.monitor.certificate = listener.certificate;
    const { id, cluster, advertise, options, limits, environment, runtime } = this.setup;
    const { durable, upgrades, incarnation, mayBootstrap, restorePauseMs } = booted;
    const { sliceEntries, sliceSessions } = limits;
    const self = { id, incarnation, url: advertise ?? listener.url };
    const seed = Math.floor(environment.random() * 2 ** 32);
    const entropy = Uint8Array.fromHex(Array.from({ length: 4 }, () => environment.randomId()).join(""));
    const now = environment.now();
    const found = { durable, upgrades, mayBootstrap, restorePauseMs };
    const start = { self, cluster, options, seed, entropy, now, runtime, sliceEntries, sliceSessions, ...found };
    const core = this.coreFactory.createCore({ ...start, handlerTime: this.monitor.handlers });
    // This can include a migration dry run of the whole state.
    const createCoreMs = environment.now() - now;
    this.monitor.recent.paused("restore", restorePauseMs, now);
    const progress = new ProgressRecord(this.setup.storage, durable, core, this.#warn);
    this.monitor.handlers.progress = progress;
    this.#wiring = new Wiring(this.setup, core, self, this.machine, {
      emit: (event) => this.#owner.emit(event),
      last: (effect) => this.#last(effect),
      failed: (error) => this.fail(brokenInvariant(error)),
      own: { push: (message) => this.#answered(message) },
      monitor: this.monitor,
      progress,
    });
    this.#owner.listening(listener);
    this.#watchCatchUp(booted);
    if (this.#over) return;
    // Start dialing the listed nodes. The core's first step replaces this list.
    this.#wiring.mesh.setPeers(cluster);
    if (durable.snapshot !== undefined && createCoreMs >= 1)
      this.#wiring.accept({ type: "measured", work: "restore", ms: createCoreMs });
    this.#wiring.startTicking();
  }

  /** A node whose data was quarantined must be caught up by a peer. Warns the operator if that does not happen. */
  #watchCatchUp({ durable, isNew }: Booted): void {
    const { environment, options, storage } = this.setup;
    const quarantine = durable.setAside;
    if (quarantine === undefined) return;
    const { reason } = quarantine;
    if (isNew) this.#owner.emit({ event: "setAside", reason });
    // The observer may have stopped this node.
    if (this.#over) return;
    this.#catchUpTimer = environment.setTimer(CATCH_UP_TIMEOUTS * options.suspectMs, () => {
      this.askStatus((status) => {
        if (status === undefined || status.trouble === "" || status.viewstamp.seqno > 0) return;
        this.#owner.emit({ event: "warning", text: notCaughtUpText(reason, status.vid, storage.place) });
      });
    });
  }

  #answered(message: ServerMessage): void {
    if (!("xid" in message)) return;
    const answer = this.#asked.get(message.xid);
    this.#asked.delete(message.xid);
    answer?.(message);
  }

  #last(effect: LastEffect): void {
    if (effect.type === "stopped") this.#end({ kind: "stopped" }, false);
    else if (effect.type === "halt") this.fail(effect.error);
    else this.#end({ kind: "quarantine", reason: effect.reason }, true);
  }

  /** Stops at once, so that the node sends no further vote or reply. */
  fail(error: ViewstampError): void {
    this.#end({ kind: "failed", error }, true);
  }

  #end(ending: Ending, abrupt: boolean): void {
    if (this.#over) return;
    this.#over = true;
    this.#ending.abort(ending);
    this.#stopTimer?.cancel();
    this.#catchUpTimer?.cancel();
    for (const answer of this.#asked.values()) answer(undefined);
    this.#asked.clear();
    const closing = {
      environment: this.setup.environment,
      leave: (left: () => void) => this.#leave(reasonOf(ending), abrupt, left),
      listener: this.#listener,
      store: (done: Done) => this.#store(ending, done),
      waitsForStore: ending.kind === "quarantine",
    };
    this.#hurry = closeDown(closing, (error) => {
      const lost = error !== undefined && ending.kind === "quarantine";
      this.#owner.ended(lost ? { kind: "failed", error: storageFailure(error) } : ending);
    });
  }

  #leave(reason: string, abrupt: boolean, left: () => void): void {
    if (this.#wiring === undefined) left();
    else this.#wiring.close(reason, abrupt, left);
  }

  #store(ending: Ending, done: Done): void {
    const { storage } = this.setup;
    if (ending.kind === "quarantine") storage.setAside(ending.reason, this.#wiring?.core.clusterId(true), done);
    else this.#opened!.close(done);
  }
}

/** Kept out of `listen`, whose closures live as long as the listener and would keep the loaded log in memory. */
function awaited(listening: Promise<Listener>): Steps<Listener> {
  return call((done) =>
    listening.then(
      (listener) => done(undefined, listener),
      (cause) => done(listenFailure(cause)),
    ),
  );
}

/** A stopping node abandons a snapshot that has not advanced for this long. */
const STALLED_SNAPSHOT_MS = 5000;

/** The warning about catching up comes after this many times `suspectMs`, which is enough to find the peers. */
const CATCH_UP_TIMEOUTS = 10;

function notCaughtUpText(reason: string, vid: number, directory: string | undefined): string {
  const files = directory === undefined ? "" : ` The files are kept as ${directory}/aside-*.`;
  const where = directory ?? "DIR";
  const missing =
    vid === 0
      ? "no node that it reaches has a copy. It waits for one, because a cluster never restarts empty"
      : "it has not been caught up yet";
  return (
    `this node's data was quarantined (${reason}), and ${missing}.${files} "viewstamp log verify ${shellWord(where)}" shows what is corrupt. If no node has ` +
    `intact data, "viewstamp recover ${shellWord(where)}" shows what is left, and with --force creates a new cluster from it`
  );
}

function reasonOf(ending: Ending): string {
  switch (ending.kind) {
    case "stopped":
      return "this node is stopping";
    case "failed":
      return `this node has failed: ${ending.error.code}`;
    case "quarantine":
      return "this node is quarantining its data";
  }
}
