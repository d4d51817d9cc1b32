/**
 * Executes the system machine's `call`: a command of any machine and the record of a job's step, in one entry
 * (docs/internals/jobs.md#calling-a-machine). Its replies are part of the format.
 * @module
 */

import * as v from "valibot";
import { parseInput, replicatedIssueText } from "../../kernel/machine/checks/input.ts";
import { type Executor, tryDecodeCall } from "../../kernel/machine/contracts/interceptor.ts";
import type { Participants } from "../../kernel/machine/contracts/participants.ts";
import { NO_DATE } from "../../kernel/machine/runner/calls.ts";
import type { CallAccess, Need } from "../../kernel/protocol/access.ts";
import { type Call, decodeReply, encodeReply } from "../../kernel/protocol/calls.ts";
import { MachineError } from "../../kernel/protocol/errors.ts";
import type { Applied, EntryContext, Notice } from "../../kernel/protocol/machine.ts";
import { SYSTEM_MACHINE } from "../../kernel/protocol/machine-versions.ts";
import type { SessionId } from "../../kernel/protocol/session.ts";
import { JOB_CARRIER } from "../jobs/machine/carrier.ts";
import { CALL_REFUSED, JOB_CALL } from "../jobs/machine/journal/calls.ts";
import { WORK_RESERVE } from "../jobs/machine/quota/shares.ts";
import { callStepSchema } from "../jobs/machine/schemas.ts";
import { COMMIT_LEVELS } from "./levels.ts";

const JOBS = "viewstampJobs";

export const jobCallSchema: v.GenericSchema<{ readonly step: { readonly queue: string }; readonly body: Uint8Array }> =
  v.strictObject({ step: callStepSchema, body: v.instance(Uint8Array) });

/** A command of the jobs machine could end the very attempt that is to record it. */
const NOT_CALLABLE = failure("InvalidInput", "job.call takes a command of kv or of your own machine");
const NO_JOBS = failure("WrongMachine", "job.call needs the built-in viewstampJobs, in version 7 or later");
const REPLY_REFUSED = failure(
  "InvalidInput",
  "its reply is too large or too deep for the job's steps, so the command has changed nothing; return less",
);

const CANNOT_UNDO = encodeReply({
  type: "failed",
  code: "InvalidInput",
  text:
    "job.call needs a machine that can undo a failed command, and nothing was changed; " +
    "keep its state in tables, plain data or VersionedMaps alone, or call the command inside job.step",
});

export function isJobCall(call: Call | undefined): call is Call & { readonly name: typeof JOB_CALL } {
  return call?.machine === SYSTEM_MACHINE && call.name === JOB_CALL && call.version === COMMIT_LEVELS.jobCalls;
}

/** The command that a valid call wraps. */
export function commandIn({ input }: Call): Call | undefined {
  return v.is(jobCallSchema, input) ? tryDecodeCall(input.body) : undefined;
}

/**
 * Machines have no rollback. So the command is the last part that can fail, and its refusal is passed on as it is: it
 * has had no effect, and the worker records it like the error of any step.
 */
export function applyJobCall(
  machines: Executor & Participants,
  call: Call,
  session: SessionId,
  context: EntryContext,
): Applied {
  const notices: Notice[] = [];
  const parsed = parseInput(jobCallSchema, call.input);
  if ("issue" in parsed)
    return { reply: failure("InvalidInput", replicatedIssueText(JOB_CALL, jobCallSchema, parsed.issue)), notices };
  const { step, body } = parsed.value as v.InferOutput<typeof jobCallSchema>;
  const command = tryDecodeCall(body);
  if (command?.machine === JOBS || command?.machine === SYSTEM_MACHINE) return { reply: NOT_CALLABLE, notices };
  const jobs = machines.participant(JOB_CARRIER);
  const journal = jobs?.operations.call(session, step);
  if (jobs === undefined || journal === undefined) return { reply: NO_JOBS, notices };
  if (context.calendarOffset === undefined) return { reply: NO_DATE, notices };

  try {
    const stop = jobs.step(session, context, notices, journal.admit);
    if (stop !== undefined) return { reply: encodeReply({ type: "ok", value: stop }), notices };
  } catch (error) {
    if (!(error instanceof MachineError)) throw error;
    const data = { code: error.code, data: error.data };
    return { reply: encodeReply({ type: "refused", code: CALL_REFUSED, data }), notices };
  }

  let isChecked = false;
  const checked = (bytes: Uint8Array): Uint8Array => {
    const reply = decodeReply(bytes);
    isChecked = true;
    return reply.type !== "ok" || journal.fits(reply.value) ? bytes : REPLY_REFUSED;
  };
  const applied = machines.apply(command, session, { ...context, replyCheck: { checked, cannotUndo: CANNOT_UNDO } });
  for (const notice of applied.notices) notices.push(notice);
  const reply = decodeReply(applied.reply);
  if (reply.type !== "ok") return { ...applied, notices };
  const result = isChecked || journal.fits(reply.value) ? { value: reply.value } : undefined;
  const page = jobs.step(session, context, notices, (ctx) => journal.record(result, ctx));
  return { reply: encodeReply({ type: "ok", value: page }), notices };
}

/** The call needs the rights of its command and of its queue. A command that stores nothing still adds a record. */
export function accessOfJobCall(machines: Executor, { input }: Call): CallAccess {
  // An invalid call changes nothing, and its schema is no secret.
  if (!v.is(jobCallSchema, input)) return { needs: [], grows: false };
  const access = machines.access("command", tryDecodeCall(input.body));
  const queue: Need = { machine: JOBS, mode: "write", name: input.step.queue, isPrefix: false };
  const withQueue = <One extends Pick<CallAccess, "needs">>(one: One): One => ({
    ...one,
    needs: [queue, ...one.needs],
  });
  const { earlier } = access;
  return {
    ...withQueue(access),
    ...(earlier && { earlier: { ...earlier, upTo: earlier.upTo.map(withQueue) } }),
    ...(!access.grows && { grows: true, reserve: WORK_RESERVE }),
  };
}

function failure(code: "InvalidInput" | "WrongMachine", text: string): Uint8Array {
  return encodeReply({ type: "failed", code, text });
}
