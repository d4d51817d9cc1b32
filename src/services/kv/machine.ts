/**
 * The replicated key-value map, in its current version (docs/guides/kv.md).
 * @module
 */

import type * as v from "valibot";
import { withAccount } from "../../kernel/machine/contracts/account.ts";
import { withOperations } from "../../kernel/machine/contracts/participants.ts";
import { revised } from "../../kernel/machine/contracts/revisions.ts";
import { builtIn, withOwnParts } from "../../kernel/machine/definitions/built-in.ts";
import { command, defineMachine, query } from "../../kernel/machine/definitions/define.ts";
import type { CommandContext, Machine, QueryContext, Touched } from "../../kernel/machine/definitions/definition.ts";
import { encodeValue } from "../../kernel/protocol/codec/values.ts";
import type { VersionedMap } from "../../kernel/util/versioned-map.ts";
import type {
  KvCommands,
  KvCompareAndSet,
  KvCompared,
  KvCounter,
  KvDelete,
  KvDeleted,
  KvExpiring,
  KvIncrement,
  KvPut,
  KvQueries,
  KvScan,
  KvScanned,
  KvTransacted,
  KvTransaction,
  KvWrite,
} from "./calls.ts";
import type { KvOperations } from "./carrier.ts";
import { type KvClientParts, methodsOf } from "./client/methods.ts";
import { KV_SERVICE } from "./client/service.ts";
import { EntryMap } from "./counted-map.ts";
import { KV_LEVELS } from "./levels.ts";
import { attributesOf, checkStated, expiryOf } from "./lifetimes.ts";
import { listSchema, MAX_PAGE_ENTRIES, pageOf, sizeToFill } from "./pages.ts";
import { readableEntries } from "./ranges.ts";
import { errorOf, refusal } from "./refusals.ts";
import {
  changesSchema,
  compareSchema,
  compareWithoutTtlSchema,
  incrementSchema,
  keysSchema,
  neverEarlyIncrementSchema,
  neverEarlyPutSchema,
  prefixSchema,
  putSchema,
  scanSchema,
  statedCompareSchema,
  statedTransactionSchema,
  transactionSchema,
} from "./schemas.ts";
import { KV_SIGNATURE, lowestVersion } from "./signature.ts";
import { type Attributes, account, changedKeys, MAX_DELETES, type Store, storeOf, transactionGrows } from "./state.ts";
import { StoreRestoration, snapshotOf } from "./state-snapshot.ts";
import { kvVersion1 } from "./v1.ts";
import { type KvState, type KvVersioned, keySchema as key, unpacked, versionOf } from "./values.ts";

export type * from "./calls.ts";
export type { KvClientParts, KvMethods } from "./client/methods.ts";
export type { KvMirror, KvMirrorOptions } from "./client/mirror.ts";
export type { KvRegisterOptions, KvRegistration } from "./client/register.ts";
export type {
  KvChangesBatch,
  KvSnapshotBatch,
  KvWatchBatch,
  KvWatchOptions,
} from "./client/watch.ts";
export type { KvChange, KvChanges } from "./history.ts";
export type { KvList, KvPage, KvWanted } from "./pages.ts";
export type { KvEntry, KvKept, KvLongText, KvPack, KvState, KvValue, KvVersioned } from "./values.ts";
export { MAX_KEY_LENGTH, MAX_VALUE_BYTES } from "./values.ts";

/** Leaves space for the versions of a full batch within the default limit on a reply. */
const MAX_GET_MANY_BYTES = 224 * 1024;

/** Throws if a conditional write may not be made. */
type WriteCheck = (store: Store, write: KvWrite, now: number) => void;

