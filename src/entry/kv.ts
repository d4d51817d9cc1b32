/**
 * The built-in key-value machine.
 *
 * @example
 * ```ts
 * import { open } from "viewstamp";
 *
 * const app = await open({ data: "./data" });
 * await app.kv.put({ key: "greeting", value: "hello" });
 * ```
 * @module
 */

export type { LiveOptions } from "../client/contract.ts";
export { entriesOf } from "../kv/client/entries.ts";
export type {
  KvChange,
  KvChanges,
  KvChangesAfter,
  KvChangesBatch,
  KvCheck,
  KvClientParts,
  KvCommands,
  KvCompareAndSet,
  KvCompared,
  KvCounter,
  KvDelete,
  KvDeleted,
  KvEntry,
  KvExpiring,
  KvIncrement,
  KvKept,
  KvList,
  KvLongText,
  KvMethods,
  KvMirror,
  KvMirrorOptions,
  KvPack,
  KvPage,
  KvPut,
  KvQueries,
  KvRegisterOptions,
  KvRegistration,
  KvScan,
  KvScanned,
  KvSnapshotBatch,
  KvState,
  KvTransacted,
  KvTransaction,
  KvValue,
  KvVersioned,
  KvWanted,
  KvWatchBatch,
  KvWatchOptions,
} from "../kv/machine.ts";
// The exports are listed by name, because esbuild does not initialize a module that is reached through `export *` and
// also by a dynamic import.
export { kv, MAX_KEY_LENGTH, MAX_VALUE_BYTES } from "../kv/machine.ts";
export type * from "../machine/definition.ts";
export type {
  IsIdentifier,
  KnownKeys,
  NameCheck,
  NamesCheck,
  RESERVED_NAMES,
  Refused,
  ReservedName,
} from "../machine/names.ts";
export type { SessionId } from "../protocol/session.ts";
export type { Viewstamp } from "../protocol/view.ts";
export type { VersionedMap } from "../util/versioned-map.ts";
