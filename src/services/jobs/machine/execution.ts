/**
 * What the machine's functions need of a log entry.
 * @module
 */
import { dateOf } from "../../../kernel/machine/definitions/calendar.ts";
import type { QueryContext } from "../../../kernel/machine/definitions/definition.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import type { JobsNotice } from "./calls.ts";
import type { JobsRules } from "./rules.ts";
import type { Job } from "./state/rows.ts";
import type { Tables } from "./state/tables.ts";

export interface Execution {
  readonly tables: Tables;
  /** The rules of the version that executes the entry. */
  readonly rules: JobsRules;
  /** A whole number. It may be lower than in an earlier entry. */
  readonly date: number;
  readonly seqno: number;
  readonly notify: (session: SessionId, notice: JobsNotice) => void;
  /** What is woken at the entry's end. Versions without `wakesAtEnd` wake at once, and have none. */
  readonly wakeUps: WakeUps | undefined;
  /** The jobs whose `onEnd` is applied at the entry's end. */
  readonly ended: Job[];
  /** What is left of `ENTRY_BUDGET`. It is infinite in versions without `boundsEntries`. */
  budget: number;
}

/** Most entries wake no session, so each set is made on first use. */
export interface WakeUps {
  /** By `workerKey`. */
  workers: Set<string> | undefined;
  /** The queues in which a job may have become ready to start. */
  queues: Set<string> | undefined;
}

export function wholeDateOf(ctx: QueryContext): number {
  return Math.floor(dateOf(ctx));
}

/** Enough to read journals. A `drop` has no more. */
export type Reading = Pick<Execution, "tables" | "budget">;