const kvVersion2 = defineMachine({
  name: "kv",
  version: 2,
  previous: kvVersion1,
  migrate: (state) => state,
  init: (): KvState => new EntryMap(),
  commands: {
    put: revised([
      { handler: putCommand(putSchema), isInherited: true },
      { since: KV_LEVELS.neverEarlyEverywhere, handler: putCommand(neverEarlyPutSchema), isInherited: false },
    ]),
    delete: command(key, (state, name, ctx) => storeOf(state).remove(name, ctx), {
      names: (name) => [name],
      grows: false,
    }),
    compareAndSet: revised([
      { handler: compareCommand(compareWithoutTtlSchema), isInherited: true },
      { since: KV_LEVELS.ttlInCompareAndSet, handler: compareCommand(compareSchema), isInherited: true },
      {
        since: KV_LEVELS.statedLifetimes,
        handler: compareCommand(statedCompareSchema, checkStated),
        isInherited: false,
      },
    ]),
    transact: revised([
      { handler: transactCommand(transactionSchema), isInherited: true },
      {
        since: KV_LEVELS.statedLifetimes,
        handler: transactCommand(statedTransactionSchema, checkStated),
        isInherited: false,
      },
    ]),
    increment: revised([
      { handler: incrementCommand(incrementSchema), isInherited: true },
      {
        since: KV_LEVELS.neverEarlyEverywhere,
        handler: incrementCommand(neverEarlyIncrementSchema),
        isInherited: false,
      },
    ]),
    deletePrefix: revised([
      { handler: deletePrefixCommand(key), isInherited: true },
      { since: KV_LEVELS.statedLifetimes, handler: deletePrefixCommand(prefixSchema), isInherited: false },
    ]),
    forgetFences: command(
      key,
      (state, prefix) => {
        const { deletedFences } = storeOf(state);
        return deleteUnder(deletedFences, prefix, (name) => deletedFences.delete(name));
      },
      { names: (prefix) => [{ prefix }], grows: false },
    ),
  },
  queries: {
    get: query(key, (state, name, { now }) => get(storeOf(state), name, now), { names: (name) => [name] }),
    getWithTtl: revised([
      { handler: expiringQuery(getWithTtl), isInherited: true },
      { since: KV_LEVELS.statedLifetimes, handler: expiringQuery(getWithLifetime), isInherited: false },
    ]),
    getMany: query(keysSchema, (state, names, { now }) => getMany(storeOf(state), names, now), {
      names: (names) => names,
    }),
    list: revised([
      { handler: listQuery(), isInherited: true },
      { since: KV_LEVELS.fullPages, handler: listQuery(sizeToFill), isInherited: false },
    ]),
    // A watcher sees an expiry as a delete. So `scan` must show an expired key until that delete has happened.
    scan: query(scanSchema, (state, wanted, ctx) => scan(storeOf(state), wanted, ctx), {
      names: ({ prefix }) => [{ prefix }],
    }),
    changes: query(
      changesSchema,
      (state, { prefix, after, skip = 0, steady }) => {
        const store = storeOf(state);
        const page = store.history.page(prefix, after, skip, store.version);
        return steady === true && page?.changes.length === 0 ? { ...page, version: after } : page;
      },
      { names: ({ prefix }) => [{ prefix }] },
    ),
  },
  deadline: (state) => storeOf(state).deadline,
  tick: (state, ctx) => storeOf(state).tick(ctx),
  sessionEnded: (state, session, ctx) => storeOf(state).endSession(session, ctx),
  gauges: (state) => [
    { name: "keys", value: state.size },
    { name: "deleted_fences", value: storeOf(state).deletedFences.size },
  ],
  snapshot: withAccount((state: KvState) => snapshotOf(storeOf(state)), account),
  restore: () => new StoreRestoration(),
  changedNames: changedKeys,
  client: { lowestVersion, errorOf, methods: methodsOf },
});

/**
 * A key-value map with versions, expiring keys, transactions and fencing. Keys are any JavaScript strings of up to 4096
 * UTF-16 code units. Values are up to 128 KiB of bytes, or strings of up to 65,536 code units.
 *
 * @example
 * ```ts
 * const app = await open({ data: "./data" });
 * const { version } = await app.kv.put({ key: "config/color", value: "green" });
 * await app.kv.compareAndSet({ key: "config/color", version, value: "blue" });
 * await app.kv.put({ key: "login/42", value: "ada", ttlMs: 60_000 });
 * const { entries, next } = await app.kv.list({ prefix: "config/", limit: 50 });
 * ```
 */
export const kv: Machine<"kv", KvState, KvCommands, KvQueries> & KvClientParts = withOwnParts(kvVersion2, {
  countDowntime: (state, ms) => storeOf(state as KvState).countDowntime(ms),
  unproved: {
    since: KV_LEVELS.outagesByDate,
    count: (state, ms) => void (storeOf(state as KvState).dated.downtimeMs += ms),
  },
  restoreEncoded: () => new StoreRestoration(),
  historyOf: (state) => storeOf(state as KvState).history,
  signature: KV_SIGNATURE,
  service: KV_SERVICE,
}) as typeof kv;

