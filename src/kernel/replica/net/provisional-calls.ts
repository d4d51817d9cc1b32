/**
 * Remembers whether a connection has made a call that a pending upgrade will forbid. A new machine version may have
 * stricter access rules. The old rules apply while the upgrade is *on hold* (delayed to allow a rollback). When the
 * hold ends, the node closes such a connection, so that its calls are authorized again.
 * @module
 */
import type { Verdict } from "../../auth/verdict.ts";
import type { VersionsOnHold } from "../../protocol/access.ts";

export class ProvisionalCalls {
  readonly onHold: VersionsOnHold;
  /** For each machine, the newest version whose rules allow the calls that this client has made. */
  #allowedUpTo: Map<string, number> | undefined;

  constructor(onHold: VersionsOnHold) {
    this.onHold = onHold;
  }

  /** Whether a call was allowed only because of a hold that has ended since. The call may still be queued. */
  get hasOutlivedHold(): boolean {
    return this.#allowedUpTo?.entries().some(([machine, version]) => this.onHold.limitOf(machine) !== version) ?? false;
  }

  /** Records a `whileOnHold` verdict. Returns the code and text if the verdict is a refusal. */
  follow(verdict: Verdict): Pick<Verdict & { readonly type: "refused" }, "code" | "text"> | undefined {
    if (verdict.type === "whileOnHold") (this.#allowedUpTo ??= new Map()).getOrInsert(verdict.machine, verdict.version);
    return verdict.type === "refused" ? { code: verdict.code, text: verdict.text } : undefined;
  }
}
