/**
 * Lists holders and waiters in pages, because a reply has a size limit and the number of locks has none.
 * @module
 */
import type { QueryContext } from "../../../kernel/machine/definitions/definition.ts";
import { covers, EVERY_NAME } from "../../../kernel/protocol/access.ts";
import type { ExclusiveHolder, ListCursor, Listed, ListPage } from "./messages.ts";
import { semaphoreName, shownName } from "./names.ts";
import type { WaitQueue } from "./queue.ts";
import { type Grant, isSteal, type Lock, type LockDelay, type LockTable, type Waiter } from "./state.ts";

/** A page holds requests worth about this many bytes on the wire. */
const PAGE_BYTES = 96 * 1024;
const BYTES_PER_REQUEST = 128;

export function listPage(table: LockTable, from: ListCursor, ctx: QueryContext): ListPage {
  const requests: Listed[] = [];
  let free = PAGE_BYTES;
  for (const [name, { holders, queue, barred }] of readableFrom(table, from.name, ctx)) {
    // Oldest use first. For a settled grant `since` is the start of the use, not the time at which the lock was cached.
    const uses = [...holders].sort((a, b) => a.since - b.since);
    const holding: readonly (LockDelay | Grant)[] = barred === undefined ? uses : [barred];
    const waiting = waitingIn(queue);
    const count = holding.length + waiting.length;
    for (let index = name === from.name ? from.index : 0; index < count; index++) {
      if (free <= 0 || requests.length === from.limit) return { requests, next: { name, index } };
      const listed = listedOf(name, holding[index] ?? waiting.at(index - holding.length)!, ctx.now);
      requests.push(listed);
      free -= BYTES_PER_REQUEST + 3 * (name.length + listed.owner.length);
    }
  }
  return { requests };
}

export function exclusiveHolder(table: LockTable, name: string): ExclusiveHolder | undefined {
  const holder = table.get(name).holders.first;
  if (holder?.mode !== "exclusive") return undefined;
  const { session, owner, token, keep, xid } = holder;
  return { session, owner, token, ...(keep > 0 && { kept: xid }) };
}

/** The locks that the caller may read, in name order. Seeks to each readable range instead of scanning the table. */
function* readableFrom(table: LockTable, from: string, ctx: QueryContext): Generator<[string, Lock], void> {
  const ranges = (ctx.readable ?? [EVERY_NAME])
    .flatMap((range) => [range, { ...range, name: semaphoreName(range.name) }])
    .sort((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0));
  // Ranges may overlap, so each one starts no earlier than the last name visited.
  let last: string | undefined;
  for (const range of ranges) {
    const start = last ?? from;
    for (const [name, lock] of table.from(range.name > start ? range.name : start)) {
      if (name === last) continue;
      if (!covers(range, { name, isPrefix: false })) break;
      last = name;
      if (ctx.mayRead?.(shownName(name)) ?? true) yield [name, lock];
    }
  }
}

/**
 * Hides `ifAvailable` and `steal` requests, which are queued only briefly. A queue without them is not copied, because
 * a client may poll for the head of a queue of thousands.
 */
function waitingIn(queue: WaitQueue): Pick<WaitQueue, "length" | "at"> {
  if (queue.probes + queue.thieves === 0) return queue;
  return queue.slice().filter((waiter) => !waiter.probes && !isSteal(waiter));
}

function listedOf(name: string, request: LockDelay | Grant | Waiter, now: number): Listed {
  const { session, owner, since } = request;
  const base = { name, session, owner, ageMs: Math.max(0, now - since) };
  if ("until" in request) {
    const availableInMs = Math.max(0, request.until - now);
    return { ...base, mode: "exclusive", token: request.token, availableInMs };
  }
  const { mode, permits } = request;
  const asked = { ...base, mode, ...(permits > 0 && { permits }) };
  if (!("token" in request)) return asked;
  return { ...asked, token: request.token, ...(request.keep > 0 && { kept: request.xid }) };
}
