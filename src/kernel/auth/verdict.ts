/**
 * Decides whether a caller may make a call. Connections and HTTP requests share this rule.
 *
 * A call needs the rights of every version that may execute it. A version that the node holds back cannot, so its
 * `names` do not count. When the hold ends, the node closes the connections that have made such calls, so that they are
 * checked again. It offers the version only when such HTTP requests have ended.
 * @module
 */
import type { CallAccess, HeldVersions } from "../protocol/access.ts";
import type { Principal } from "./credentials.ts";
import { forbiddenText, invalidInputText, missingRight, unknownCallText } from "./rights.ts";

export type Verdict =
  | { readonly type: "allowed" }
  /** The call must not reach a later version of the machine, whose rights the caller lacks. */
  | { readonly type: "whileHeld"; readonly machine: string; readonly version: number }
  | { readonly type: "refused"; readonly code: "FORBIDDEN" | "INVALID" | "BUSY"; readonly text: string };

const ALLOWED: Verdict = { type: "allowed" };

const CANNOT_TELL: Verdict = {
  type: "refused",
  code: "BUSY",
  text: "this node is not a member yet, and cannot tell which version's rights the call needs: try again, or ask another node",
};

export function verdictOn({ subject, rights }: Principal, access: CallAccess, held: HeldVersions): Verdict {
  let missing = missingRight(rights, access.needs);
  if (missing === undefined) return ALLOWED;
  if (access.earlier !== undefined) {
    const { machine, upTo } = access.earlier;
    const limit = held.limitOf(machine);
    const earlier = limit === undefined ? upTo[0] : upTo.find(({ version }) => version === limit);
    if (earlier !== undefined) {
      const lacking = missingRight(rights, earlier.needs);
      if (lacking === undefined)
        return limit === undefined ? CANNOT_TELL : { type: "whileHeld", machine, version: limit };
      if (!earlier.isInvalid) missing = lacking;
    }
  }
  const invalid = invalidInputText(rights, access);
  if (invalid !== undefined) return { type: "refused", code: "INVALID", text: invalid };
  const cause = missing === "admin" ? access.mistake : unknownCallText(rights, access);
  return { type: "refused", code: "FORBIDDEN", text: cause ?? forbiddenText(subject, missing) };
}
