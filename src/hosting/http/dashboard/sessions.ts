/**
 * Lists the open sessions. The cluster does not store a session's subject, so the listing is for admins only.
 * @module
 */
import { PAGE_ROWS, type SessionPage, type SessionRow } from "./api.ts";
import type { Caller } from "./caller.ts";
import { locksFrom } from "./locks.ts";

/** The lock machine has no listing by session, so the locks are counted by a scan. It stops after this many. */
const MAX_COUNTED = 5000;

export async function listSessions(caller: Caller, from: number): Promise<SessionPage> {
  caller.require("admin");
  const hasLocks = (await caller.versionOf("locks")) > 0;
  const origins = await caller.origins();
  const rows = new Map<string, SessionRow>();
  let next: number | undefined;
  for (const { id, opened, ttlMs, lastNumber, replyBytes } of caller.node.local.sessions(from)) {
    if (rows.size === PAGE_ROWS) {
      next = opened.seqno;
      break;
    }
    rows.set(id, { id, ttlMs, commands: lastNumber, replyBytes, owner: "", held: 0, waiting: 0, ...origins?.get(id) });
  }
  const isCounted = !hasLocks || rows.size === 0 || (await countLocks(caller, rows));
  return { rows: [...rows.values()], next, isCounted, hasOrigins: origins !== undefined };
}

/** Adds each session's locks to its row. Returns whether the scan covered every lock. */
async function countLocks(caller: Caller, rows: ReadonlyMap<string, SessionRow>): Promise<boolean> {
  let counted = 0;
  for await (const requests of locksFrom(caller, "")) {
    if (counted >= MAX_COUNTED) return false;
    counted += requests.length;
    for (const { session, owner, token } of requests) {
      const row = rows.get(session);
      if (row === undefined) continue;
      row.owner ||= owner;
      row[token === undefined ? "waiting" : "held"]++;
    }
  }
  return true;
}
