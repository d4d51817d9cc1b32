/**
 * Implements `query`. The cluster cannot tell whether a cached lock is in use, so a survey asks the caching clients.
 * They release their idle locks and report the others.
 * @module
 */

import * as v from "valibot";
import { sleep } from "../../../kernel/client/aborts.ts";
import type { CallOptions, ClientCore, QueryOptions } from "../../../kernel/client/contract.ts";
import { checkQueryOptions } from "../../../kernel/client/options.ts";
import { unordered } from "../../../kernel/client/order.ts";
import { isTransient } from "../../../kernel/client/retry.ts";
import { hasCode, ViewstampError } from "../../../kernel/protocol/errors.ts";
import { backoffMs } from "../../../kernel/util/backoff.ts";
import {
  bytesOfGrant,
  type CachedGrantId,
  type ListCursor,
  type Listed,
  type ListPage,
  MAX_NAME_LENGTH,
  MAX_SURVEYED,
  pageSchema,
} from "../machine/messages.ts";
import { NameSet } from "../machine/name-map.ts";
import { semaphoreName, shownName } from "../machine/names.ts";
import type { CachedLock } from "./cache/lock-cache.ts";
import { withJson } from "./inspect.ts";
import type { LockInfo, LockQueryOptions, LockSnapshot } from "./types.ts";

/**
 * A client that does not answer within this time counts as using its cached locks, since no other client can have them.
 */
const ANSWER_MS = 1000;
const MIN_PAUSE_MS = 1;
const MAX_PAUSE_MS = 50;

/** A page limit above the number of requests that the machine ever returns. */
const FULL_PAGE = 1024;

/** The first page for a single name. The machine fills a page with the locks that follow, so it is kept small. */
const SMALL_PAGE = 8;

/** What a query needs from the client that makes it. */
export interface OwnClient {
  /** Reports the uses of the client's cached locks to the cluster, and returns those locks as they were before. */
  reportUses(isSelected: (name: string) => boolean): readonly CachedLock[];
  /** Returns a function that tests whether anything requested before this call has yet to reach the cluster. */
  backlog(): () => boolean;
}

/** This client's cached locks at the time of the query, by `keyOf`. */
type CachedLocks = ReadonlyMap<string, CachedLock>;

/**
 * Shows this client's own uses as they were at the call, but only once the cluster knows of them, so that no later
 * query shows an older token. If other clients have cached locks, the pages are read twice, so that all those clients
 * are asked before any is awaited.
 */
export async function querySnapshot(
  core: ClientCore,
  { showsKept = false, names, ...options }: LockQueryOptions,
  own: OwnClient,
): Promise<LockSnapshot> {
  checkQueryOptions(options);
  const stored = names === undefined ? undefined : new NameSet(names.flatMap((name) => [name, semaphoreName(name)]));
  const survey = new Survey(core, options, stored);
  if (options.consistency === "local") return snapshotOf(await survey.list());
  const session = core.session?.id;
  const isBehind = own.backlog();
  if (showsKept) {
    await survey.catchUp(isBehind);
    return snapshotOf(await survey.list());
  }
  const mine = new Map(own.reportUses((name) => stored?.has(name) ?? true).map((lock) => [keyOf(lock), lock]));
  const isUnreported = own.backlog();
  await survey.catchUp(isBehind);
  const [listed] = await Promise.all([survey.list(), survey.catchUp(isUnreported)]);
  // Uses that never reached the cluster are not shown.
  if (isUnreported() || core.session?.id !== session) mine.clear();
  const end = core.environment.now() + ANSWER_MS;
  let requests = withOwn(listed, mine);
  // A surveyed client caches nothing for a moment, so the next round mostly finds locks of clients that were not asked
  // yet.
  for (
    let cached = cachedIn(requests);
    cached.length > 0 && core.environment.now() < end;
    cached = cachedIn(requests)
  ) {
    await survey.ask(cached);
    requests = withOwn(await survey.answered(cached, mine), mine);
  }
  return snapshotOf(requests);
}

/**
 * Replaces this client's cached locks in the listing with their uses. An idle lock is left out, unless a request now
 * waits for it.
 */
