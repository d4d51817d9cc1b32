/**
 * `pageOf`, with which a query serves a paged store.
 * @module
 */
import { MachineError } from "../protocol/errors.ts";
import { DEFAULT_PAGE_SIZE, MAX_PAGE_SIZE, type Page, type PageRequest } from "../protocol/page.ts";
import { ON_ENTRY } from "./table.ts";

/** A page with a fixed end is split above twice its size. The rest is headroom, so that it stays whole meanwhile. */
const SPLIT_FACTOR = 2;
const CUT_FACTOR = 3;

/**
 * Gives one page of a list, which a client reads with `pagedStore`. `page` is that field of the query's input, and its
 * schema accepts anything. `scan` passes `range` as the options of `by`, `prefix` or `between`, and may `map` and
 * `filter` the entries.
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
 * @throws {MachineError} `InvalidPage` if `page` is no such request
 */
export function pageOf<Item>(
  page: unknown,
  scan: (range: { readonly after?: never; readonly through?: never }) => Iterable<Item>,
): Page<Item> {
  const { size = DEFAULT_PAGE_SIZE, after, through }: PageRequest = Object(page);
  if (Object(page) !== page || !Number.isInteger(size) || size < 0 || size > MAX_PAGE_SIZE)
    throw new MachineError("InvalidPage", `page must be an object, with a size of at most ${MAX_PAGE_SIZE}`);
  const items: Item[] = [];
  if (size === 0) return { items };
  let position: unknown;
  let next: unknown;
  const range = { after, through, [ON_ENTRY]: (at: unknown): void => void (position = at) };
  for (const item of scan(range as object)) {
    if (position === undefined)
      throw new TypeError("pageOf needs a scan that gets its range as options, changed only by map and filter");
    if (through === undefined && items.length === size) return { items, next };
    if (items.length === CUT_FACTOR * size) return { items, next, isCut: true };
    if (items.push(item) === size) next = position;
    position = undefined;
  }
  return items.length > SPLIT_FACTOR * size ? { items, next } : { items };
}
