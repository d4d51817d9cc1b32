/**
 * What the browser's tab keeps across a reload. If storage is forbidden or full, it lasts only until then.
 * @module
 */
import { unlessThrown } from "../../../../kernel/util/unless-thrown.ts";

/** The page's own path, which has a prefix if the node's address has one. */
export const BASE: string = location.pathname.replace(/\/$/, "");

type Item = "credential" | "drafts" | "places" | "sign-in";

let isReadOnly = false;

/** For a page that has been left, because a later page in this tab may own the storage by now. */
export function stopStoring(): void {
  isReadOnly = true;
}

export function stored(item: Item): string | undefined {
  return unlessThrown(() => sessionStorage.getItem(`viewstamp ${item} ${BASE}`)) ?? undefined;
}

/** `undefined` removes the item. So does a text that does not fit, or a reload would bring back an older one. */
export function store(item: Item, text: string | undefined): void {
  if (isReadOnly) return;
  const key = `viewstamp ${item} ${BASE}`;
  unlessThrown(() => {
    sessionStorage.removeItem(key);
    if (text !== undefined) sessionStorage.setItem(key, text);
  });
}
