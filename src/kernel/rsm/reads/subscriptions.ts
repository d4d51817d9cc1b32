/**
 * Subscriptions are queries that the primary holds back until their result differs from the one that the client has
 * (docs/internals/messages.md#subscriptions). Each is answered once, and the client subscribes again when it is ready,
 * so nothing queues up behind a slow reader. Nothing is written to the log.
 * @module
 */
import type { NamePattern, ReadScope } from "../../protocol/access.ts";
import { calleeOf } from "../../protocol/calls.ts";
import type { Subscribe } from "../../protocol/client-messages.ts";
import { fingerprintOf } from "../../protocol/fingerprint.ts";
import type { Exception, Gauge } from "../../protocol/machine.ts";
import { CORE_DEFAULTS } from "../../protocol/options.ts";
import type { Uses } from "../components.ts";
import { FairQueue } from "./fair-queue.ts";
import { Staleness, TIME_STEP_MS, type Tracked } from "./staleness.ts";

type Dependencies = Uses<"state" | "slowQueries">;

/**
 * A result is cached this long for subscribers that arrive later. All cached results together stay within
 * `MAX_RECENT_BYTES`.
 */
const RECENT_MS = 1000;
const MAX_RECENT_BYTES = 8 * 1024 * 1024;
/** An estimate of the memory of a group, apart from its query and result. */
const GROUP_BYTES = 1024;

/**
 * A subscription leaves the table with each result, and is then sent again. Only such returning subscriptions may
 * exceed the limit, by this factor, so that new ones cannot displace them.
 */
const RESERVE = 1.25;

/**
 * Pings are the only cost of idle subscribers. With many connections they are spaced to about 400 a second in total.
 */
const PING_INTERVAL_MS_PER_CLIENT = 2.5;
const MAX_PING_INTERVAL_MS = 2500;

export interface Subscriber {
  readonly client: number;
  readonly xid: number;
  readonly known: string;
  readonly body: Uint8Array;
  readonly scope: ReadScope | undefined;
  readonly subject: string | undefined;
  /** Set while the subscriber is in this group's `unchecked` or `held`. */
  group: Group | undefined;
}

interface Result {
  readonly body: Uint8Array;
  readonly thrown: Exception | undefined;
}

/** The subscribers of one query with the same rights and subject. It exists while it has subscribers or a recent result. */
interface Group extends Tracked {
  readonly key: string;
  readonly body: Uint8Array;
  readonly scope: ReadScope | undefined;
  readonly subject: string | undefined;
  /** Subscribers that wait for the next run. The group is due while there are any. */
  readonly unchecked: Set<Subscriber>;
  /** Subscribers whose `known` is `fingerprint`. */
  readonly held: Set<Subscriber>;
  fingerprint: string;
  ranAtTime: number;
}

interface Delivery {
  readonly client: number;
  readonly subscriber: Subscriber;
  readonly result: Result;
  readonly at: number;
  readonly unchangedAt: number;
}

export class Subscriptions {
  readonly #node: Dependencies;
  readonly #staleness: Staleness<Group>;
  /** Every subscriber from its arrival to its answer, by client and xid. */
  readonly #byClient: Map<number, Map<number, Subscriber>> = new Map();
  readonly #groups: Map<string, Group> = new Map();
  /** Oldest first. */
  readonly #recent: Map<Group, Result> = new Map();
  readonly #deliveries: FairQueue<Delivery> = new FairQueue();
  readonly #limit: number;
  #size = 0;
  #bytes = 0;
  #recentBytes = 0;

  constructor(node: Dependencies) {
    this.#node = node;
    this.#limit = node.options.maxSubscriptions ?? CORE_DEFAULTS.maxSubscriptions!;
    this.#staleness = new Staleness(node.state);
  }

