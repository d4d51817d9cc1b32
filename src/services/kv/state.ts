/**
 * The state of `kv` from version 2: the map of version 1, and side tables for expiry, ownership and fencing. A plain
 * key is in none of the side tables, so it costs what it did in version 1.
 * @module
 */

import type { Account } from "../../kernel/machine/contracts/account.ts";
import type { StepContext } from "../../kernel/machine/definitions/definition.ts";
import type { SessionId } from "../../kernel/protocol/session.ts";
import { VersionedMap } from "../../kernel/util/versioned-map.ts";
import type { KvTransaction } from "./calls.ts";
import { EntryMap, SideTable } from "./counted-map.ts";
import { byPair, Expiries, firstKey, type Pair } from "./expiries.ts";
import { History } from "./history.ts";
import { PinnedScans } from "./pinned-scans.ts";
import { fencesAdvice } from "./quota-advice.ts";
import { type KvKept, type KvState, type KvValue, packed } from "./values.ts";

/** What a key has besides its value. Snapshots share these objects, so they are replaced and never changed. */
export interface Attributes {
  /** The time of the key's clock from which it is expired. */
  readonly expiresAt: number | undefined;
  /** Chooses that clock; see `clockOf`. */
  readonly neverEarly?: true | undefined;
  /** The session that the key ends with. */
  readonly session: SessionId | undefined;
  /** The highest fencing token that the key has seen. */
  readonly fence: bigint | undefined;
}

export type Step = Pick<StepContext, "now" | "viewstamp">;

/** One log entry deletes at most this many keys in bulk. This is part of the machine version. */
export const MAX_DELETES: number = 1000;

/**
 * If ticks fall this far behind, each write of an expiring key also deletes two expired ones. Expired keys then cannot
 * pile up, whatever the write rate.
 */
const MAX_EXPIRY_LAG_MS = 1000;

export class Store {
  readonly entries: KvState;
  /** Only keys that are in `entries` and have at least one attribute. */
  readonly attributes: SideTable<Attributes> = new SideTable(({ expiresAt, session, fence, neverEarly }) =>
    neverEarly === true ? [expiresAt, session, fence, true] : [expiresAt, session, fence],
  );
  /** The highest tokens of keys that are not in `entries`. A delete must not let a stale writer recreate the key. */
  readonly deletedFences: SideTable<bigint> = new SideTable((fence) => [fence]);
  /** Sessions that have ended and still own keys. These keys count as expired. */
  readonly endedSessions: SideTable<true> = new SideTable(() => []);
  /** The log index of the last change. It is 0 between the migration from version 1 and the next tick or change. */
  version = 0;
  /** The clock that counts only proved downtime, which begins at feature level 5. */
  readonly proved: Expiries = new Expiries();
  /** The clock that also counts outages by the agreed date, which begins at feature level 6. */
  readonly dated: Expiries = new Expiries();
  history: History = new History(0);
  readonly pins: PinnedScans;
  readonly #bySession = new VersionedMap<Pair<SessionId>, undefined>(byPair);

  constructor(entries: KvState) {
    this.entries = entries;
    this.pins = new PinnedScans(entries);
  }

  clockOf(attributes: Pick<Attributes, "neverEarly"> | undefined): Expiries {
    return attributes?.neverEarly === true ? this.proved : this.dated;
  }

  countDowntime(ms: number): void {
    this.proved.downtimeMs += ms;
    this.dated.downtimeMs += ms;
  }

  /** The attributes of a key, unless it has expired. */
  liveAttributes(key: string, now: number): Attributes | undefined {
    return this.isExpired(key, now) ? undefined : this.attributes.get(key);
  }

  /** The entry of a key, unless it has expired. */
  find(key: string, now: number): KvKept | undefined {
    return this.isExpired(key, now) ? undefined : this.entries.get(key);
  }

  isExpired(key: string, now: number): boolean {
    return this.attributes.size > 0 && this.#isOver(this.attributes.get(key), now);
  }

  fenceOf(key: string): bigint | undefined {
    return this.attributes.get(key)?.fence ?? this.deletedFences.get(key);
  }

  /** Replaces the value, the expiry and the owner. The key keeps its token unless `wanted` has one. */
  write(key: string, value: KvValue, wanted: Attributes | undefined, step: Step): void {
    this.#beginHistory(step);
    if (wanted !== undefined || this.attributes.size > 0 || this.deletedFences.size > 0) {
      // Watchers see the expiry even if no tick came before this write.
      if (this.isExpired(key, step.now)) this.remove(key, step);
      const fence = wanted?.fence ?? this.fenceOf(key);
      this.deletedFences.delete(key);
      this.setAttributes(key, {
        expiresAt: wanted?.expiresAt,
        neverEarly: wanted?.neverEarly,
        session: wanted?.session,
        fence,
      });
    }
    const written = packed(value, step.viewstamp.seqno);
    this.pins.beforeChange(key, step.now);
    this.entries.set(key, written);
    this.version = written.version;
    this.history.add(key, written, this.version);
    if (wanted !== undefined && (this.deadline ?? step.now) < step.now - MAX_EXPIRY_LAG_MS) this.expire(2, step);
  }

