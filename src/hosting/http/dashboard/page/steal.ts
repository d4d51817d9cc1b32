/**
 * The confirmation before a lock is stolen. It shows the lock as it was when the operator clicked.
 * @module
 */
import { h } from "preact";
import type { LockRequest, LockRow, Stolen } from "../api.ts";
import { Confirm } from "./confirm.ts";
import { duration, plural } from "./format.ts";
import { el, userBlock, userText, type View } from "./html.ts";
import { type Origin, originText } from "./origins.ts";
import { send } from "./send.ts";

export interface StealProps {
  readonly lock: LockRow;
  /** That of its first holder. */
  readonly origin: Origin;
  readonly onClose: () => void;
}

export function holderText({ owner, session }: Pick<LockRequest, "owner" | "session">): View {
  return owner === "" ? `session ${session}` : userText(owner);
}

export function StealDialog({ lock, origin, onClose }: StealProps): View {
  const { name, holders, waiterCount, newestToken } = lock;
  const holder = holders[0]!;
  const endsDelay = holder.availableInMs !== undefined;
  const steal = { name, newestToken, endsDelay, cachedBy: holder.isCached ? holder.session : undefined };
  return h(Confirm, {
    title: "Steal this lock?",
    content: [
      userBlock(name),
      el(
        "p",
        el("b", holderText(holder)),
        holder.owner === "" && (origin.address ?? origin.subject) && [" (", originText(origin), ")"],
        holdingOf(lock, holder),
        waiterCount > 0 ? "The first waiter gets it next." : "Nobody is waiting, so it becomes free.",
        holder.mode === "shared" && " A holder that joins from now on keeps it.",
      ),
      el(
        "p.dim",
        endsDelay
          ? "The delay is there so that the former holder's late writes arrive first."
          : "The holder is notified, but may keep working for a moment.",
        " Only fencing tokens stop its writes.",
      ),
    ],
    action: "Steal lock",
    change: async () => outcomeOf(name, await send("steal", steal)),
    // No token tells a second try whether the client has taken the lock again.
    mayDouble: () => holder.isCached,
    outdatedText: endsDelay
      ? "This delay has ended, so nothing was stolen."
      : "This client no longer holds the lock with that token, so nothing was stolen.",
    onClose,
  });
}

function outcomeOf(name: string, { isStolen, spared }: Stolen): View {
  if (!isStolen) return false;
  const lock = el("b.mono", userText(name));
  if (!spared?.total) return ["Stole and released ", lock, "."];
  const names = spared.rows.map((holder, at) => [at > 0 && ", ", el("b", holderText(holder))]);
  const more = spared.total > names.length && ` and ${plural(spared.total - names.length, "other holder")}`;
  return ["Stole ", lock, " from the holders that were shown. It is still held by ", names, more, "."];
}

function holdingOf({ holderCount }: LockRow, { ageMs, token, isCached, availableInMs }: LockRequest): string {
  if (availableInMs !== undefined)
    return ` has lost it, and its delay lasts ${duration(availableInMs)} more. This ends the delay. `;
  if (isCached) return ` has had it cached for ${duration(ageMs)}, and loses it even if it is using it now. `;
  const others =
    holderCount > 1 ? `, and shares it with ${plural(holderCount - 1, "other holder")}. All of them lose it` : "";
  return ` has held it for ${duration(ageMs)} with token ${token}${others}. `;
}
