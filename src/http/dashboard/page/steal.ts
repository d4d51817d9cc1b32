/**
 * The confirmation before a lock is stolen. It shows the lock as it was when the operator clicked.
 * @module
 */
import { h } from "preact";
import type { LockRequest, LockRow } from "../api.ts";
import { call } from "./api-client.ts";
import { CHANGE_TIMEOUT_MS, Confirm } from "./confirm.ts";
import { duration, plural } from "./format.ts";
import { el, userBlock, userText, type View } from "./html.ts";
import { originText } from "./origins.ts";

export interface StealProps {
  readonly lock: LockRow;
  readonly onClose: (isStolen: boolean) => void;
}

export function holderText({ owner, session }: LockRequest): View {
  return owner === "" ? `session ${session}` : userText(owner);
}

export function StealDialog({ lock, onClose }: StealProps): View {
  const { name, holders, holderCount, waiterCount, newestToken } = lock;
  const holder = holders[0]!;
  return h(Confirm, {
    title: "Steal this lock?",
    content: [
      userBlock(name),
      el(
        "p",
        el("b", holderText(holder)),
        holder.owner === "" && (holder.address ?? holder.subject) && [" (", originText(holder), ")"],
        ` has held it for ${duration(holder.ageMs)} with token ${holder.token}`,
        holderCount > 1
          ? `, and shares it with ${plural(holderCount - 1, "other holder")}. All of them lose it. `
          : ". ",
        waiterCount > 0 ? "The first waiter gets it next." : "Nobody is waiting, so it becomes free.",
      ),
      el("p.dim", "The holder is notified, but may keep working for a moment. Only fencing tokens stop its writes."),
    ],
    action: "Steal lock",
    change: async () => (await call("steal", { name, newestToken }, CHANGE_TIMEOUT_MS)).isStolen,
    outdatedText: "This client no longer holds the lock with that token, so nothing was stolen.",
    onClose,
  });
}
