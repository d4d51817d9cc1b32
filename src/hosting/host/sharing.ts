/**
 * A handle's part in a shared directory. It is the client of the process that runs the node, and competes for the
 * directory's lock when that process leaves. The lock alone decides, so nothing here bears on exclusion.
 * @module
 */

import type { Timer } from "../../kernel/protocol/environment.ts";
import { hasCode, ViewstampError } from "../../kernel/protocol/errors.ts";
import type { Connection, ConnectionHandler } from "../../kernel/protocol/transport.ts";
import { type Guard, recordedGuard } from "../../kernel/storage/file/secured.ts";
import { ownUid } from "../../kernel/storage/file/user.ts";
import { systemClock, wait } from "../../kernel/time/clock.ts";
import { backoffMs } from "../../kernel/util/backoff.ts";
import type { RunningNode, Takeover } from "./contract.ts";
import { requiresCredential } from "./guard.ts";
import { dialDirectory } from "./local-socket.ts";
import { compare, type Offer } from "./offer.ts";
import {
  type About,
  type Contact,
  contactNode,
  type Lender,
  lockOf,
  mayHoldData,
  REACH_MS,
  RETRY_MS,
  refuseIfForbidden,
  type Unreachable,
  unreachableText,
} from "./reach.ts";
import { hasNode, type NodeShare } from "./shared-nodes.ts";

/** After its node has failed, a process leaves the directory to the others for a time that doubles. */
const FIRST_PAUSE_MS = 1000;
const MAX_PAUSE_MS = 30_000;
const MAX_RETRY_MS = 250;
/** Processes that start together wait for the owner's start, which needs no message. */
const QUIET_MS = 5000;
/** How long a node that was handed over is left to the process that asked for it. */
const HEAD_START_MS = 2000;
/** `open` waits this long for a node that it has asked for, and then returns as a client. */
const HAND_OVER_MS = 15_000;
/**
 * The waits before a process asks again, as for a port that was busy. They are few, because each stops a healthy node.
 */
const ASK_AGAIN_MS = [2000, 15_000, 60_000, 300_000];
const QUOTA_POLL_MS = 1000;
const OUTGROWING =
  "The smaller process may then be unable to hold the data, or to start. Give all the same heap or maxStateBytes";

export type Role =
  { readonly kind: "owner"; readonly share: NodeShare } | { readonly kind: "client"; readonly contact: Contact };

export interface SharingOptions {
  readonly directory: string;
  readonly offer: Offer;
  /** Starts the node, or fails at once with `DataInUse`. `undefined` if the directory holds no node of the cluster. */
  readonly take: (takeover: Takeover | undefined) => Promise<NodeShare | undefined>;
  readonly warn: (text: string) => void;
}

export class Sharing {
  /** Follows the owners, because each may have secrets that the one before lacked. */
  readonly lender: Lender = { about: undefined };
  readonly #options: SharingOptions;
  /** The dials that wait for a node. */
  readonly #waiting: Set<() => void> = new Set();
  /** `undefined` while no node is known. */
  #role: Role | undefined;
  /** From when this process may take the node over. Infinite if it never can. */
  #eligibleAt = 0;
  #failures = 0;
  /** Deferred once a hand-over has failed, or this process's node twice in a row. It would move back and forth. */
  #handOver: "possible" | "asked" | "deferred" = "possible";
  #timesAskedAgain = 0;
  #guard: Guard | undefined;
  #predatesGuard: boolean;
  readonly #saidNeeds: Set<string> = new Set();
  #hasWarnedOfMove = false;
  #isLeaving = false;
  #search: Promise<void> | undefined;

  constructor(options: SharingOptions) {
    this.#options = options;
    this.#predatesGuard = !requiresCredential(recordedGuard(options.directory));
  }

  get node(): RunningNode | undefined {
    return this.#role?.kind === "owner" && !this.#isLeaving ? this.#role.share.node : undefined;
  }

  /**
   * Resolves to the first role, or to `undefined` if the directory holds no node.
   * @throws {ViewstampError} `DataInUse` after `waitMs`, or why the node could not start
   */
  async join(waitMs: number): Promise<Role | undefined> {
    const { directory, warn } = this.#options;
    let began: number | undefined;
    let hasWarned = false;
    for (;;) {
      // A process that has had to wait for an owner succeeds it.
      const found = await this.#attempt(began === undefined ? "start" : "retry");
      if (found?.kind !== "unreachable") return found && this.#afterHandOver(this.#enter(found));
      refuseIfForbidden(directory, found.reason);
      began ??= systemClock.now();
      const waitedMs = systemClock.now() - began;
      if (waitedMs >= Math.min(QUIET_MS, Math.max(waitMs, REACH_MS))) {
        const text = unreachableText(directory, found.reason);
        if (waitedMs >= waitMs) throw new ViewstampError("DataInUse", text, { data: { directory } });
        if (!hasWarned) warn(`${text}. Waiting up to ${waitMs} ms (dataWaitMs)`);
        hasWarned = true;
      }
      await wait(RETRY_MS);
    }
  }

