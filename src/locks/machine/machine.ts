/**
 * The lock machine: the replicated state machine behind the lock service (docs/internals/lock-protocol.md).
 * @module
 */

import { command, defineMachine, query } from "../../machine/define.ts";
import type { Command, CommandDeclaration, Machine, Query, StepContext } from "../../machine/definition.ts";
import { inquire } from "./asking.ts";
import { acquire, acquireAll, cancel, endSession, release, timeIsUp } from "./grants.ts";
import { outstandingNotices, refill, settle, survey } from "./keeping.ts";
import { listPage } from "./list.ts";
import { shownName } from "./names.ts";
import { MAX_CLAIMS, onceSchema } from "./once.ts";
import { restoreTable, sliceTable } from "./snapshot.ts";
import { type At, LockTable } from "./state.ts";
import {
  type AcquireAllReply,
  type AcquireReply,
  type Acquisition,
  acquisitionSchema,
  type CancelReply,
  cursorSchema,
  type GroupAcquisition,
  groupAcquisitionSchema,
  type KeptTenure,
  type ListCursor,
  type ListPage,
  LOCK_MACHINE,
  type LockNotice,
  type OnceClaim,
  type ReleaseReply,
  type Request,
  requestSchema,
  type Settlement,
  settlementSchema,
  surveySchema,
  type TenureName,
  type TokenBlock,
  tenureSchema,
} from "./words.ts";

/** The commands of the lock machine. No command blocks: `acquire` grants, queues or declines at once. */
export type LockCommands = {
  /** Requests a lock. Repeating it with the same `xid` returns the state of that request. */
  readonly acquire: Command<LockTable, Acquisition, AcquireReply>;
  /** Requests several locks atomically. Once granted, each is a separate grant. */
  readonly acquireAll: Command<LockTable, GroupAcquisition, AcquireAllReply>;
  /** Releases a grant. */
  readonly release: Command<LockTable, TenureName, ReleaseReply>;
  /** Cancels a request, whether it is waiting or granted. */
  readonly cancel: Command<LockTable, Request, CancelReply>;
  /** Replaces a cached grant with one grant for each current use. Returns `false` if it was stolen first. */
  readonly settle: Command<LockTable, Settlement, boolean>;
  /** Allocates more tokens to a cached grant. Returns `null` if the grant has ended. */
  readonly refill: Command<LockTable, TenureName, TokenBlock | null>;
  /** Asks clients whether they are using these cached grants. Returns how many were asked. */
  readonly survey: Command<LockTable, readonly KeptTenure[], number>;
  /**
   * Asks caching clients whether they are using what this request waits for. `true` means that a notification follows.
   */
  readonly inquire: Command<LockTable, Request, boolean>;
  /** Claims a `runOnce` key. Returns `false` if another claim on it has not expired. */
  readonly once: Command<LockTable, OnceClaim, boolean>;
};

/** The queries of the lock machine. */
export type LockQueries = {
  /** Lists the holders and waiters that the caller may read, one page at a time. */
  readonly list: Query<LockTable, ListCursor, ListPage>;
};

/** These commands only end the caller's own grants and requests, so they need no right and work at the quota. */
const GIVES_BACK: CommandDeclaration<Request> = { names: () => [], grows: false };

/** These commands act on a request that is already stored. */
const CONTINUES: CommandDeclaration<Request> = { names: ({ name }) => [shownName(name)], grows: false };

/**
 * The replicated lock machine. Give it to every replica of a cluster that serves locks, alone or beside other machines.
 *
 * @example
 * ```ts
 * const replica = await startReplica({ id: "a", cluster, machine: locks, storage, transport });
 * ```
 */
export const locks: Machine<"locks", LockTable, LockCommands, LockQueries, LockNotice> = /* @__PURE__ */ defineLocks();

/** A function, so that bundlers can drop the machine from programs that only use the client. */
function defineLocks(): Machine<"locks", LockTable, LockCommands, LockQueries, LockNotice> {
  return defineMachine({
    ...LOCK_MACHINE,
    init: () => new LockTable(),
    commands: {
      acquire: command(acquisitionSchema, (table, wanted, ctx) => acquire(table, ctx.session, wanted, at(ctx)), {
        names: ({ name, how }) => [how === "steal" ? { admin: true } : shownName(name)],
      }),
      acquireAll: command(groupAcquisitionSchema, (table, all, ctx) => acquireAll(table, ctx.session, all, at(ctx)), {
        names: ({ names }) => names.map(shownName),
      }),
      release: command(tenureSchema, (table, tenure, ctx) => release(table, ctx.session, tenure, at(ctx)), GIVES_BACK),
      cancel: command(requestSchema, (table, request, ctx) => cancel(table, ctx.session, request, at(ctx)), GIVES_BACK),
      settle: command(
        settlementSchema,
        (table, tenure, ctx) => settle(table, ctx.session, tenure, at(ctx)),
        GIVES_BACK,
      ),
      refill: command(tenureSchema, (table, tenure, ctx) => refill(table, ctx.session, tenure, at(ctx)), CONTINUES),
      survey: command(surveySchema, (table, tenures, ctx) => survey(table, tenures, at(ctx)), {
        // `query` and `observe` send this command, so the right to read is enough.
        names: (tenures) => tenures.map(({ name }) => ({ name: shownName(name), mode: "read" as const })),
        grows: false,
      }),
      inquire: command(
        requestSchema,
        (table, request, ctx) => inquire(table, ctx.session, request, at(ctx)),
        CONTINUES,
      ),
      once: command(onceSchema, (table, claim, ctx) => table.once.claim(claim, ctx.now), { names: ({ key }) => [key] }),
    },
    queries: {
      list: query(cursorSchema, listPage, {
        // Cursors that the listing returns are always readable. A caller that starts at any other name is asking about
        // that lock, as `observe` does, and an empty page would wrongly tell it that the lock is free.
        names: ({ name }) => (name === "" ? [] : [shownName(name)]),
      }),
    },
    gauges: (table) => [
      { name: "held", value: table.held },
      { name: "waiters", value: table.waiters },
      { name: "once_claims", value: table.once.size, limit: MAX_CLAIMS },
      ...table.waits.gauges("wait_ms"),
      ...table.holds.gauges("hold_ms"),
    ],
    notices: outstandingNotices,
    sessionEnded: (table, session, ctx) => endSession(table, session, ctx.isLost, at(ctx)),
    deadline: (table) => earlier(table.once.deadline, table.deadline),
    tick: (table, ctx) => {
      table.once.tick(ctx.now);
      timeIsUp(table, at(ctx));
    },
    snapshot: sliceTable,
    restore: restoreTable,
  });
}

function earlier(one: number | undefined, other: number | undefined): number | undefined {
  if (one === undefined || other === undefined) return one ?? other;
  return Math.min(one, other);
}

function at(ctx: StepContext): At {
  return { now: ctx.now, seqno: ctx.viewstamp.seqno, notify: (session, notice) => ctx.notify(session, notice) };
}
