/**
 * Browses and edits the key-value store for the dashboard.
 * @module
 */
import type { ClientCore } from "../../../kernel/client/contract.ts";
import { hasCode } from "../../../kernel/protocol/errors.ts";
import type { KvExpiring, KvTransacted } from "../../../services/kv/calls.ts";
import { kv } from "../../../services/kv/machine.ts";
import type { KvPage } from "../../../services/kv/pages.ts";
import {
  type FolderRow,
  type KeyDetail,
  type KeyPage,
  type KeyRow,
  type KeySearch,
  type KeyWrite,
  type KeyWritten,
  PAGE_ROWS,
  type Page,
} from "./api.ts";
import type { Caller } from "./caller.ts";

const PREVIEW_LENGTH = 120;
/** One request ends its page early after this many queries, or after it has read values of this total length. */
const MAX_READS = 128;
const MAX_READ_LENGTH = 1024 * 1024;
/**
 * How many entries to read after a folder. The next entry probably begins another folder, and then any further entries
 * would be discarded.
 */
const ENTRIES_AFTER_FOLDER = 8;
/** A folder's name followed by this character sorts after nearly every key in the folder. */
const LAST_CHARACTER = "\uffff";

export async function listKeys(caller: Caller, search: KeySearch): Promise<KeyPage> {
  const { rows, next } = await findKeys(caller, search);
  const mayReadAll = caller.may({ machine: "kv", mode: "read", name: search.prefix, isPrefix: true });
  return {
    rows: await Promise.all(rows.map((row) => ("key" in row ? withLifetime(caller, row) : row))),
    next,
    mayReadAll,
  };
}

/** The machine's listing has no TTLs, and a machine that extends the first version of `kv` has none at all. */
async function withLifetime(caller: Caller, row: KeyRow): Promise<KeyRow> {
  const found = await caller.query<KvExpiring | undefined>("kv", "getWithTtl", row.key, 2).catch((error: unknown) => {
    if (!hasCode(error, "UnknownCommand", "WrongMachine")) throw error;
  });
  return found ? rowOf(row.key, found, PREVIEW_LENGTH) : row;
}

/** A folder costs one seek, however many keys it has. */
async function findKeys(caller: Caller, search: KeySearch): Promise<Page<KeyRow | FolderRow, string>> {
  const { prefix } = search;
  const folderOf = (key: string): string | undefined => {
    const slash = search.hasFolders === true ? key.indexOf("/", prefix.length) : -1;
    return slash < 0 ? undefined : key.slice(0, slash + 1);
  };
  const rows: (KeyRow | FolderRow)[] = [];
  let { after } = search;
  let lastFolder = after === undefined ? undefined : folderOf(after);
  let length = 0;
  for (let reads = 0; reads < MAX_READS && length < MAX_READ_LENGTH && rows.length < PAGE_ROWS; reads++) {
    const limit = Math.min(PAGE_ROWS - rows.length, lastFolder === undefined ? PAGE_ROWS : ENTRIES_AFTER_FOLDER);
    const page: KvPage = await caller.query("kv", "list", { prefix, after, limit });
    for (const entry of page.entries) {
      const folder = folderOf(entry.key);
      if (folder === undefined) rows.push(rowOf(entry.key, entry, PREVIEW_LENGTH));
      else if (folder !== lastFolder) rows.push({ folder });
      lastFolder = folder;
      length += entry.value.length;
    }
    if (page.next === undefined) return { rows };
    const pastFolder = lastFolder === undefined ? "" : lastFolder + LAST_CHARACTER;
    after = pastFolder > page.next ? pastFolder : page.next;
  }
  return { rows, next: after };
}

export async function readKey(caller: Caller, key: string): Promise<KeyDetail | null> {
  caller.require({ machine: "kv", mode: "read", name: key, isPrefix: false });
  const found = await caller.query<KvExpiring | undefined>("kv", "getWithTtl", key, 2);
  const mayWrite = caller.may({ machine: "kv", mode: "write", name: key, isPrefix: false });
  return found === undefined ? null : { ...rowOf(key, found, found.value.length), mayWrite };
}

/** Changes nothing unless the key still has `version`. An edited key keeps its TTL and owner. */
export async function writeKey(caller: Caller, write: KeyWrite): Promise<KeyWritten> {
  caller.require({ machine: "kv", mode: "write", name: write.key, isPrefix: false });
  const core = await caller.connect(kv);
  try {
    if (await compareAndSet(core, write)) return { isWritten: true, wasSo: false };
    const found = (await core.ask("kv", "get", write.key)) as Pick<KvExpiring, "value"> | undefined;
    return { isWritten: false, wasSo: found?.value === write.value };
  } finally {
    await core.close();
  }
}

async function compareAndSet(core: ClientCore, { key, version, value }: KeyWrite): Promise<boolean> {
  const isDone = async (name: string, input: unknown): Promise<boolean> =>
    ((await core.execute("kv", name, input)) as KvTransacted).done;
  if (value === undefined) return await isDone("compareAndSet", { key, version });
  const kept = await isDone("compareAndSet", { key, version, value, keep: true }).catch((error: unknown) => {
    if (!hasCode(error, "InvalidInput", "WrongMachine")) throw error;
  });
  if (kept !== undefined) return kept;
  // A machine that extends `kv` lacks `keep`.
  const found = (await core.ask("kv", "getWithTtl", key)) as KvExpiring | undefined;
  if (found?.expiresInMs === undefined) return await isDone("compareAndSet", { key, version, value });
  const ttlMs = Math.max(1, Math.ceil(found.expiresInMs));
  return await isDone("transact", { checks: [{ key, version }], writes: [{ key, value, ttlMs }] });
}

function rowOf(key: string, { value, version, expiresInMs, ephemeral }: KvExpiring, maxLength: number): KeyRow {
  const part = value.slice(0, maxLength);
  const isText = typeof part === "string";
  const shown = isText ? part : part.toHex();
  return { key, version, isText, length: value.length, value: shown, expiresInMs, isEphemeral: ephemeral === true };
}