  /** A server expects its port when `open` returns. */
  async #afterHandOver(first: Role): Promise<Role> {
    const deadline = systemClock.now() + HAND_OVER_MS;
    while (this.#handOver === "asked" && systemClock.now() < deadline) await wait(RETRY_MS);
    return this.#role ?? first;
  }

  /** Stops competing. If this process runs the node, the caller gets its share to release. */
  async leave(): Promise<NodeShare | undefined> {
    this.#isLeaving = true;
    await this.#search;
    const role = this.#role;
    if (role?.kind === "client") role.contact.close();
    return role?.kind === "owner" ? role.share : undefined;
  }

  /** During a takeover the dial waits, because a client backs off from dials that fail. */
  dial(handler: ConnectionHandler): Connection {
    const { directory } = this.#options;
    // A session that outlasts its handle is renewed at the directory's next node.
    const connect = (): Connection =>
      this.#role?.kind === "owner" && !this.#isLeaving
        ? this.#role.share.node.dial(handler)
        : dialDirectory(directory, "client", handler);
    // A handle that has left no longer looks for the node, so nothing would end the wait before its limit.
    if (this.#role !== undefined || this.#isLeaving) return connect();
    let connection: Connection | undefined;
    const stopWaiting = (): boolean => {
      timer.cancel();
      return this.#waiting.delete(proceed);
    };
    const proceed = (): void => {
      if (stopWaiting()) connection = connect();
    };
    const timer = systemClock.setTimer(REACH_MS, proceed);
    this.#waiting.add(proceed);
    return {
      get dialing() {
        return connection === undefined ? `a process to take over ${directory}` : undefined;
      },
      get queuedBytes() {
        return connection?.queuedBytes ?? 0;
      },
      send: (frame) => connection?.send(frame),
      close(reason, abrupt) {
        if (stopWaiting()) void Promise.resolve().then(() => handler.closed({ refused: false, reason }));
        else connection?.close(reason, abrupt);
      },
    };
  }

  async #attempt(purpose: "start" | "retry" | "takeover"): Promise<Role | Unreachable | undefined> {
    const { directory, take } = this.#options;
    const isFresh = purpose === "start" && lockOf(directory)?.verdict !== "alive";
    const contact = await contactNode(directory);
    const mayTake = !this.#isLeaving && systemClock.now() >= this.#eligibleAt;
    if (contact.kind === "unreachable") {
      if (!mayTake || (lockOf(directory)?.verdict === "alive" && !hasNode(directory))) return contact;
    } else if (mayTake && hasNode(directory)) {
      // Another handle of this process runs the node, so both own it.
      contact.close();
    } else return { kind: "client", contact };
    // An empty database would be useless to this handle, and later processes would take it for the real one.
    if (purpose === "takeover" && !mayHoldData(directory))
      throw new ViewstampError("StorageFailed", "its data was moved or deleted. Put it back, or restart the process");
    try {
      const share = await take(isFresh ? undefined : { predatesGuard: this.#predatesGuard });
      if (isFresh) this.#predatesGuard = true;
      return share && { kind: "owner", share };
    } catch (error) {
      // A node that is still in this process has refused the options. Otherwise another process was faster.
      if (hasCode(error, "DataInUse") && !hasNode(directory))
        return contact.kind === "unreachable" ? contact : { kind: "unreachable", reason: "it is starting" };
      throw error;
    }
  }

  #enter(role: Role): Role {
    this.#role = role;
    if (role.kind === "client" && role.contact.about.credential !== undefined) this.lender.about = role.contact.about;
    // Another user's node should not come to run with the rights of a script under `sudo`.
    if (role.kind === "client" && ownUid() === 0 && role.contact.about.uid !== 0) this.#eligibleAt = Infinity;
    if (this.#handOver === "asked") this.#handOver = "possible";
    if (role.kind === "client") this.#compareWith(role.contact);
    else this.#guard = recordedGuard(this.#options.directory);
    for (const proceed of this.#waiting) proceed();
    const enteredAt = systemClock.now();
    const retry = role.kind === "client" && this.#handOver === "deferred" ? this.#askLater(role.contact) : undefined;
    void (role.kind === "owner" ? role.share.node.stopped : role.contact.ended).then((ending) => {
      this.#role = undefined;
      retry?.cancel();
      if (systemClock.now() - enteredAt > MAX_PAUSE_MS) this.#failures = 0;
      if (typeof ending === "object") this.#pause();
      else if (ending !== "vacant") this.#eligibleAt = Math.max(this.#eligibleAt, systemClock.now() + HEAD_START_MS);
      this.#search = this.#searchAgain();
    });
    return role;
  }

  #askLater(contact: Contact): Timer | undefined {
    const delayMs = ASK_AGAIN_MS[this.#timesAskedAgain];
    const ask = (): void => {
      this.#timesAskedAgain++;
      this.#handOver = "possible";
      this.#compareWith(contact);
    };
    return delayMs === undefined ? undefined : systemClock.setTimer(delayMs, ask, true);
  }

  /** A larger default quota gets the node only once the owner is short of free quota. */
  #watchQuota(contact: Contact): void {
    const isCurrent = (): boolean =>
      this.#role?.kind === "client" && this.#role.contact === contact && !this.#isLeaving;
    const look = async (): Promise<void> => {
      const found = isCurrent() ? await contactNode(this.#options.directory) : undefined;
      if (found?.kind === "contact") found.close();
      if (!isCurrent()) return;
      if (found?.kind === "contact" && found.about.isShortOfRoom) this.#compareWith(contact, found.about);
      else this.#watchQuota(contact);
    };
    systemClock.setTimer(QUOTA_POLL_MS, look, true);
  }

  #compareWith(contact: Contact, about: About = contact.about): void {
    const { directory, offer, warn } = this.#options;
    const required = requiresCredential(this.#guard) ? this.#guard : undefined;
    if (required !== undefined && about.guard === undefined && about.url !== undefined)
      warn(`the node of ${directory} had a secret, but its new owner listens at ${about.url} without one`);
    this.#guard = about.guard ?? required;
    const mayAsk = this.#handOver === "possible" && this.#eligibleAt !== Infinity && !this.#isLeaving;
    const node = { ...about, guard: this.#guard };
    const { needs, obstacle = mayAsk ? undefined : "this process cannot run it" } = compare(offer, node);
    if (obstacle === undefined) {
      if (about.isShortOfRoom && !offer.isLimit && needs.includes("larger quota") && !this.#hasWarnedOfMove) {
        this.#hasWarnedOfMove = true;
        warn(`the node of ${directory} is short of room, and moves to this process's larger heap. ${OUTGROWING}`);
      }
      this.#handOver = "asked";
      this.#eligibleAt = 0;
      return contact.askForNode();
    }
    if (mayAsk && about.isShortOfRoom === false && !compare(offer, { ...node, isShortOfRoom: true }).obstacle)
      this.#watchQuota(contact);
    const unsaid = needs.filter((need) => !this.#saidNeeds.has(need));
    for (const need of unsaid) this.#saidNeeds.add(need);
    if (unsaid.length > 0)
      warn(
        `the node of ${directory} runs in another process, without this one's ${unsaid.join(", ")}. It stays there, because ${obstacle}`,
      );
  }

  async #searchAgain(): Promise<void> {
    for (let tries = 0; !this.#isLeaving; tries++) {
      const found = await this.#attempt("takeover").catch((error: Error) => this.#failed(error));
      if (found === undefined) this.#eligibleAt = Infinity;
      else if (found.kind !== "unreachable") return void this.#enter(found);
      await wait(Math.min(RETRY_MS + tries, MAX_RETRY_MS));
    }
  }

  #failed(error: Error): Unreachable {
    const { directory, warn } = this.#options;
    const isFinal = hasCode(error, "WrongMachine") || hasCode(error, "InvalidOptions");
    this.#pause();
    if (isFinal) this.#eligibleAt = Infinity;
    const next = isFinal ? "waits for one that can" : "will try again";
    warn(`this process cannot take over the node of ${directory}, and ${next}: ${error.message}`);
    return { kind: "unreachable", reason: error.message };
  }

  #pause(): void {
    if (this.#handOver === "asked" || this.#failures > 0) this.#handOver = "deferred";
    this.#eligibleAt = systemClock.now() + backoffMs(FIRST_PAUSE_MS, this.#failures++, { maxMs: MAX_PAUSE_MS });
  }
}
