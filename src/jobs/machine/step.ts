/**
 * What the machine's functions need of a log entry.
 * @module
 */
import { dateOf } from "../../machine/calendar.ts";
import type { QueryContext, StepContext } from "../../machine/definition.ts";
import type { SessionId } from "../../protocol/session.ts";
import type { JobsNotice } from "./calls.ts";
import type { Tables } from "./tables.ts";

export interface Step {
  readonly tables: Tables;
  /** The version of the machine that executes the entry. Version 1 is released, and must never change. */
  readonly version: 1 | 2;
  /** A whole number. It may be lower than in an earlier step. */
  readonly date: number;
  readonly seqno: number;
  readonly notify: (session: SessionId, notice: JobsNotice) => void;
}

export function stepOf(tables: Tables, ctx: StepContext, version: 1 | 2 = 2): Step {
  return { tables, version, date: wholeDateOf(ctx), seqno: ctx.viewstamp.seqno, notify: ctx.notify };
}

export function wholeDateOf(ctx: QueryContext): number {
  return Math.floor(dateOf(ctx));
}
