/**
 * Lists and searches locks in bounded steps. Only the machine's `list` query is used, so cached locks stay cached.
 * @module
 */

import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { ClientOrigin } from "../../../kernel/replica/net/clients.ts";
import {
  type ListCursor,
  type Listed,
  type ListPage,
  MAX_NAME_LENGTH,
} from "../../../services/locks/machine/messages.ts";
import { semaphoreName, shownName } from "../../../services/locks/machine/names.ts";
import type { LockPage, LockRow, LockSearch } from "./api.ts";
import type { Caller } from "./caller.ts";

/** One HTTP request stops at the next lock after it has examined this many holders and waiters. */
const MAX_EXAMINED = 10_000;
/** The holders, and also the waiters, that a row names. */
const MAX_NAMED = 10;
const FIRST_PAGE = 128;
const FULL_PAGE = 1024;

export async function searchLocks(caller: Caller, search: LockSearch): Promise<LockPage> {
  const text = search.match === "contains" ? search.text.toLowerCase() : "";
  const contains = (label: string): boolean => text === "" || label.toLowerCase().includes(text);
  // A holder without a label is shown by its session. Any other shows its session among its details.
  const isNamed = ({ owner, session }: Listed): boolean =>
    contains(owner || `session ${session}`) || text === session || text === `session ${session}`;
  const origins = await caller.origins();
  const hasOrigins = origins !== undefined;
  const rows: LockRow[] = [];
  let examined = 0;
  for (const prefix of storedPrefixes(search.match === "prefix" ? search.text : "")) {
    for await (const requests of locksFrom(caller, search.from > prefix ? search.from : prefix)) {
      const { name } = requests[0]!;
      if (!name.startsWith(prefix)) break;
      if (rows.length === search.limit || examined >= MAX_EXAMINED) return { rows, next: name, hasOrigins };
      examined += requests.length;
      const isWanted =
        (contains(shownName(name)) || requests.some(isNamed)) &&
        (search.session === "" || requests.some(({ session }) => session === search.session)) &&
        (!search.onlyContended || requests.some(({ token }) => token === undefined));
      if (isWanted) rows.push(rowOf(requests, origins));
    }
  }
  return { rows, hasOrigins };
}

/** The ranges of stored names, in order, that hold the locks and the semaphores with this prefix. */
function storedPrefixes(prefix: string): string[] {
  if (prefix === "") return [""];
  // No lock's name begins with "-", but every semaphore's stored name does.
  const prefixes = prefix.startsWith("-") ? [semaphoreName(prefix)] : [prefix, semaphoreName(prefix)];
  return prefixes.filter(({ length }) => length <= MAX_NAME_LENGTH).sort();
}

/** The holders and waiters of each readable lock, from the stored name `name` on. */
export async function* locksFrom(caller: Caller, name: string): AsyncGenerator<readonly Listed[], void> {
  let lock: Listed[] = [];
  let [limit, maxLimit] = [FIRST_PAGE, FULL_PAGE];
  for (let from: ListCursor | undefined = { name, index: 0 }; from !== undefined;) {
    let page: ListPage;
    try {
      page = await caller.query<ListPage>("locks", "list", { ...from, limit });
    } catch (error) {
      // With a small `maxBodyBytes`, a full page is too large for a reply.
      if (!(error instanceof ViewstampError && error.code === "MachineFailed") || limit === 1) throw error;
      limit = maxLimit = limit / 2;
      continue;
    }
    for (const request of page.requests) {
      if (lock.length > 0 && lock[0]!.name !== request.name) {
        yield lock;
        lock = [];
      }
      lock.push(request);
    }
    from = page.next;
    limit = Math.min(2 * limit, maxLimit);
  }
  if (lock.length > 0) yield lock;
}

function rowOf(requests: readonly Listed[], origins: ReadonlyMap<string, ClientOrigin> | undefined): LockRow {
  const { name, permits } = requests[0]!;
  const holders = requests.filter(({ token }) => token !== undefined);
  const waiters = requests.filter(({ token }) => token === undefined);
  const named = (some: readonly Listed[]): LockRow["holders"] =>
    some.slice(0, MAX_NAMED).map(({ owner, session, mode, ageMs, token, kept, availableInMs }) => ({
      ...{ owner, session, mode, ageMs, availableInMs },
      ...origins?.get(session),
      token: token?.toString(),
      isCached: kept !== undefined,
    }));
  return {
    name: shownName(name),
    permits,
    holders: named(holders),
    holderCount: holders.length,
    newestToken: `${holders.reduce((newest, { token }) => (token! > newest ? token! : newest), 0n)}`,
    waiters: named(waiters),
    waiterCount: waiters.length,
  };
}
