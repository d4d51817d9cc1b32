/**
 * Provides `pageOf`, with which a query returns a long list one page at a time. A client reads such a query with
 * `pagedStore`, which updates its pages live.
 * @module
 */
import { MachineError } from "../../protocol/errors.ts";
import { DEFAULT_PAGE_SIZE, INVALID_PAGE, MAX_PAGE_SIZE, type Page, type PageRequest } from "../../protocol/page.ts";
import { PAGE_RANGE, type PageRange } from "./table.ts";

/** A page with a fixed end is split at twice its size, but cut only at three times, so it stays whole until split. */
const SPLIT_FACTOR = 2;
const CUT_FACTOR = 3;

/** Includes the direction, because a deploy may reverse a list, and old cursors would then give overlapping pages. */
type Cursor = readonly [position: unknown, isReversed: boolean];

/**
 * Gives one page of a list, which a client reads with `pagedStore`. `page` is that field of the query's input, and its
 * schema accepts anything. `scan` passes `range` as the options of `by`, `prefix` or `between`, and may `map` and
 * `filter` the entries. Each page runs it again, so it must not `take`, `drop` or count them.
 *
 * A caller without a store passes `page: { size }`, and then `{ size, after }` with the `next` of each result. That
 * cursor shows the last entry's key and indexed values.
 *
 * @example
 * ```ts
 * issues: query(v.object({ team: v.string(), page: v.any() }), ({ issues }, { team, page }) =>
 *   pageOf(page, (range) => issues.by(byTeam, [team], { ...range, reverse: true }).map(([id, issue]) => ({ id, ...issue }))),
 * ),
 * ```
 *
 * @throws {MachineError} `InvalidPage` if `page` is no such request, or the list's order has changed since its cursor
 * @throws {TypeError} if the pages of this scan would lose entries
 */
export function pageOf<Item>(page: unknown, scan: (range: { readonly reverse?: never }) => Iterable<Item>): Page<Item> {
  const { size = DEFAULT_PAGE_SIZE, after, through, ...others }: PageRequest = Object(page);
  if (Object(page) !== page || !Number.isInteger(size) || size < 0 || size > MAX_PAGE_SIZE)
    throw new MachineError(INVALID_PAGE, `page must be an object, with a size of at most ${MAX_PAGE_SIZE}`);
  if (Object.keys(others).length > 0) throw new MachineError(INVALID_PAGE, "page takes only size, after and through");
  const items: Item[] = [];
  if (size === 0) return { items };
  const cursors = [after, through ?? undefined].filter((cursor) => cursor !== undefined);
  if (!cursors.every(Array.isArray)) throw foreignCursor();
  /** The cursors of the items, and of the item after them. */
  const found: Cursor[] = [];
  /** The first and the last entry that the scan has read since the last item. */
  let following: Cursor | undefined;
  let reached: Cursor | undefined;
  /** The last entry that the scan has read, and the one before it. */
  let last: Cursor | undefined;
  let beforeLast: unknown;
  const onEntry = (position: unknown, isReversed: boolean): void => {
    if (cursors.some((cursor) => cursor[1] !== isReversed)) throw foreignCursor();
    beforeLast = last ?? after;
    last = reached = [position, isReversed];
    following ??= reached;
  };
  try {
    for (const item of scan(rangeOf(after, through, onEntry))) {
      if (reached === undefined) throw unusableScan();
      if (found.push(reached) > (through === undefined ? size : CUT_FACTOR * size)) break;
      items.push(item);
      following = reached = undefined;
    }
  } catch (error) {
    if (last !== undefined || cursors.length === 0 || !(error instanceof TypeError)) throw error;
    // The table has refused a cursor, unless the scan also fails without one.
    pageOf({ size: 1 }, scan);
    throw foreignCursor();
  }
  const goesOn = found.length > items.length;
  const next = goesOn || items.length > SPLIT_FACTOR * size ? found[size - 1] : undefined;
  // Check that a scan from the cursor agrees with this scan. It does not if the user's scan uses `take` or `drop`.
  const hasItem = (from: unknown, to: unknown): boolean => Iterator.from(scan(rangeOf(from, to))).some(() => true);
  if (next !== undefined && !hasItem(next, found[size])) throw unusableScan();
  if (!goesOn && items.length > 0 && hasItem(found.at(-1), following ?? through)) throw unusableScan();
  // A scan that has stopped early must stop at that entry wherever it begins, and no later page may go on.
  if (!goesOn && last !== undefined && readsMoreThan(0, scan, last, through)) {
    if (readsMoreThan(1, scan, beforeLast, through)) throw unusableScan();
    if (Array.isArray(through) && hasItem(through, undefined)) throw unusableScan();
  }
  return next === undefined ? { items } : { items, next, ...(goesOn && through !== undefined && { isCut: true }) };
}

function rangeOf(from: unknown, to: unknown, onEntry?: PageRange["onEntry"]): object {
  return { [PAGE_RANGE]: { after: Object(from)[0], through: Object(to)[0], onEntry } satisfies PageRange };
}

function readsMoreThan(limit: number, scan: (range: object) => Iterable<unknown>, from: unknown, to: unknown): boolean {
  let read = 0;
  // Only an exception stops a filter that lets nothing pass.
  const onEntry = (): void => {
    if (++read > limit) throw unusableScan();
  };
  try {
    Iterator.from(scan(rangeOf(from, to, onEntry))).forEach(() => {});
  } catch (error) {
    if (read <= limit) throw error;
  }
  return read > limit;
}

function unusableScan(): TypeError {
  return new TypeError(
    "pageOf needs a scan that gets its range as options, changed only by a map and a filter that judge each entry alone; pageSize replaces take",
  );
}

function foreignCursor(): MachineError {
  return new MachineError(INVALID_PAGE, "the cursor is not from this list in its present order");
}
