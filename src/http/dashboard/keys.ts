/**
 * Reads the key-value store for the dashboard.
 * @module
 */
import type { KvExpiring } from "../../kv/calls.ts";
import type { KvPage } from "../../kv/pages.ts";
import { type KeyRow, PAGE_ROWS, type Page } from "./api.ts";
import type { Caller } from "./caller.ts";

const PREVIEW_LENGTH = 120;
/** The machine ends a page at 64 KiB, so large values take several. */
const MAX_READS = 16;

export async function listKeys(
  caller: Caller,
  prefix: string,
  from: string | undefined,
): Promise<Page<KeyRow, string>> {
  const rows: KeyRow[] = [];
  let after = from;
  for (let reads = 0; reads < MAX_READS && rows.length < PAGE_ROWS; reads++) {
    const page = await caller.query<KvPage>("kv", "list", { prefix, after, limit: PAGE_ROWS - rows.length });
    rows.push(...page.entries.map((entry) => rowOf(entry.key, entry, PREVIEW_LENGTH)));
    after = page.next;
    if (after === undefined) break;
  }
  return { rows, next: after };
}

export async function readKey(caller: Caller, key: string): Promise<KeyRow | null> {
  caller.require({ machine: "kv", mode: "read", name: key, isPrefix: false });
  const found = await ((await caller.versionOf("kv")) >= 2
    ? caller.query<KvExpiring | undefined>("kv", "getWithTtl", key, 2)
    : caller.query<KvExpiring | undefined>("kv", "get", key));
  return found === undefined ? null : rowOf(key, found, found.value.length);
}

function rowOf(key: string, { value, version, expiresInMs }: KvExpiring, maxLength: number): KeyRow {
  const part = value.slice(0, maxLength);
  const isText = typeof part === "string";
  const shown = isText ? part : Array.from(part, (byte) => byte.toString(16).padStart(2, "0")).join("");
  return { key, version, isText, length: value.length, value: shown, expiresInMs };
}
