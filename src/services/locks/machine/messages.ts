/**
 * The messages between lock clients and the lock machine, with their limits and the schemas that clients need.
 * @module
 */
import * as v from "valibot";
import type { ClientParts } from "../../../kernel/machine/definitions/definition.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";

const ADDED_IN_VERSION_2: readonly string[] = [
  "joinFlight",
  "finishFlight",
  "leaveFlight",
  "flightResult",
  "leader",
  "revision",
  "endGrants",
  "hurrySteal",
];

/** What clients need to know of the lock machine, without importing it. */
export const LOCK_MACHINE: { readonly name: "locks"; readonly version: 2; readonly client: ClientParts } = {
  name: "locks",
  version: 2,
  client: { lowestVersion: (name, input) => ({ version: ADDED_IN_VERSION_2.includes(name) ? 2 : 1, input }) },
};

/** An exclusive lock has one holder. A shared lock may have any number of shared holders. */
export type LockMode = "exclusive" | "shared";

/** Identifies a request of the calling session. */
export interface Request {
  /** The name of the lock: any string of up to 16,384 UTF-16 code units. */
  readonly name: string;
  /** The request number. The client chooses it, and it increases within a session. */
  readonly xid: number;
}

/** Identifies a grant by its request and token. */
export interface GrantId extends Request {
  /** The fencing token. */
  readonly token: bigint;
}

/** The input of `acquire`. */
export interface Acquisition extends Request {
  /** The requested mode. */
  readonly mode: LockMode;
  /** A label for display. May be empty. */
  readonly owner: string;
  /**
   * What to do if the lock is not free. `steal` preempts the holders ahead of all waiters, and requires exclusive mode.
   * A client that has cached the lock is asked first, and has a second to answer.
   */
  readonly how: "wait" | "ifAvailable" | "steal";
  /** Whether the client wants to cache the lock until it is revoked. */
  readonly keep: boolean;
  /** Milliseconds that the request has already waited in the client. */
  readonly ageMs: number;
  /** The number of permits of a semaphore; absent or 0 for a lock. Permits are shared, and never stolen or cached. */
  readonly permits?: number | undefined;
  /** The lock delay: milliseconds for which the lock stays unavailable if the exclusive holder's session expires. */
  readonly delayMs?: number | undefined;
}

/** The input of `acquireAll`. The request for `names[i]` has the number `xid + i`. */
export interface GroupAcquisition extends Omit<Acquisition, "name" | "how" | "permits"> {
  /** The lock names, without duplicates. */
  readonly names: readonly string[];
  /** What to do if any of the locks is not free. */
  readonly how: "wait" | "ifAvailable";
}

/** A range of fencing tokens that belongs to one grant. */
export interface TokenBlock {
  /** The first token. */
  readonly token: bigint;
  /** The number of tokens available for taking the lock from the cache. 0 means that the lock is not cached. */
  readonly keep: number;
}

/** The reply to `acquire`. */
export type AcquireReply =
  | ({ readonly status: "granted" } & TokenBlock)
  /**
   * The request is queued, and a notification will report the outcome. `isOpen` means that the lock may only be cached
   * and idle; `inquire` finds out.
   */
  | { readonly status: "queued"; readonly isOpen: boolean }
  /** An `ifAvailable` request found the lock in use or waited for. The request is not stored. */
  | { readonly status: "unavailable" };

/** The reply to `acquireAll`. */
export type AcquireAllReply =
  /** One block for each name, in order; `null` for a lock that has been released since. */
  | { readonly status: "granted"; readonly blocks: readonly (TokenBlock | null)[] }
  /** As for `acquire`. Each lock gets its own notification. */
  | { readonly status: "queued"; readonly isOpen: boolean }
  | { readonly status: "unavailable" };

/** The state of a grant when it was released: `stolen` if another request had preempted it. */
export type ReleaseReply = "held" | "stolen" | "none";

/** The state of a request when it was cancelled. */
export type CancelReply = "waiting" | "held" | "none";

/** One use of a cached lock. */
export interface Use {
  /** A new request number of the session. */
  readonly xid: number;
  /** One of the grant's tokens. */
  readonly token: bigint;
  /** The mode of this use. An exclusive grant can have shared uses. */
  readonly mode: LockMode;
  /** Milliseconds since the use began. */
  readonly ageMs: number;
}

