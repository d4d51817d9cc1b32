/**
 * Reads all pages of `list`.
 * @module
 */

import { checkFields } from "../../../kernel/client/argument-checks.ts";
import type { QueryOptions } from "../../../kernel/client/contract.ts";
import { type KvList, type KvPage, MAX_PAGE_ENTRIES } from "../pages.ts";
import type { KvEntry } from "../values.ts";

/**
 * Yields the entries under a prefix in the order of their keys, and holds one page at a time. A key that exists
 * throughout comes exactly once, and any other at most once. `options` apply to the read of each page.
 * @throws {ViewstampError} from the iteration: `InvalidOptions`, and what `list` throws
 */
export async function* entriesOf(
  client: { list(input: KvList, options?: QueryOptions): Promise<KvPage> },
  range: Omit<KvList, "limit"> = {},
  options?: QueryOptions,
): AsyncGenerator<KvEntry, void, undefined> {
  checkFields(range, ["prefix", "after"], "entriesOf");
  let { prefix, after } = range;
  do {
    const page = await client.list({ prefix, after, limit: MAX_PAGE_ENTRIES }, options);
    // `yield*` would await each entry once more.
    for (const entry of page.entries) yield entry;
    after = page.next;
  } while (after !== undefined);
}