builtIn(kv, 2);

function putCommand(schema: v.GenericSchema<KvPut>): KvCommands["put"] {
  const run = (state: KvState, put: KvPut, ctx: CommandContext): { readonly version: number } => {
    const store = storeOf(state);
    checkFence(store, put);
    write(store, put, ctx);
    return { version: ctx.viewstamp.seqno };
  };
  return command(schema, run, { names: (put) => [put.key] });
}

function incrementCommand(schema: v.GenericSchema<KvIncrement>): KvCommands["increment"] {
  return command(schema, (state: KvState, wanted, ctx) => increment(storeOf(state), wanted, ctx), {
    names: (wanted) => [wanted.key],
  });
}

function compareCommand(schema: v.GenericSchema<KvCompareAndSet>, check?: WriteCheck): KvCommands["compareAndSet"] {
  return command(schema, (state: KvState, wanted, ctx) => compareAndSet(storeOf(state), wanted, ctx, check), {
    names: (wanted) => [wanted.key],
    grows: (wanted) => wanted.value !== undefined,
  });
}

function transactCommand(schema: v.GenericSchema<KvTransaction>, check?: WriteCheck): KvCommands["transact"] {
  const run = (state: KvState, transaction: KvTransaction, ctx: CommandContext): KvTransacted =>
    transact(storeOf(state), transaction, ctx, check);
  return withOperations(
    command(schema, run, { names: touchedBy, grows: transactionGrows }),
    (state): KvOperations => ({ transact: (transaction: KvTransaction, ctx) => run(state, transaction, ctx).done }),
  );
}

function deletePrefixCommand(schema: v.GenericSchema<string>): KvCommands["deletePrefix"] {
  return command(
    schema,
    (state: KvState, prefix, ctx) => deleteUnder(state, prefix, (name) => storeOf(state).remove(name, ctx)),
    { names: (prefix) => [{ prefix }], grows: false },
  );
}

function listQuery(sizeOf?: typeof sizeToFill): KvQueries["list"] {
  return query(
    listSchema,
    (state: KvState, { prefix, after, limit }, { now, readable, maxReplyBytes }) => {
      const store = storeOf(state);
      const range = readableEntries(state, prefix, after, readable);
      return pageOf(range, limit, (name) => store.isExpired(name, now), sizeOf?.(maxReplyBytes));
    },
    { names: () => [] },
  );
}

function expiringQuery(read: typeof getWithTtl): KvQueries["getWithTtl"] {
  return query(key, (state: KvState, name, { now }) => read(storeOf(state), name, now), { names: (name) => [name] });
}

function touchedBy({ checks = [], writes = [] }: KvTransaction): readonly Touched[] {
  return [...checks.map((check): Touched => ({ name: check.key, mode: "read" })), ...writes.map((one) => one.key)];
}

function checkFence(store: Store, { key, fence: token }: KvWrite | KvDelete): void {
  if (token === undefined) return;
  const greatest = store.fenceOf(key);
  if (greatest !== undefined && token < greatest) throw refusal({ code: "Fenced", key, token, greatest });
}

function write(store: Store, wanted: KvWrite, ctx: CommandContext): void {
  store.write(wanted.key, wanted.value, attributesOf(store, wanted, ctx), ctx);
}

function compareAndSet(store: Store, wanted: KvCompareAndSet, ctx: CommandContext, check?: WriteCheck): KvCompared {
  const current = versionOf(wanted.key, store.find(wanted.key, ctx.now));
  if (current !== wanted.version) return { done: false, version: current };
  if (wanted.value === undefined) {
    store.remove(wanted.key, ctx);
    return { done: true, version: 0 };
  }
  const { key, value, ttlMs, keep, neverEarly } = wanted;
  check?.(store, { ...wanted, value }, ctx.now);
  write(store, { key, value, ttlMs, keep, neverEarly }, ctx);
  return { done: true, version: ctx.viewstamp.seqno };
}

/**
 * Nothing changes until every token and check has passed. Tokens are checked first, so that a writer with a stale token
 * stops retrying.
 */
