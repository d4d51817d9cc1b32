/**
 * The confirmation before a lock is stolen. It shows the lock as it was when the operator clicked.
 * @module
 */
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { LockRequest, LockRow } from "../api.ts";
import { type CallError, call } from "./api-client.ts";
import { duration, plural } from "./format.ts";
import { button, el, elWith, notice, userBlock, userText, type View } from "./html.ts";

const STEAL_MS = 20_000;

export interface StealProps {
  readonly lock: LockRow;
  readonly onClose: (isStolen: boolean) => void;
}

export function holderText({ owner, session }: LockRequest): View {
  return owner === "" ? `session ${session}` : userText(owner);
}

export function StealDialog({ lock, onClose }: StealProps): View {
  const dialog = useRef<HTMLDialogElement>(null);
  const [isBusy, setBusy] = useState(false);
  const [failure, setFailure] = useState("");
  useLayoutEffect(() => dialog.current!.showModal(), []);
  const { name, holders, holderCount, waiterCount } = lock;
  const holder = holders[0]!;
  const steal = async (): Promise<void> => {
    setBusy(true);
    try {
      const { isStolen } = await call("steal", { name, session: holder.session }, STEAL_MS);
      if (isStolen) return onClose(true);
      setFailure("This client no longer holds the lock, so nothing was stolen.");
    } catch (error) {
      const { code, message } = error as CallError;
      const isUnknown = code === "Timeout" || code === "Unreachable";
      setFailure(isUnknown ? `The lock may or may not have been stolen: ${message}` : message);
    }
    setBusy(false);
  };
  const onCancel = (event: Event): void => void (isBusy && event.preventDefault());
  return elWith(
    "dialog",
    { ref: dialog, "aria-labelledby": "steal-title", onCancel, onClose: () => onClose(false) },
    elWith("h2", { id: "steal-title" }, "Steal this lock?"),
    userBlock(name),
    el(
      "p",
      el("b", holderText(holder)),
      ` has held it for ${duration(holder.ageMs)} with token ${holder.token}`,
      holderCount > 1 ? `, and shares it with ${plural(holderCount - 1, "other holder")}. All of them lose it. ` : ". ",
      waiterCount > 0 ? "The first waiter gets it next." : "Nobody is waiting, so it becomes free.",
    ),
    el("p.dim", "The holder is notified, but may keep working for a moment. Only fencing tokens stop its writes."),
    failure !== "" && notice("bad", failure),
    el(
      "footer",
      button(failure === "" ? "Cancel" : "Close", () => dialog.current!.close(), { autofocus: true, disabled: isBusy }),
      failure === "" && button("Steal lock", steal, { class: "danger", disabled: isBusy }),
    ),
  );
}