function withOwn(requests: readonly Listed[], mine: CachedLocks): readonly Listed[] {
  if (mine.size === 0) return requests;
  const ownOf = (one: Listed): CachedLock | undefined =>
    one.kept === undefined ? undefined : mine.get(keyOf({ ...one, xid: one.kept }));
  const wanted = new NameSet(requests.filter(isWaiting).map(({ name }) => name));
  // Local waiters may have moved to the cluster meanwhile, and must not be listed twice.
  const moved = new NameSet(requests.flatMap((one) => ownOf(one)?.requests.filter(isWaiting) ?? []).map(queueKeyOf));
  return requests.flatMap((one) => {
    const own = ownOf(one);
    if (own === undefined) return isWaiting(one) && moved.has(queueKeyOf(one)) ? [] : one;
    return own.requests.length === 0 && wanted.has(one.name) ? one : own.requests;
  });
}

function isWaiting({ token }: Listed): boolean {
  return token === undefined;
}

/** Identifies the requests of one client for one lock. */
function queueKeyOf({ session, name }: Listed): string {
  return `${session} ${name}`;
}

class Survey {
  readonly #core: ClientCore;
  readonly #options: QueryOptions;
  /** The stored names to list; `undefined` lists all. */
  readonly #names: readonly string[] | undefined;
  readonly #since: number;
  #answersUntil = 0;
  #limit: number = FULL_PAGE;

  constructor(core: ClientCore, options: QueryOptions, names: Iterable<string> | undefined) {
    this.#names = names && [...names].filter(({ length }) => length <= MAX_NAME_LENGTH).sort();
    this.#core = core;
    this.#options = options;
    this.#since = core.environment.now();
  }

  /** Waits until the client's earlier requests and releases are executed, because in the standard a query sees them. */
  async catchUp(isBehind: () => boolean): Promise<void> {
    const end = this.#core.environment.now() + ANSWER_MS;
    while (isBehind()) {
      // An empty survey serves as a barrier: it is executed after all commands sent before it.
      await this.#ask([]);
      if (!isBehind() || this.#core.environment.now() >= end) return;
      await this.#pause(MIN_PAUSE_MS);
    }
  }

  list(): Promise<Listed[]> {
    return this.#all((from) => this.#page(from));
  }

  /** Asks the clients of these cached locks which of them are in use. */
  async ask(cached: readonly CachedGrantId[]): Promise<void> {
    const { maxBodyBytes } = await this.#retryingOverload(() => this.#core.openSession(this.#remainingCallOptions()));
    for (const part of partsOf(cached, maxBodyBytes)) await this.#ask(part);
  }

  /** Lists the locks, and rereads each page until its surveyed clients have answered or their time is up. */
  answered(cached: readonly CachedGrantId[], mine: CachedLocks): Promise<Listed[]> {
    const { environment } = this.#core;
    const asked = new Set([...mine.keys(), ...cached.map(keyOf)]);
    return this.#all(async (from) => {
      for (let attempts = 0; ; attempts++) {
        const page = await this.#page(from);
        const isAnswered = !cachedIn(withOwn(page.requests, mine)).some((grant) => asked.has(keyOf(grant)));
        if (isAnswered || environment.now() >= this.#answersUntil) return page;
        await this.#pause(backoffMs(MIN_PAUSE_MS, attempts, { maxMs: MAX_PAUSE_MS }));
      }
    });
  }

  async #all(read: (from: ListCursor) => Promise<ListPage>): Promise<Listed[]> {
    const pages: (readonly Listed[])[] = [];
    for (const name of this.#names ?? [""]) {
      let from: ListPage["next"] = { name, index: 0, limit: this.#names === undefined ? FULL_PAGE : SMALL_PAGE };
      while (from !== undefined) {
        const page: ListPage = await read(from);
        pages.push(page.requests);
        from = page.next;
      }
    }
    return pages.flat();
  }

