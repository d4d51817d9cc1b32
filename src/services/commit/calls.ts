/**
 * The system machine's `commit` as it is logged, and its refusals
 * (docs/internals/lock-protocol.md#commits-across-machines).
 * @module
 */

import { MachineError, ViewstampError } from "../../kernel/protocol/errors.ts";
import type { AddInput } from "../jobs/machine/calls.ts";
import { errorOf as jobsErrorOf } from "../jobs/machine/refusals.ts";
import type { Completion } from "../jobs/machine/schemas.ts";
import type { KvTransaction } from "../kv/calls.ts";
import { errorOf as kvErrorOf } from "../kv/refusals.ts";
import type { Holding } from "../locks/machine/carrier.ts";
import { shownName } from "../locks/machine/names.ts";

export const COMMIT_CALL = "commit";

/** The limit on the locks, and on the jobs, of one commit. */
export const MAX_COMMIT_ITEMS = 1000;

/** The fields that a caller may give. */
export const COMMIT_FIELDS: readonly string[] = ["holding", "checks", "writes", "jobs", "release"];

export interface CommitInput extends KvTransaction {
  readonly holding?: readonly Holding[] | undefined;
  readonly jobs?: readonly AddInput[] | undefined;
  readonly outcome?: Completion | undefined;
}

type Refusal =
  | { readonly code: "~LockNotHeld"; readonly name: string }
  | { readonly code: "~LeaseNotHeld" | "Fenced" }
  | { readonly code: "~NoParticipant"; readonly machine: string };

export function refusal({ code, ...data }: Refusal): MachineError {
  return new MachineError(code, data);
}

export function errorOf(error: MachineError): Error {
  const refused = { ...(error.data as object), code: error.code } as Refusal;
  switch (refused.code) {
    case "~LockNotHeld":
      return notHeld(shownName(refused.name));
    case "~LeaseNotHeld":
      return fenced("a lease has expired, was stolen or was released; acquire the lock again");
    case "~NoParticipant":
      return new ViewstampError(
        "WrongMachine",
        `this commit needs the built-in machine "${refused.machine}", which the cluster lacks, or runs in an older or changed version`,
        { data: { machine: refused.machine } },
      );
    case "Fenced":
      // Both machines have this code.
      return ("queue" in refused ? jobsErrorOf(error) : kvErrorOf(error)) ?? error;
    default:
      return kvErrorOf(error) ?? jobsErrorOf(error) ?? error;
  }
}

export function notHeld(name: string): ViewstampError {
  return fenced(`the lock ${JSON.stringify(name.slice(0, 80))} is no longer held; acquire it again`, { name });
}

export function fenced(why: string, data: Record<string, unknown> = {}): ViewstampError {
  return new ViewstampError("Fenced", `nothing was committed, because ${why}`, { data });
}