  /** Deletes a key and keeps its token, or the given one. Returns whether the key existed and had not expired. */
  remove(key: string, step: Step, token?: bigint): boolean {
    this.#beginHistory(step);
    const attributes = this.attributes.get(key);
    const wasExpired = this.#isOver(attributes, step.now);
    const fence = token ?? attributes?.fence;
    if (fence !== undefined) this.deletedFences.set(key, fence);
    this.pins.beforeChange(key, step.now);
    if (!this.entries.delete(key)) return false;
    if (attributes !== undefined) this.setAttributes(key, undefined);
    this.version = step.viewstamp.seqno;
    this.history.add(key, undefined, this.version);
    return !wasExpired;
  }

  setAttributes(key: string, next: Attributes | undefined): void {
    const previous = this.attributes.get(key);
    if ((next?.expiresAt ?? next?.session ?? next?.fence) !== undefined) this.attributes.set(key, next!);
    else if (previous !== undefined) this.attributes.delete(key);
    if (previous?.expiresAt !== next?.expiresAt || previous?.neverEarly !== next?.neverEarly) {
      if (previous?.expiresAt !== undefined) this.clockOf(previous).delete(key, previous.expiresAt);
      if (next?.expiresAt !== undefined) this.clockOf(next).add(key, next.expiresAt);
    }
    if (previous?.session !== next?.session) this.#moveOwner(key, previous?.session, next?.session);
  }

  get deadline(): number | undefined {
    // `migrate` does not know its log index, so a tick supplies the first version.
    if (this.#lacksVersion || this.endedSessions.size > 0) return 0;
    const first = Math.min(this.dated.deadline, this.proved.deadline);
    return first === Number.POSITIVE_INFINITY ? undefined : first;
  }

  tick(step: Step): void {
    this.#beginHistory(step);
    if (this.version === 0) this.version = step.viewstamp.seqno;
    this.expire(MAX_DELETES, step);
  }

  endSession(session: SessionId, step: Step): void {
    if (this.#firstKeyOf(session) === undefined) return;
    this.endedSessions.set(session, true);
    this.expire(MAX_DELETES, step);
  }

  /** Deletes up to `limit` expired keys. */
  expire(limit: number, step: Step): void {
    for (let count = 0; count < limit; count++) {
      const key = this.#firstExpired(step.now);
      if (key === undefined) return;
      this.remove(key, step);
    }
  }

  get #lacksVersion(): boolean {
    return this.version === 0 && this.entries.size > 0;
  }

  /**
   * Version 1 recorded no history of its writes. So a watcher that resumes from before the migration must get a
   * snapshot.
   */
  #beginHistory({ viewstamp }: Step): void {
    if (this.#lacksVersion) this.history = new History(viewstamp.seqno - 1);
  }

  #firstExpired(now: number): string | undefined {
    if (this.endedSessions.size > 0) return this.#firstKeyOf(firstKey(this.endedSessions)!);
    return this.dated.firstExpired(now) ?? this.proved.firstExpired(now);
  }

  #isOver(attributes: Attributes | undefined, now: number): boolean {
    if (attributes === undefined) return false;
    const { expiresAt, session } = attributes;
    return (
      (expiresAt !== undefined && expiresAt <= this.clockOf(attributes).at(now)) ||
      (session !== undefined && this.endedSessions.has(session))
    );
  }

  #moveOwner(key: string, from: SessionId | undefined, to: SessionId | undefined): void {
    if (to !== undefined) this.#bySession.set([to, key], undefined);
    if (from === undefined) return;
    this.#bySession.delete([from, key]);
    if (this.endedSessions.has(from) && this.#firstKeyOf(from) === undefined) this.endedSessions.delete(from);
  }

  #firstKeyOf(session: SessionId): string | undefined {
    const first = this.#bySession.size === 0 ? undefined : firstKey(this.#bySession, [session, ""]);
    return first?.[0] === session ? first[1] : undefined;
  }
}

/**
 * The machine's state is the bare map, as in version 1, and the store is attached to it. That keeps the public type
 * `KvState` as it was, and makes the migration free.
 */
const stores = new WeakMap<KvState, Store>();

export function storeOf(state: KvState): Store {
  let store = stores.get(state);
  if (store === undefined) stores.set(state, (store = new Store(state)));
  return store;
}

export const account: Account<KvState> = {
  covers: (state) => state instanceof EntryMap,
  bytes: (state) => {
    const { attributes, deletedFences, endedSessions } = storeOf(state);
    return (state as EntryMap).bytes + attributes.bytes + deletedFences.bytes + endedSessions.bytes;
  },
  count: (state) => ({ valueBytes: (state as EntryMap).valueBytes }),
  advice: fencesAdvice,
};

/** The keys that changed after a log index, or `undefined` if the history does not reach back that far. */
export function changedKeys(state: KvState, after: number): readonly string[] | undefined {
  return storeOf(state).history.keysAfter(after);
}

/** A fenced delete of a missing key stores its token. */
export function transactionGrows({ writes = [] }: KvTransaction): boolean {
  return writes.some((one) => !("delete" in one) || one.fence !== undefined);
}