  /** Reads one page. If the reply exceeds `maxBodyBytes`, it tries again with half the page size. */
  async #page(from: ListCursor): Promise<ListPage> {
    for (;;) {
      const part = { ...from, limit: Math.min(this.#limit, from.limit ?? FULL_PAGE) };
      try {
        const reply = await this.#retryingOverload(() =>
          this.#core.ask("locks", "list", part, this.#remainingOptions()),
        );
        const page = v.parse(pageSchema, reply);
        return this.#names === undefined ? page : onlyOf(from.name, page);
      } catch (error) {
        const isTooLong = hasCode(error, "MachineFailed");
        if (!isTooLong || this.#limit === 1) throw error;
        this.#limit /= 2;
      }
    }
  }

  /**
   * Retries after `Overloaded`. The client's own settlements count towards `maxOutstanding`, and must not make the
   * query fail.
   */
  async #retryingOverload<T>(call: () => Promise<T>): Promise<T> {
    const end = this.#core.environment.now() + ANSWER_MS;
    for (;;) {
      try {
        return await call();
      } catch (error) {
        // A timeout is the caller's own limit.
        if (!isTransient(error, { Timeout: false }) || this.#core.environment.now() >= end) throw error;
        await this.#pause(MIN_PAUSE_MS);
      }
    }
  }

  async #ask(cached: readonly CachedGrantId[]): Promise<void> {
    for (;;) {
      await this.#retryingOverload(() => this.#core.openSession(this.#remainingCallOptions()));
      try {
        await this.#retryingOverload(() =>
          this.#core.execute("locks", "survey", cached, this.#remainingCallOptions(), unordered),
        );
        break;
      } catch (error) {
        // A survey is idempotent, so it can be repeated in a new session.
        if (!hasCode(error, "SessionExpired")) throw error;
      }
    }
    this.#answersUntil = this.#core.environment.now() + ANSWER_MS;
  }

  #pause(ms: number): Promise<void> {
    const { timeoutMs = ms } = this.#remainingOptions();
    return sleep(this.#core.environment, Math.min(ms, timeoutMs));
  }

  /** The options for the next step, with the time that is left of the query's limit. */
  #remainingOptions(): QueryOptions {
    const { timeoutMs } = this.#options;
    if (timeoutMs === undefined) return this.#options;
    const left = this.#since + timeoutMs - this.#core.environment.now();
    if (left > 0) return { ...this.#options, timeoutMs: left };
    const why = `the query did not finish within ${timeoutMs} ms; raise timeoutMs, or set showsKept to avoid waiting for clients that have cached locks`;
    const cause = this.#core.trouble;
    throw new ViewstampError("Timeout", why, { data: { timeoutMs }, ...(cause !== undefined && { cause }) });
  }

  #remainingCallOptions(): CallOptions {
    const { consistency: _, ...options } = this.#remainingOptions();
    return options;
  }
}

function onlyOf(name: string, { requests, next }: ListPage): ListPage {
  return { requests: requests.filter((one) => one.name === name), next: next?.name === name ? next : undefined };
}

/** Splits a survey into parts that each fit into one command. */
function* partsOf(cached: readonly CachedGrantId[], maxBytes: number): Generator<readonly CachedGrantId[], void> {
  let part: CachedGrantId[] = [];
  let bytes = 0;
  for (const grant of cached) {
    const more = bytesOfGrant(grant.name);
    if (part.length === MAX_SURVEYED || (part.length > 0 && bytes + more > maxBytes)) {
      yield part;
      part = [];
      bytes = 0;
    }
    part.push(grant);
    bytes += more;
  }
  yield part;
}

function cachedIn(requests: readonly Listed[]): CachedGrantId[] {
  return requests.flatMap(({ name, session, kept }) => (kept === undefined ? [] : { name, session, xid: kept }));
}

function keyOf({ session, xid }: CachedGrantId): string {
  return `${session} ${xid}`;
}

function snapshotOf(requests: readonly Listed[]): LockSnapshot {
  const snapshot: LockSnapshot = { held: [], pending: [] };
  for (const listed of requests) addTo(snapshot, listed);
  return snapshot;
}

function addTo(snapshot: LockSnapshot, listed: Listed): void {
  const { mode, session, owner, ageMs, token, kept, permits, availableInMs } = listed;
  const info: LockInfo = {
    ...{ name: shownName(listed.name), mode, clientId: session, owner, ageMs: Math.round(ageMs) },
    ...(permits !== undefined && { permits }),
    ...(availableInMs !== undefined && { availableInMs: Math.ceil(availableInMs) }),
    ...(kept !== undefined && { isKept: true }),
  };
  if (token === undefined) snapshot.pending.push(info);
  else snapshot.held.push(withJson({ ...info, token }));
}
