/**
 * The grants of one lock, in the order in which they were made. A shared lock may have tens of thousands, so a long
 * list is indexed, and a change of it copies only a few nodes.
 * @module
 */
import type { SessionId } from "../../../kernel/protocol/session.ts";
import { firstEntry, forkOf, VersionedMap } from "../../../kernel/util/versioned-map.ts";
import type { Waiter } from "./queue.ts";

/** A granted request. `since` is the time of the grant. */
export interface Grant extends Omit<Waiter, "keeps" | "probes" | "robsAt" | "inquires" | "group"> {
  /** The fencing token. For a cached grant it is the first of a range. */
  readonly token: bigint;
  /** Whether the grant came from the queue, so that the client learns of it by a notification. */
  readonly waited: boolean;
  /** The number of tokens for taking the lock from the cache. 0 means that the lock is not cached, and so is in use. */
  readonly keep: number;
  /** Whether the client was asked to report its uses of the cached lock. */
  readonly asked: boolean;
  /** Whether that question came from a query rather than a request. */
  readonly watched: boolean;
}

/** Identifies a request. */
export interface Named {
  /** The session that made the request. */
  readonly session: SessionId;
  /** The request number. */
  readonly xid: number;
}

/** A shorter list is an array that each change copies. That is as fast, and takes less memory. */
const MIN_INDEXED = 32;

interface Index {
  readonly byPosition: VersionedMap<number, Grant>;
  /** The positions by session and request number. */
  readonly bySession: VersionedMap<SessionId, VersionedMap<number, number>>;
  readonly nextPosition: number;
}

/** An immutable list of grants. No two of them belong to the same request. */
export class Grants implements Iterable<Grant> {
  /** The empty list. */
  static readonly EMPTY: Grants = /* @__PURE__ */ new Grants([], undefined);

  /** The oldest grant. */
  readonly first: Grant | undefined;
  /** Empty if the list is indexed. */
  readonly #few: readonly Grant[];
  readonly #index: Index | undefined;

  private constructor(few: readonly Grant[], index: Index | undefined) {
    this.#few = few;
    this.#index = index;
    this.first = index === undefined ? few[0] : firstEntry(index.byPosition)?.[1];
  }

  /** Creates a list that takes ownership of the array. */
  static of(grants: readonly Grant[]): Grants {
    if (grants.length < MIN_INDEXED) return grants.length === 0 ? Grants.EMPTY : new Grants(grants, undefined);
    return new Grants([], { byPosition: new VersionedMap(), bySession: new VersionedMap(), nextPosition: 0 }).plus(
      grants,
    );
  }

  /** The number of grants. */
  get length(): number {
    return this.#index?.byPosition.size ?? this.#few.length;
  }

  /** Iterates from the oldest grant to the newest. */
  *[Symbol.iterator](): Generator<Grant, void, undefined> {
    if (this.#index === undefined) yield* this.#few;
    else for (const [, grant] of this.#index.byPosition) yield grant;
  }

  /** The newest `count` grants, oldest first. */
  last(count: number): Grant[] {
    if (this.#index === undefined) return this.#few.slice(Math.max(0, this.#few.length - count));
    const grants: Grant[] = [];
    for (const [, grant] of this.#index.byPosition.reversed()) {
      if (grants.length === count) break;
      grants.push(grant);
    }
    return grants.reverse();
  }

  /** The grant of a request. */
  get(session: SessionId, xid: number): Grant | undefined {
    if (this.#index === undefined) return this.#few.find((one) => one.session === session && one.xid === xid);
    const position = this.#index.bySession.get(session)?.get(xid);
    return position === undefined ? undefined : this.#index.byPosition.get(position);
  }

  /** The grants of a session, oldest first. */
  ofSession(session: SessionId): Grant[] {
    if (this.#index === undefined) return this.#few.filter((one) => one.session === session);
    const { byPosition, bySession } = this.#index;
    const positions = Array.from(bySession.get(session) ?? [], ([, position]) => position);
    return positions.sort((a, b) => a - b).map((position) => byPosition.get(position)!);
  }

  /** The number of a session's grants. */
  countOf(session: SessionId): number {
    return this.#index === undefined ? this.ofSession(session).length : (this.#index.bySession.get(session)?.size ?? 0);
  }

  /** Returns a list with these grants appended. */
  plus(grants: readonly Grant[]): Grants {
    if (grants.length === 0) return this;
    if (this.#index === undefined) return Grants.of(this.#few.concat(grants));
    const [byPosition, bySession] = [forkOf(this.#index.byPosition), forkOf(this.#index.bySession)];
    let { nextPosition } = this.#index;
    for (const grant of grants) {
      const own = forkOf(bySession.get(grant.session) ?? new VersionedMap<number, number>());
      bySession.set(grant.session, own.set(grant.xid, nextPosition));
      byPosition.set(nextPosition++, grant);
    }
    return new Grants([], { byPosition, bySession, nextPosition });
  }

  /** Returns a list without the grant of this request, or this list if it has none. */
  without({ session, xid }: Named): Grants {
    const grant = this.get(session, xid);
    if (grant === undefined) return this;
    if (this.length === 1) return Grants.EMPTY;
    if (this.#index === undefined)
      return new Grants(
        this.#few.filter((one) => one !== grant),
        undefined,
      );
    const [byPosition, bySession] = [forkOf(this.#index.byPosition), forkOf(this.#index.bySession)];
    const own = forkOf(bySession.get(session)!);
    byPosition.delete(own.get(xid)!);
    own.delete(xid);
    if (own.size === 0) bySession.delete(session);
    else bySession.set(session, own);
    return new Grants([], { ...this.#index, byPosition, bySession });
  }

  /** Returns a list without the grants of this session, or this list if it has none. */
  withoutSession(session: SessionId): Grants {
    return this.ofSession(session).reduce<Grants>((rest, grant) => rest.without(grant), this);
  }
}