  get gauge(): Gauge {
    return { name: "subscriptions", value: this.#size, limit: this.#limit };
  }

  get pingIntervalMs(): number {
    return Math.min(Math.floor(this.#byClient.size * PING_INTERVAL_MS_PER_CLIENT), MAX_PING_INTERVAL_MS);
  }

  /** When `advance` has work, even if nothing happens until then. */
  get dueAt(): number {
    return this.#groups.size === 0 ? Number.POSITIVE_INFINITY : this.#staleness.nextPassTime;
  }

  /** Why there is no capacity for the subscription, or `undefined`. */
  refusal({ known, body }: Subscribe): string | undefined {
    const { maxPendingBytes } = this.#node.options;
    const share = known === "" ? 1 : RESERVE;
    if (this.#size >= this.#limit * share)
      return `the cluster has reached its limit of ${this.#limit} subscriptions; end unused watches and live queries, or raise maxSubscriptions (--max-subscriptions)`;
    if (this.#bytes + body.length > maxPendingBytes * share)
      return `the inputs of all subscriptions have reached ${maxPendingBytes} bytes; end unused watches and live queries, or raise maxPendingBytes`;
    return undefined;
  }

  /** Registers a subscriber. It takes part once it is `confirmed`. */
  add(client: number, { xid, known, body, scope, subject }: Subscribe): Subscriber {
    this.withdraw(client, xid);
    // A copy, because the body is a view that would keep its whole frame alive.
    const subscriber: Subscriber = { client, xid, known, body: new Uint8Array(body), scope, subject, group: undefined };
    this.#byClient.getOrInsertComputed(client, () => new Map()).set(xid, subscriber);
    this.#size++;
    this.#bytes += body.length;
    return subscriber;
  }

  /** The state now includes everything that was committed when the subscriber arrived. */
  confirmed(subscriber: Subscriber, now: number): void {
    if (!this.#has(subscriber)) return;
    this.#staleness.scan();
    const group = this.#groupOf(subscriber);
    const isOld = this.#staleness.readsTime(group) && now - group.ranAtTime >= TIME_STEP_MS;
    const isCurrent = this.#staleness.isCurrent(group) && !isOld;
    const result = this.#recent.get(group);
    if (isCurrent && subscriber.known === group.fingerprint) join(subscriber, group, group.held);
    else if (isCurrent && result !== undefined) this.#deliver(subscriber, result, 0);
    else {
      join(subscriber, group, group.unchecked);
      this.#staleness.invalidate(group);
    }
  }

  /** Does one slice of work. `timeOf` gives the replicated time at which queries run. */
  advance(now: number, timeOf: (now: number) => number): void {
    if (this.#groups.size === 0 && this.#deliveries.size === 0) return;
    this.#staleness.scan();
    this.#staleness.schedule(now);
    this.#forgetOldResults(now);
    // Results leave before more are computed, so few are in memory at a time.
    this.#node.scheduler.runHandlers("subscriptions", this.#hasWork, () => {
      const delivery = this.#deliveries.shift();
      return delivery === undefined ? this.#run(this.#staleness.takeDue()!, now, timeOf(now)) : this.#send(delivery);
    });
  }

  upgraded(): void {
    this.#staleness.upgraded();
  }

  /** The client's subscriptions whose known result is right for the present state. */
  unchanged(client: number): number[] {
    this.#staleness.scan();
    const xids: number[] = [];
    for (const { xid, group } of this.#byClient.get(client)?.values() ?? []) {
      if (group !== undefined && this.#staleness.isCurrent(group)) xids.push(xid);
    }
    return xids;
  }

  withdraw(client: number, xid: number): void {
    const subscriber = this.#byClient.get(client)?.get(xid);
    if (subscriber !== undefined) this.remove(subscriber);
  }

  clientGone(client: number): void {
    for (const subscriber of this.#byClient.get(client)?.values() ?? []) this.remove(subscriber);
    this.#deliveries.remove(client);
  }

  /** Removes and returns every subscriber. */
  cancel(): readonly Subscriber[] {
    const all = [...this.#byClient.values()].flatMap((subscribers) => [...subscribers.values()]);
    for (const subscriber of all) this.remove(subscriber);
    this.#deliveries.clear();
    this.#forgetOldResults(Number.POSITIVE_INFINITY);
    return all;
  }

  /** Returns `false` if the subscriber was already answered or withdrawn. */
  remove(subscriber: Subscriber): boolean {
    if (!this.#has(subscriber)) return false;
    const { client, xid, body, group } = subscriber;
    const subscribers = this.#byClient.get(client)!;
    subscribers.delete(xid);
    if (subscribers.size === 0) this.#byClient.delete(client);
    this.#size--;
    this.#bytes -= body.length;
    if (group === undefined) return true;
    group.unchecked.delete(subscriber);
    group.held.delete(subscriber);
    this.#dropIfUnused(group);
    return true;
  }

  readonly #hasWork = (): boolean => this.#deliveries.size > 0 || this.#staleness.hasDue;

  #has(subscriber: Subscriber): boolean {
    return this.#byClient.get(subscriber.client)?.get(subscriber.xid) === subscriber;
  }

  #groupOf({ body, scope, subject }: Subscriber): Group {
    // Bytes that are not a call belong to no machine. Their result is an error.
    const machine = calleeOf(body)?.machine ?? "";
    // The exact bytes, rights and subject, never a hash: a collision would show one caller's result to another.
    const key = `${JSON.stringify([scope?.(machine), subject])}${textOf(body)}`;
    const found = this.#groups.get(key);
    if (found !== undefined) return found;
    const { needs, reads } = this.#node.state.machine.access("query", body);
    const needed = needs.includes("admin") ? [] : (needs as readonly NamePattern[]);
    const names = reads?.map((name) => ({ name, isPrefix: false })) ?? needed;
    const subscribers = { unchecked: new Set<Subscriber>(), held: new Set<Subscriber>() };
    const group: Group = {
      key,
      machine,
      names,
      body,
      scope,
      subject,
      ...subscribers,
      fingerprint: "",
      validAt: -1,
      ranAtTime: 0,
    };
    this.#groups.set(key, group);
    this.#staleness.add(group);
    return group;
  }

  /** Runs a group's query, and returns the bytes of query and result. */
  #run(group: Group, now: number, time: number): number {
    this.#forgetResult(group);
    if (this.#dropIfUnused(group)) return 0;
    let thrown: Exception | undefined;
    let hasReadTime = false;
    const onThrown = (exception: Exception): void => void (thrown = exception);
    const onTimeRead = (): void => void (hasReadTime = true);
    const body = this.#node.slowQueries.run(group.body, time, group, onThrown, onTimeRead);
    const result: Result = { body, thrown };
    const fingerprint = fingerprintOf(body);
    if (fingerprint === group.fingerprint) this.#staleness.wasted(group, body.length, now);
    else {
      for (const subscriber of group.held) this.#deliver(subscriber, result, group.validAt);
      group.held.clear();
    }
    for (const subscriber of group.unchecked) {
      if (subscriber.known === fingerprint) group.held.add(subscriber);
      else this.#deliver(subscriber, result, 0);
    }
    group.unchecked.clear();
    group.fingerprint = fingerprint;
    group.ranAtTime = now;
    this.#staleness.ran(group, hasReadTime);
    this.#recent.set(group, result);
    this.#recentBytes += bytesOf(group, result);
    return group.body.length + body.length;
  }

  #deliver(subscriber: Subscriber, result: Result, unchangedAt: number): void {
    subscriber.group = undefined;
    this.#deliveries.push({
      client: subscriber.client,
      subscriber,
      result,
      at: this.#node.state.appliedSeqno,
      unchangedAt,
    });
  }

  #send({ client, subscriber, result, at, unchangedAt }: Delivery): number {
    if (!this.remove(subscriber)) return 0;
    const { output } = this.#node;
    if (result.thrown !== undefined) output.answer(client, { type: "thrown", ...result.thrown });
    output.answer(client, { type: "published", xid: subscriber.xid, at, unchangedAt, body: result.body });
    return result.body.length;
  }

  #forgetOldResults(now: number): void {
    for (const group of this.#recent.keys()) {
      if (now - group.ranAtTime < RECENT_MS && this.#recentBytes <= MAX_RECENT_BYTES) return;
      this.#forgetResult(group);
      this.#dropIfUnused(group);
    }
  }

  #forgetResult(group: Group): void {
    const result = this.#recent.get(group);
    if (result !== undefined) this.#recentBytes -= bytesOf(group, result);
    this.#recent.delete(group);
  }

  #dropIfUnused(group: Group): boolean {
    if (group.held.size > 0 || group.unchecked.size > 0 || this.#recent.has(group)) return false;
    this.#groups.delete(group.key);
    this.#staleness.remove(group);
    return true;
  }
}

function join(subscriber: Subscriber, group: Group, list: Set<Subscriber>): void {
  subscriber.group = group;
  list.add(subscriber);
}

function bytesOf(group: Group, result: Result): number {
  return GROUP_BYTES + group.body.length + group.key.length + result.body.length;
}

/** One character for each byte. */
function textOf(bytes: Uint8Array): string {
  let text = "";
  // A spread would iterate, which takes several times as long.
  for (let at = 0; at < bytes.length; at += 4096)
    text += Reflect.apply(String.fromCharCode, undefined, bytes.length <= 4096 ? bytes : bytes.subarray(at, at + 4096));
  return text;
}