function transact(
  store: Store,
  { checks = [], writes = [] }: KvTransaction,
  ctx: CommandContext,
  check?: WriteCheck,
): KvTransacted {
  for (const one of writes) checkFence(store, one);
  const holds = checks.every(({ key, version }) => versionOf(key, store.find(key, ctx.now)) === version);
  if (!holds) return { done: false, version: 0 };
  for (const one of writes) if (!("delete" in one)) check?.(store, one, ctx.now);
  for (const one of writes) {
    if ("delete" in one) store.remove(one.key, ctx, one.fence);
    else write(store, one, ctx);
  }
  return { done: true, version: ctx.viewstamp.seqno };
}

function increment(store: Store, { key, by = 1, ttlMs, neverEarly }: KvIncrement, ctx: CommandContext): KvCounter {
  const found = get(store, key, ctx.now);
  const text = found?.value ?? "0";
  const isCounter = typeof text === "string" && /^-?\d{1,16}$/.test(text) && Number.isSafeInteger(Number(text));
  if (!isCounter) throw refusal({ code: "NotACounter", key });
  const value = Number(text) + by;
  if (!Number.isSafeInteger(value)) throw refusal({ code: "CounterOverflow", key });
  const kept = found && store.attributes.get(key);
  const expiry = kept?.expiresAt === undefined && ttlMs !== undefined ? expiryOf(store, ttlMs, neverEarly, ctx) : kept;
  const attributes = {
    expiresAt: expiry?.expiresAt,
    neverEarly: expiry?.neverEarly,
    session: kept?.session,
    fence: undefined,
  };
  store.write(key, `${value}`, attributes, ctx);
  return { value, version: ctx.viewstamp.seqno, ...remaining(store, attributes, ctx.now) };
}

function deleteUnder(map: VersionedMap<string, unknown>, prefix: string, remove: (key: string) => boolean): KvDeleted {
  const keys: string[] = [];
  for (const [key] of readableEntries(map, prefix)) if (keys.push(key) > MAX_DELETES) break;
  let deleted = 0;
  for (const key of keys.slice(0, MAX_DELETES)) if (remove(key)) deleted++;
  return { deleted, more: keys.length > MAX_DELETES };
}

/** Reads `ctx.now` only for a pin, because a live query that reads it runs again at intervals. */
function scan({ entries, pins, version }: Store, { prefix, after, at }: KvScan, ctx: QueryContext): KvScanned {
  const pinned = at === undefined ? undefined : pins.entries(prefix, after, at, ctx.now);
  if (pinned !== undefined) return { version: at!, ...pageOf(pinned, MAX_PAGE_ENTRIES) };
  const page = pageOf(readableEntries(entries, prefix, after), MAX_PAGE_ENTRIES);
  if (at !== undefined && page.next !== undefined && version > 0) pins.pin(prefix, version, ctx.now);
  return { version, ...page };
}

function get(store: Store, key: string, now: number): KvVersioned | undefined {
  const found = store.find(key, now);
  return found && unpacked(key, found);
}

function getWithTtl(store: Store, key: string, now: number): KvExpiring | undefined {
  const found = get(store, key, now);
  return found && { ...found, ...remaining(store, store.attributes.get(key), now) };
}

function getWithLifetime(store: Store, key: string, now: number): KvExpiring | undefined {
  const found = getWithTtl(store, key, now);
  return found && store.attributes.get(key)?.session !== undefined ? { ...found, ephemeral: true } : found;
}

function remaining(store: Store, of: Attributes | undefined, now: number): { readonly expiresInMs?: number } {
  return of?.expiresAt === undefined ? {} : { expiresInMs: of.expiresAt - store.clockOf(of).at(now) };
}

/** Stops at the limit, so that a small request cannot make the node encode a huge reply. */
function getMany(store: Store, keys: readonly string[], now: number): (KvVersioned | undefined)[] {
  let bytes = 0;
  return keys.map((key) => {
    const found = get(store, key, now);
    if (found !== undefined) bytes += encodeValue(found.value).length;
    if (bytes > MAX_GET_MANY_BYTES) throw refusal({ code: "ReplyTooLarge", key, maxBytes: MAX_GET_MANY_BYTES });
    return found;
  });
}
