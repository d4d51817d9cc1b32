/**
 * The lock machine: the replicated state machine behind the lock service (docs/internals/lock-protocol.md).
 * @module
 */

import * as v from "valibot";
import { withShortcut } from "../../../kernel/machine/checks/input.ts";
import { withHints } from "../../../kernel/machine/contracts/hints.ts";
import { withOperations } from "../../../kernel/machine/contracts/participants.ts";
import { revised } from "../../../kernel/machine/contracts/revisions.ts";
import { builtIn, withOwnParts } from "../../../kernel/machine/definitions/built-in.ts";
import { command, defineMachine, query } from "../../../kernel/machine/definitions/define.ts";
import type {
  Command,
  CommandDeclaration,
  Machine,
  Query,
  StepContext,
} from "../../../kernel/machine/definitions/definition.ts";
import { freeAfterSettling, outstandingNotices, refill, settle, survey } from "./cached-grants.ts";
import type { LockOperations } from "./carrier.ts";
import { grantHeld, releaseAll } from "./commit.ts";
import { endGrants } from "./end-grants.ts";
import { isGrantId, isPlainAcquisition } from "./fast-validation.ts";
import type { FlightFinish, FlightJoin, FlightLeave, FlightLookup, FlightStatus } from "./flight-messages.ts";
import { finishSchema, joinSchema, leaveSchema, lookupSchema } from "./flight-schemas.ts";
import { MAX_FLIGHTS } from "./flights.ts";
import {
  acquisitionSchema,
  grantIdSchema,
  grantsOrDelayToEndSchema,
  grantsToEndSchema,
  groupAcquisitionSchema,
  requestSchema,
  settlementSchema,
  surveySchema,
} from "./input-schemas.ts";
import { LOCK_LEVELS } from "./levels.ts";
import { exclusiveHolder, listPage } from "./list.ts";
import {
  type AcquireAllReply,
  type AcquireReply,
  type Acquisition,
  type CachedGrantId,
  type CancelReply,
  cursorSchema,
  type EndGrantsReply,
  type ExclusiveHolder,
  type GrantId,
  type GrantsToEnd,
  type GroupAcquisition,
  type ListCursor,
  type ListPage,
  LOCK_MACHINE,
  type LockNotice,
  nameSchema,
  type OnceClaim,
  type ReleaseReply,
  type Request,
  type Settlement,
  type TokenBlock,
} from "./messages.ts";
import { shownName } from "./names.ts";
import { MAX_CLAIMS, onceSchema } from "./once.ts";
import { acquire, acquireAll, cancel, endSession, expireDue, hurrySteal, release, willQueue } from "./requests.ts";
import { LOCK_RESERVES } from "./reserves.ts";
import { inquire } from "./revocation.ts";
import { restoreTable, sliceTable, sliceWithRevision } from "./snapshot.ts";
import { type LockStep, LockTable } from "./state.ts";

