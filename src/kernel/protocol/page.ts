/**
 * Defines the request and the result with which a client reads a long list one page at a time. The client's side is
 * `pagedStore`, and the machine's side is a query that calls `pageOf`.
 * @module
 */

export const MAX_PAGE_SIZE = 1000;
export const DEFAULT_PAGE_SIZE = 50;
/** The code with which `pageOf` refuses a request. */
export const INVALID_PAGE = "InvalidPage";

/** The field `page` of the query's input. A cursor is the `next` of an earlier result. */
export interface PageRequest {
  readonly size?: number;
  readonly after?: unknown;
  /**
   * A fixed upper bound. The page then has all entries up to this cursor, whatever its `size`, so that the next page's
   * start stays the same. `null` means the end of the list.
   */
  readonly through?: unknown;
}

/** A part of a list, as `pageOf` returns it. */
export interface Page<Item> {
  /** The entries, in the order of the scan. */
  readonly items: Item[];
  /** The cursor after which the next page begins. It is absent at the end of the list. */
  readonly next?: unknown;
  /** Set if a page with a fixed end has grown too long to be sent whole. */
  readonly isCut?: true;
}