/** The input of `settle`: a cached grant and its current uses. */
export interface Settlement extends GrantId {
  /** At least one use. An idle cached grant is released instead. */
  readonly uses: readonly Use[];
}

/** Identifies a cached grant of any session. */
export interface CachedGrantId extends Request {
  /** The session that made the request. */
  readonly session: SessionId;
}

/** The input of `endGrants`. */
export interface GrantsToEnd {
  /** The name of the lock. */
  readonly name: string;
  /** The fencing tokens of the grants. */
  readonly tokens: readonly bigint[];
  /**
   * Whether to stop waiting for a client that has cached the lock to report which token it is using. The cached grant
   * then ends if `tokens` has the token that `list` shows for it. Stored logs hold this field's name.
   */
  readonly isLast: boolean;
  /** From feature level 7: also ends the lock delay that follows a grant with one of these tokens. */
  readonly endsDelay?: true;
}

/** The tokens of the grants that have ended, or `asked` while a caching client has yet to report its uses. */
export type EndGrantsReply = readonly bigint[] | "asked";

/**
 * A notification about one of a session's requests. Duplicates are harmless, because `xid` and `token` identify the
 * grant. `stolen`, `revoke` and `declined` are repeated until the client acts on them.
 */
export type LockNotice =
  /** A queued request was granted. */
  | ({ readonly type: "granted" } & GrantId & TokenBlock)
  /** A steal ended this grant. */
  | ({ readonly type: "stolen" } & GrantId)
  /**
   * The client must return a cached lock after its current uses. With `answer` it must report those uses at once, by
   * `release` or `settle`. `isWanted` is false if only a query caused the revocation.
   */
  | ({ readonly type: "revoke"; readonly answer: boolean; readonly isWanted: boolean } & GrantId)
  /** An `ifAvailable` request failed, because the caching client reported that it is using the lock. */
  | ({ readonly type: "declined" } & Request)
  /** The answer to `inquire`: the lock is in use. It is sent once and affects only the order of the client's grants. */
  | ({ readonly type: "waiting" } & Request);

/** One holder or waiter in a listing. */
export interface Listed {
  /** The name of the lock: any string of up to 16,384 UTF-16 code units. */
  readonly name: string;
  /** The mode that is held or requested. */
  readonly mode: LockMode;
  /** The session that made the request. */
  readonly session: SessionId;
  /** A label for display. May be empty. */
  readonly owner: string;
  /** Milliseconds of replicated time spent holding or waiting. */
  readonly ageMs: number;
  /** The fencing token of a holder; absent while it waits. */
  readonly token?: bigint | undefined;
  /** The request number of a cached grant. Only its client knows whether the lock is in use. */
  readonly kept?: number | undefined;
  /** The number of permits. Present only for semaphores. */
  readonly permits?: number | undefined;
  /** Present during a lock delay: the milliseconds until the lock is free. */
  readonly availableInMs?: number | undefined;
}

/** Where a page starts: at request `index` of the first lock whose name is not before `name`. */
export interface ListCursor {
  /** A lock name that the caller may read, or `""` for the beginning. */
  readonly name: string;
  /** The position among that lock's requests, from 0. Holders come first. */
  readonly index: number;
  /** The maximum number of requests in the page. */
  readonly limit?: number | undefined;
}

/** The reply to `list`. */
export interface ListPage {
  /** Sorted by name. For each name, the holders come first and then the queue in order. */
  readonly requests: readonly Listed[];
  /** Where the next page begins, unless this is the last. */
  readonly next?: ListCursor | undefined;
}

/** The reply to `leader`: the exclusive holder of a lock. Unlike a listing it does not change as time passes. */
export type ExclusiveHolder = Pick<Listed, "session" | "owner" | "kept"> & { readonly token: bigint };

/** The input of `once`. */
export interface OnceClaim {
  /** The `runOnce` key. */
  readonly key: string;
  /** A unique id chosen by the client, which makes the command idempotent. */
  readonly id: string;
  /** How long the claim lasts, in milliseconds of replicated time. */
  readonly ttlMs: number;
  /** The id of this client's earlier claim, whose reply came too late. This claim replaces it. */
  readonly instead?: string | undefined;
}

