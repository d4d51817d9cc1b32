/**
 * Executes the system machine's `commit` (docs/internals/lock-protocol.md#commits-across-machines). Its replies are
 * part of the format.
 * @module
 */

import * as v from "valibot";
import { issueText, parseInput, replicatedIssueText } from "../../kernel/machine/checks/input.ts";
import type { Executor, QueryRequest, Reached } from "../../kernel/machine/contracts/interceptor.ts";
import type { Carrier, Participant, Participants } from "../../kernel/machine/contracts/participants.ts";
import type { CallKind } from "../../kernel/machine/definitions/access.ts";
import { FAILED, NO_DATE } from "../../kernel/machine/runner/calls.ts";
import { exceptionOf } from "../../kernel/machine/runner/exception.ts";
import type { CallAccess, Need } from "../../kernel/protocol/access.ts";
import { type Call, encodeReply } from "../../kernel/protocol/calls.ts";
import { MachineError } from "../../kernel/protocol/errors.ts";
import type { Applied, EntryContext, Notice, Tick } from "../../kernel/protocol/machine.ts";
import { SYSTEM_MACHINE } from "../../kernel/protocol/machine-versions.ts";
import type { SessionId } from "../../kernel/protocol/session.ts";
import { JOB_CARRIER } from "../jobs/machine/carrier.ts";
import { keepsIds } from "../jobs/machine/quota/claims.ts";
import type { AddedJobs } from "../jobs/machine/quota/figures.ts";
import { WORK_RESERVE } from "../jobs/machine/quota/shares.ts";
import { addSchema2, addSchema6, addSchema7, completionSchema2, completionSchema7 } from "../jobs/machine/schemas.ts";
import { KV_CARRIER } from "../kv/carrier.ts";
import { KV_LEVELS } from "../kv/levels.ts";
import { statedTransactionFields, transactionFields } from "../kv/schemas.ts";
import { transactionGrows } from "../kv/state.ts";
import { LOCK_CARRIER } from "../locks/machine/carrier.ts";
import { shownName } from "../locks/machine/names.ts";
import { COMMIT_CALL, type CommitInput, MAX_COMMIT_ITEMS, refusal } from "./calls.ts";
import { accessOfJobCall, applyJobCall, commandIn, isJobCall } from "./job-call.ts";
import { COMMIT_LEVELS } from "./levels.ts";

/** Schema libraries quote the input, and a refusal must fit in one short message. */
const MAX_ISSUE_LENGTH = 1000;

const holdingSchema = v.strictObject({
  name: v.string(),
  session: v.string(),
  token: v.bigint(),
  release: v.boolean(),
});
const commitSchema = schemaWith(statedTransactionFields, addSchema7, completionSchema7);
const untaggedSchema = schemaWith(statedTransactionFields, addSchema6);
/** For clusters without `statedLifetimes` and `backoffInCommit`. */
const earlierSchema = schemaWith(transactionFields, addSchema2);

function schemaWith(
  fields: typeof transactionFields,
  job: typeof addSchema2,
  completion: typeof completionSchema2 = completionSchema2,
): v.GenericSchema<CommitInput> {
  return v.strictObject({
    holding: v.optional(v.pipe(v.array(holdingSchema), v.maxLength(MAX_COMMIT_ITEMS))),
    ...fields,
    jobs: v.optional(v.pipe(v.array(job), v.maxLength(MAX_COMMIT_ITEMS))),
    outcome: v.optional(completion),
  });
}

function schemaAt(level: number): v.GenericSchema<CommitInput> {
  if (level >= COMMIT_LEVELS.tagsInCommit) return commitSchema;
  return level < KV_LEVELS.statedLifetimes ? earlierSchema : untaggedSchema;
}

const COMMIT_VERSIONS: readonly number[] = [COMMIT_LEVELS.commit, COMMIT_LEVELS.backoffInCommit];

const NOT_DONE = encodeReply({ type: "ok", value: { done: false, version: 0, jobs: [] } });

export function isCommit(call: Call | undefined): call is Call & { readonly name: typeof COMMIT_CALL } {
  return call?.machine === SYSTEM_MACHINE && call.name === COMMIT_CALL && COMMIT_VERSIONS.includes(call.version);
}

/** Stands in front of all machines, and passes on everything but commits and the calls of jobs. */
export class CommitExecutor implements Executor {
  readonly #inner: Executor & Participants;
  readonly #featureLevel: () => number;

  constructor(inner: Executor & Participants, featureLevel: () => number) {
    this.#inner = inner;
    this.#featureLevel = featureLevel;
  }