/** The commands of the lock machine. No command blocks: `acquire` grants, queues or declines at once. */
export type LockCommands = {
  /** Requests a lock. Repeating it with the same `xid` returns the state of that request. */
  readonly acquire: Command<LockTable, Acquisition, AcquireReply>;
  /** Requests several locks atomically. Once granted, each is a separate grant. */
  readonly acquireAll: Command<LockTable, GroupAcquisition, AcquireAllReply>;
  /** Releases a grant. */
  readonly release: Command<LockTable, GrantId, ReleaseReply>;
  /** Cancels a request, whether it is waiting or granted. */
  readonly cancel: Command<LockTable, Request, CancelReply>;
  /** Replaces a cached grant with one grant for each current use. Returns `false` if it was stolen first. */
  readonly settle: Command<LockTable, Settlement, boolean>;
  /** Allocates more tokens to a cached grant. Returns `null` if the grant has ended. */
  readonly refill: Command<LockTable, GrantId, TokenBlock | null>;
  /** Asks clients whether they are using these cached grants. Returns how many were asked. */
  readonly survey: Command<LockTable, readonly CachedGrantId[], number>;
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

/** The commands that version 2 adds. Each is idempotent. */
export type LockCommands2 = {
  /** Joins the flight of a key, or begins one. */
  readonly joinFlight: Command<LockTable, FlightJoin, FlightStatus>;
  /** Stores the result. Returns `false` if the caller is not the runner. */
  readonly finishFlight: Command<LockTable, FlightFinish, boolean>;
  /** Leaves a flight. If the runner leaves without a result, the next caller runs. */
  readonly leaveFlight: Command<LockTable, FlightLeave, void>;
  /** Takes a lock from the holders with these tokens, and from no other. Needs feature level 6. */
  readonly endGrants: Command<LockTable, GrantsToEnd, EndGrantsReply>;
  /** Lets the caller's queued `steal` take the lock without a caching client's answer. Needs feature level 8. */
  readonly hurrySteal: Command<LockTable, Request, void>;
};

/** The queries that version 2 adds. */
export type LockQueries2 = {
  /** The encoded result of a key, or `undefined`. */
  readonly flightResult: Query<LockTable, FlightLookup, Uint8Array | undefined>;
  /** The exclusive holder of a lock, or `undefined`. `observe` subscribes to it. */
  readonly leader: Query<LockTable, string, ExclusiveHolder | undefined>;
  /** A number that grows whenever a lock changes. Subscribe to it to know when to list. */
  readonly revision: Query<LockTable, undefined, number>;
};

/**
 * The type of `locks`. A session that calls `joinFlight` also gets a `FlightNotice`, which handlers of `LockNotice` can
 * ignore.
 */
export type LockMachine = Machine<
  "locks",
  LockTable,
  LockCommands & LockCommands2,
  LockQueries & LockQueries2,
  LockNotice
>;

/** About what the quota counts for a lock with one request. */
const REQUEST_MEMORY = 750;

/** These commands only end the caller's own grants and requests, so they need no right and work at the quota. */
const RELEASES: CommandDeclaration<Request> = { names: () => [], grows: false };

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
export const locks: LockMachine = /* @__PURE__ */ defineVersion2();

/** A function, so that bundlers can drop the machine from programs that only use the client. */
function defineVersion2(): LockMachine {
  const previous = defineVersion1();
  const names = ({ name }: { readonly name: string }): string[] => [name];
  const machine = defineMachine({
    ...LOCK_MACHINE,
    previous,
    // Version 1 does not store the revision, so replicas may have different values until this migration.
    migrate: (table) => Object.assign(table, { revision: 0 }),
    init: () => new LockTable(),
    commands: {
      ...previous.commands,
      joinFlight: withHints(
        command(joinSchema, (table: LockTable, join, ctx) => table.flights.join(join, ctx, resultTime(table, ctx)), {
          names,
        }),
        { reserve: LOCK_RESERVES.data },
      ),
      finishFlight: withHints(
        command(
          finishSchema,
          (table: LockTable, finish, ctx) => table.flights.finish(finish, ctx, resultTime(table, ctx)),
          { names },
        ),
        { reserve: LOCK_RESERVES.data },
      ),
      leaveFlight: command(leaveSchema, (table, leave, ctx) => table.flights.leave(leave, ctx), RELEASES),
      endGrants: revised([
        { since: LOCK_LEVELS.stealByToken, handler: ending(grantsToEndSchema), isInherited: true },
        { since: LOCK_LEVELS.endOfDelay, handler: ending(grantsOrDelayToEndSchema), isInherited: true },
      ]),
      hurrySteal: revised([{ since: LOCK_LEVELS.hurriedSteals, handler: hurrying(), isInherited: true }]),
    },
    queries: {
      ...previous.queries,
      leader: query(nameSchema, exclusiveHolder, { names: (name) => [shownName(name)] }),
      revision: query(v.undefined(), (table) => table.revision, { names: () => [] }),
      flightResult: query(lookupSchema, (table, lookup, ctx) => table.flights.result(lookup, resultTime(table, ctx)), {
        names,
      }),
    },
    gauges: (table) => [
      ...previous.gauges!(table),
      { name: "flights", value: table.flights.size, limit: MAX_FLIGHTS },
      { name: "flight_callers", value: table.flights.callers },
    ],
    notices: (table, session) => [...previous.notices!(table, session), ...table.flights.notices(session)],
    sessionEnded: (table, session, ctx) => {
      previous.sessionEnded!(table, session, ctx);
      table.flights.endSession(session, ctx);
    },
    deadline: (table) =>
      earlier(previous.deadline!(table), dueAt(table.flights.deadline, table.downtimeMs + table.unprovedMs)),
    tick: (table, ctx) => {
      previous.tick!(table, ctx);
      table.flights.tick(resultTime(table, ctx));
    },
    snapshot: sliceWithRevision,
    restore: restoreTable,
  });
  // Only ticks of feature level 5 bring downtime, so this version executes every older log as it was released.
  const counting = withOwnParts(machine as LockMachine, {
    countDowntime: (table, ms) => void ((table as LockTable).downtimeMs += ms),
    unproved: {
      since: LOCK_LEVELS.outagesOfResults,
      count: (table, ms) => void ((table as LockTable).unprovedMs += ms),
    },
  });
  return builtIn(counting, 2);
}

/** The released version. Its replies, notifications and snapshots must never change. */
function defineVersion1(): Machine<"locks", LockTable, LockCommands, LockQueries, LockNotice> {
  withShortcut(acquisitionSchema, isPlainAcquisition);
  withShortcut(grantIdSchema, isGrantId);
  return defineMachine({
    name: "locks",
    version: 1,
    init: () => new LockTable(),
    commands: {
      acquire: withHints(
        command(acquisitionSchema, (table: LockTable, wanted, ctx) => acquire(table, ctx.session, wanted, at(ctx)), {
          names: ({ name, how }) => [how === "steal" ? { admin: true } : shownName(name)],
        }),
        { canWait: willQueue, reserve: LOCK_RESERVES.requests },
      ),
      acquireAll: withHints(
        command(groupAcquisitionSchema, (table: LockTable, all, ctx) => acquireAll(table, ctx.session, all, at(ctx)), {
          names: ({ names }) => names.map(shownName),
        }),
        { reserve: LOCK_RESERVES.requests, overhead: groupOverhead },
      ),
      release: withOperations(
        command(grantIdSchema, (table: LockTable, grant, ctx) => release(table, ctx.session, grant, at(ctx)), RELEASES),
        operationsOf,
      ),
      cancel: command(requestSchema, (table, request, ctx) => cancel(table, ctx.session, request, at(ctx)), RELEASES),
      settle: withHints(
        command(settlementSchema, (table: LockTable, grant, ctx) => settle(table, ctx.session, grant, at(ctx)), {
          names: () => [],
          grows: ({ uses }) => uses.length > 1,
        }),
        // A client whose `settle` is refused must take the lock from its holders. The quota's reserve prevents that
        // when the cluster is full.
        { freeInSession: freeAfterSettling, reserve: LOCK_RESERVES.held },
      ),
      refill: command(grantIdSchema, (table, grant, ctx) => refill(table, ctx.session, grant, at(ctx)), CONTINUES),
      survey: command(surveySchema, (table, grants, ctx) => survey(table, grants, at(ctx)), {
        // `query` and `observe` send this command, so the right to read is enough.
        names: (grants) => grants.map(({ name }) => ({ name: shownName(name), mode: "read" as const })),
        grows: false,
      }),
      inquire: command(
        requestSchema,
        (table, request, ctx) => inquire(table, ctx.session, request, at(ctx)),
        CONTINUES,
      ),
      once: withHints(
        command(onceSchema, (table: LockTable, claim, ctx) => table.once.claim(claim, claimTime(table, ctx)), {
          names: ({ key }) => [key],
        }),
        { reserve: LOCK_RESERVES.data },
      ),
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
    deadline: (table) => earlier(dueAt(table.once.deadline, table.downtimeMs), table.deadline),
    tick: (table, ctx) => {
      table.once.tick(claimTime(table, ctx));
      expireDue(table, at(ctx));
    },
    snapshot: sliceTable,
    restore: restoreTable,
  });
}

function operationsOf(table: LockTable): LockOperations {
  return {
    isHeld: (holding) => grantHeld(table, holding) !== undefined,
    release: (holdings, ctx) => releaseAll(table, holdings, at(ctx)),
  };
}

function groupOverhead(_: LockTable, input: unknown): number {
  const { names } = Object(input);
  return Array.isArray(names) ? names.length * REQUEST_MEMORY : 0;
}

/** The clock of claims. Unlike that of locks, it counts proved downtime. */
function claimTime(table: LockTable, { now }: { readonly now: number }): number {
  return now + table.downtimeMs;
}

/** The clock of results, which also counts outages by the date. A result that ends early is only computed again. */
function resultTime(table: LockTable, ctx: { readonly now: number }): number {
  return claimTime(table, ctx) + table.unprovedMs;
}

/** Converts the time of a clock that is `aheadMs` ahead to replicated time. */
function dueAt(time: number | undefined, aheadMs: number): number | undefined {
  return time === undefined ? undefined : time - aheadMs;
}

function earlier(one: number | undefined, other: number | undefined): number | undefined {
  if (one === undefined || other === undefined) return one ?? other;
  return Math.min(one, other);
}

function hurrying(): LockCommands2["hurrySteal"] {
  return command(requestSchema, (table: LockTable, steal, ctx) => hurrySteal(table, ctx.session, steal, at(ctx)), {
    names: () => [{ admin: true }],
    grows: false,
  });
}

function ending(schema: v.GenericSchema<GrantsToEnd>): LockCommands2["endGrants"] {
  return command(schema, (table: LockTable, named, ctx) => endGrants(table, named, at(ctx)), {
    names: () => [{ admin: true }],
    grows: false,
  });
}

function at(ctx: StepContext & Pick<LockStep, "hasLevel">): LockStep {
  return { now: ctx.now, seqno: ctx.viewstamp.seqno, notify: ctx.notify, hasLevel: ctx.hasLevel };
}