/** The limit on the waiting and granted requests of one session. */
export const MAX_REQUESTS_PER_SESSION = 16_384;

/** The longest `ttlMs`: 366 days. */
export const MAX_ONCE_TTL_MS: number = 366 * 24 * 3600 * 1000;

/** The longest name, in UTF-16 code units. */
export const MAX_NAME_LENGTH = 16_384;

/** The limit on the locks of one `acquireAll`. */
export const MAX_GROUP = 64;

/** The limit on the permits of a semaphore. */
export const MAX_PERMITS = 4096;

/** The longest `delayMs`: a minute. */
export const MAX_LOCK_DELAY_MS = 60_000;

/** The longest `owner`, in UTF-16 code units. */
export const MAX_OWNER_LENGTH = 256;

export const modeSchema: v.GenericSchema<LockMode> = v.picklist(["exclusive", "shared"]);
export const nameSchema: v.GenericSchema<string> = v.pipe(v.string(), v.maxLength(MAX_NAME_LENGTH));
export const xidSchema: v.GenericSchema<number> = v.pipe(v.number(), v.safeInteger(), v.minValue(1));
export const tokenSchema: v.GenericSchema<bigint> = v.pipe(v.bigint(), v.minValue(0n));
const indexSchema = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const requestEntries = { name: nameSchema, xid: xidSchema };
const grantEntries = { ...requestEntries, token: tokenSchema };
const blockEntries = { token: tokenSchema, keep: indexSchema };

/** The limit on the tokens in one `endGrants`. */
export const MAX_ENDED = 256;

/** The limit on the grants in one `survey`. */
export const MAX_SURVEYED = 1024;

/** An upper bound on the encoded size of one use in `settle`. */
export const BYTES_PER_USE = 64;

/** An upper bound on the encoded size of a grant of this lock, without its uses. */
export function bytesOfGrant(name: string): number {
  return 3 * name.length + 200;
}

export const blockSchema: v.GenericSchema<TokenBlock | null> = v.nullable(v.strictObject(blockEntries));

export const acquireReplySchema: v.GenericSchema<AcquireReply> = v.variant("status", [
  v.strictObject({ status: v.literal("granted"), ...blockEntries }),
  v.strictObject({ status: v.literal("queued"), isOpen: v.boolean() }),
  v.strictObject({ status: v.literal("unavailable") }),
]);

export const acquireAllReplySchema: v.GenericSchema<AcquireAllReply> = v.variant("status", [
  v.strictObject({ status: v.literal("granted"), blocks: v.array(blockSchema) }),
  v.strictObject({ status: v.literal("queued"), isOpen: v.boolean() }),
  v.strictObject({ status: v.literal("unavailable") }),
]);

export const noticeSchema: v.GenericSchema<LockNotice> = v.variant("type", [
  v.strictObject({ type: v.literal("granted"), ...grantEntries, keep: indexSchema }),
  v.strictObject({ type: v.literal("stolen"), ...grantEntries }),
  v.strictObject({ type: v.literal("revoke"), ...grantEntries, answer: v.boolean(), isWanted: v.boolean() }),
  v.strictObject({ type: v.literal("declined"), ...requestEntries }),
  v.strictObject({ type: v.literal("waiting"), ...requestEntries }),
]);

export const cursorSchema: v.GenericSchema<ListCursor> = v.strictObject({
  name: nameSchema,
  index: indexSchema,
  limit: v.optional(v.pipe(v.number(), v.integer(), v.minValue(1))),
});

export const pageSchema: v.GenericSchema<ListPage> = v.strictObject({
  requests: v.array(
    v.strictObject({
      name: nameSchema,
      mode: modeSchema,
      session: v.string(),
      owner: v.string(),
      ageMs: v.number(),
      token: v.optional(tokenSchema),
      kept: v.optional(xidSchema),
      permits: v.optional(v.number()),
      availableInMs: v.optional(v.number()),
    }),
  ),
  next: v.optional(cursorSchema),
});
