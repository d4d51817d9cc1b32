/**
 * Decides whether a caller may make a call, over a connection or over HTTP.
 *
 * During an upgrade, a call must pass the access rules of every machine version that might execute it. A new version
 * may be *on hold*, to leave time for a rollback. It executes nothing then, so its rules do not count yet. Some calls
 * pass only for that reason. When the hold ends, the node closes their connections. If they came over HTTP, the node
 * lets them finish before it agrees to upgrade.
 * @module
 */
import type { CallAccess, VersionsOnHold } from "../protocol/access.ts";
import { type CallerIdentity, EXCLUSION_TEXTS } from "../protocol/allow.ts";
import { NOT_ALLOWED_PREFIX } from "../protocol/calls.ts";
import { ViewstampError } from "../protocol/errors.ts";
import type { MachineIntake } from "../protocol/machine.ts";
import { UNKNOWN_SUBJECT } from "../protocol/subject.ts";
import type { Principal } from "./credentials.ts";
import { forbiddenText, invalidInputText, missingRight, unknownCallText } from "./rights.ts";

export type Verdict =
  | { readonly type: "allowed" }
  /** Allowed only up to this version of the machine. A later version, which is on hold, would refuse the caller. */
  | { readonly type: "whileOnHold"; readonly machine: string; readonly version: number }
  | { readonly type: "refused"; readonly code: "FORBIDDEN" | "INVALID" | "BUSY"; readonly text: string };

const ALLOWED: Verdict = { type: "allowed" };

const CANNOT_TELL: Verdict = {
  type: "refused",
  code: "BUSY",
  text: "this node is not a member yet, and cannot tell which version's rules apply to the call: try again, or ask another node",
};

const NOT_FORWARDED: Verdict = {
  type: "refused",
  code: "BUSY",
  text: "the node that forwarded this call is too far behind to say whose it is: try again, or ask another node",
};

/** Checks the handler's `allow` rule. Unlike rights, it also applies to admins, and on a node without a secret. */
export function verdictByAllow(
  machine: Pick<MachineIntake, "exclusions">,
  body: Uint8Array,
  caller: CallerIdentity,
  onHold: VersionsOnHold,
): Verdict {
  let verdict = ALLOWED;
  for (const { machine: name, version, isRunning, audience } of machine.exclusions(body, caller)) {
    if (caller.subject === UNKNOWN_SUBJECT) return NOT_FORWARDED;
    const limit = isRunning ? version : onHold.limitOf(name);
    if (limit === undefined) return CANNOT_TELL;
    if (limit >= version)
      return { type: "refused", code: "FORBIDDEN", text: NOT_ALLOWED_PREFIX + EXCLUSION_TEXTS[audience] };
    verdict = { type: "whileOnHold", machine: name, version: limit };
  }
  return verdict;
}

/** Converts a refusal to the error that the node's own interfaces, such as the HTTP API, report. */
export function errorOfVerdict({ code, text }: Verdict & { readonly type: "refused" }): ViewstampError {
  if (text.startsWith(NOT_ALLOWED_PREFIX))
    return new ViewstampError("NotAllowed", text.slice(NOT_ALLOWED_PREFIX.length));
  return new ViewstampError(code === "INVALID" ? "InvalidInput" : code === "BUSY" ? "Busy" : "Forbidden", text);
}

/** Checks the caller's rights against the rights that the call needs. */
export function verdictOn({ subject, rights }: Principal, access: CallAccess, onHold: VersionsOnHold): Verdict {
  let missing = missingRight(rights, access.needs);
  if (missing === undefined) return ALLOWED;
  if (access.earlier !== undefined) {
    const { machine, upTo } = access.earlier;
    const limit = onHold.limitOf(machine);
    const earlier = limit === undefined ? upTo[0] : upTo.find(({ version }) => version === limit);
    if (earlier !== undefined) {
      const lacking = missingRight(rights, earlier.needs);
      if (lacking === undefined)
        return limit === undefined ? CANNOT_TELL : { type: "whileOnHold", machine, version: limit };
      if (!earlier.isInvalid) missing = lacking;
    }
  }
  const invalid = invalidInputText(rights, access);
  if (invalid !== undefined) return { type: "refused", code: "INVALID", text: invalid };
  const cause = missing === "admin" ? access.mistake : unknownCallText(rights, access);
  return { type: "refused", code: "FORBIDDEN", text: cause ?? forbiddenText(subject, missing) };
}