  apply(call: Call | undefined, session: SessionId, context: EntryContext): Applied {
    if (isJobCall(call) && this.#featureLevel() >= call.version)
      return applyJobCall(this.#inner, call, session, context);
    // Before the upgrade, the reply must be the generic refusal that older releases give.
    if (!isCommit(call) || this.#featureLevel() < call.version) return this.#inner.apply(call, session, context);
    const notices: Notice[] = [];
    const schema = schemaAt(this.#featureLevel());
    const parsed = parseInput(schema, call.input);
    if ("issue" in parsed) {
      const text = replicatedIssueText(COMMIT_CALL, schema, parsed.issue);
      return { reply: encodeReply({ type: "failed", code: "InvalidInput", text }), notices };
    }
    try {
      return { reply: this.#commit(parsed.value as CommitInput, session, context, notices), notices };
    } catch (error) {
      if (!(error instanceof MachineError)) return { reply: FAILED, notices, thrown: exceptionOf(error) };
      return { reply: encodeReply({ type: "refused", code: error.code, data: error.data }), notices };
    }
  }

  /**
   * Machines have no rollback. So `transact`, which is atomic, is the last part that can fail and the first that
   * writes.
   */
  #commit(input: CommitInput, session: SessionId, context: EntryContext, notices: Notice[]): Uint8Array {
    const { holding = [], checks = [], writes = [], jobs = [], outcome } = input;
    const locks = holding.length > 0 ? this.#participant(LOCK_CARRIER) : undefined;
    const store = checks.length + writes.length > 0 ? this.#participant(KV_CARRIER) : undefined;
    const queues = jobs.length > 0 || outcome !== undefined ? this.#participant(JOB_CARRIER) : undefined;
    if (queues !== undefined && context.calendarOffset === undefined) return NO_DATE;

    for (const one of holding) {
      const isHeld = locks?.operations.isHeld(one) === true && (!one.release || one.session === session);
      if (!isHeld) throw refusal({ code: "~LockNotHeld", name: one.name });
    }
    const complete = outcome && queues?.operations.completion(session, outcome);
    const pending = queues?.operations.pending();
    for (const job of jobs) pending?.add(job);
    const isWritten = store?.step(session, context, notices, (ctx) => store.operations.transact(input, ctx));
    if (isWritten === false) return NOT_DONE;

    const added = queues?.step(session, context, notices, (ctx) => {
      const inserted = pending?.insert(ctx);
      complete?.(ctx);
      return inserted;
    });
    const released = holding.filter(({ release }) => release);
    if (released.length > 0) locks?.step(session, context, notices, (ctx) => locks.operations.release(released, ctx));
    return encodeReply({ type: "ok", value: { done: true, version: context.viewstamp.seqno, jobs: added ?? [] } });
  }

  #participant<Operations>(carrier: Carrier<Operations>): Participant<Operations> {
    const participant = this.#inner.participant(carrier);
    if (participant === undefined) throw refusal({ code: "~NoParticipant", machine: carrier.machine });
    return participant;
  }

  access(kind: CallKind, call: Call | undefined): CallAccess {
    if (kind === "command" && isJobCall(call)) return accessOfJobCall(this.#inner, call);
    if (kind !== "command" || !isCommit(call)) return this.#inner.access(kind, call);
    const parsed = parseInput(commitSchema, call.input);
    // An invalid commit changes nothing, and its schema is no secret.
    return "issue" in parsed ? { needs: [], grows: false } : accessOf(parsed.value as CommitInput);
  }

  /** A user's machine may have borrowed the command that carries a part of the commit. */
  reaches(call: Call | undefined): readonly Reached[] {
    if (isJobCall(call)) return this.#inner.reaches(commandIn(call));
    if (!isCommit(call)) return this.#inner.reaches(call);
    const { holding, checks, writes, jobs, outcome } = Object(call.input);
    return [
      ...(holding?.length > 0 ? [LOCK_CARRIER] : []),
      ...(checks?.length > 0 || writes?.length > 0 ? [KV_CARRIER] : []),
      ...(jobs?.length > 0 || outcome !== undefined ? [JOB_CARRIER] : []),
    ].map(({ machine, command }) => ({ machine, name: command, version: 1 }));
  }

  /**
   * Clients lack the schema, and a replicated reply cannot quote its library. So the primary explains invalid input.
   */
  refusal(call: Call | undefined): string | undefined {
    if (isJobCall(call)) return this.#inner.refusal(commandIn(call));
    if (!isCommit(call)) return this.#inner.refusal(call);
    const parsed = parseInput(commitSchema, call.input);
    return "issue" in parsed ? issueText(COMMIT_CALL, parsed.issue).slice(0, MAX_ISSUE_LENGTH) : undefined;
  }

  query(call: Call | undefined, request: QueryRequest): Uint8Array {
    return this.#inner.query(call, request);
  }

  endSession(session: SessionId, isLost: boolean, context: EntryContext): readonly Notice[] {
    return this.#inner.endSession(session, isLost, context);
  }

  tick(context: EntryContext, tick: Tick): readonly Notice[] {
    return this.#inner.tick(context, tick);
  }

  outstanding(session: SessionId): readonly Uint8Array[] {
    return this.#inner.outstanding(session);
  }
}

function accessOf(input: CommitInput): CallAccess {
  const { holding = [], checks = [], writes = [], jobs = [], outcome } = input;
  const queues = jobs.map(({ queue }) => queue);
  const needs = [
    ...holding.map(({ name }) => need("locks", "write", shownName(name))),
    ...checks.map(({ key }) => need("kv", "read", key)),
    ...writes.map(({ key }) => need("kv", "write", key)),
    ...queues.concat(outcome?.queue ?? []).map((queue) => need("viewstampJobs", "write", queue)),
  ];
  const grows = jobs.length > 0 || transactionGrows(input);
  const access: CallAccess = { needs, grows, ...(outcome && { reserve: WORK_RESERVE }) };
  const additions: AddedJobs = { addsTo: queues, addsFrom: outcome?.queue, keepsIds: keepsIds({ jobs }) };
  return jobs.length === 0 ? access : { ...access, additions };
}

function need(machine: string, mode: "read" | "write", name: string): Need {
  return { machine, mode, name, isPrefix: false };
}
