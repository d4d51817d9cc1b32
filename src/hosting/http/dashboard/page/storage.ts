/**
 * What the browser's tab keeps across a reload. If storage is forbidden or full, it lasts only until then.
 * @module
 */
import { unlessThrown } from "../../../../kernel/util/unless-thrown.ts";

/** The page's own path, which has a prefix if the node's address has one. */
export const BASE: string = location.pathname.replace(/\/$/, "");

const ITEMS = ["credential", "drafts", "places", "user"] as const;
type Item = (typeof ITEMS)[number];

/** Takes the place of the storage while that is suspended. */
let inMemory: Map<Item, string | undefined> | undefined;

/** Empties the storage while no credential is accepted, because the operator may have left the tab for good. */
export function suspendStorage(): void {
  if (inMemory !== undefined) return;
  const items = new Map(ITEMS.map((item) => [item, stored(item)]));
  for (const item of ITEMS) store(item, undefined);
  inMemory = items;
}

export function resumeStorage(): void {
  const items = inMemory ?? [];
  inMemory = undefined;
  for (const [item, text] of items) store(item, text);
}

export function stored(item: Item): string | undefined {
  return unlessThrown(() => sessionStorage.getItem(`viewstamp ${item} ${BASE}`)) ?? undefined;
}

/** `undefined` removes the item. So does a text that does not fit, or a reload would bring back an older one. */
export function store(item: Item, text: string | undefined): void {
  if (inMemory !== undefined) return void inMemory.set(item, text);
  const key = `viewstamp ${item} ${BASE}`;
  unlessThrown(() => {
    sessionStorage.removeItem(key);
    if (text !== undefined) sessionStorage.setItem(key, text);
  });
}
