/**
 * How a node tells the primary whose call it forwards (docs/internals/messages.md#the-subject).
 * @module
 */
import { FORWARDED_FOR } from "../../../kernel/client/contract.ts";
import { declaresAllow } from "../../../kernel/machine/definitions/allow.ts";
import { isBuiltIn } from "../../../kernel/machine/definitions/built-in.ts";
import type { CallerIdentity } from "../../../kernel/protocol/allow.ts";
import { SYSTEM_MACHINE } from "../../../kernel/protocol/machine-versions.ts";
import { UNKNOWN_SUBJECT } from "../../../kernel/protocol/subject.ts";
import type { HttpNode } from "../../../kernel/replica/monitor.ts";

/** The options for a call of this machine. A visitor is always named, or the call would pass for the node's. */
export function forwarding(node: HttpNode, machine: string, caller: CallerIdentity): object | undefined {
  if (caller.subject === UNKNOWN_SUBJECT) return undefined;
  return caller.subject === null || mayAskWhoCalls(node, machine) ? { [FORWARDED_FOR]: caller } : undefined;
}

/** A commit can reach a user's machine that has borrowed the calls of a built-in one. */
function mayAskWhoCalls({ machines }: HttpNode, machine: string): boolean {
  if (machine === SYSTEM_MACHINE) return machines.some(declaresAllow);
  return machines.some((one) => one.name === machine && !isBuiltIn(one));
}
