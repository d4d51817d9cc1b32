/**
 * A modal dialog that asks before a change, makes it, and explains a failure.
 * @module
 */
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { CallError } from "./api-client.ts";
import { button, el, elWith, notice, type View } from "./html.ts";

/** The node connects to the cluster and makes several calls, each with its own time limit. */
export const CHANGE_TIMEOUT_MS = 20_000;

export interface ConfirmProps {
  readonly title: string;
  readonly content: View;
  /** The label of the button that makes the change. */
  readonly action: string;
  /** Resolves to `false` if nothing was changed, because the state is no longer the one that was shown. */
  readonly change: () => Promise<boolean>;
  readonly outdatedText: string;
  readonly onClose: (isChanged: boolean) => void;
}

export function Confirm({ title, content, action, change, outdatedText, onClose }: ConfirmProps): View {
  const dialog = useRef<HTMLDialogElement>(null);
  const [isBusy, setBusy] = useState(false);
  const [failure, setFailure] = useState("");
  // Invalid input has changed nothing, so it can be corrected and sent again.
  const [isCorrectable, setCorrectable] = useState(false);
  useLayoutEffect(() => dialog.current!.showModal(), []);
  const confirm = async (): Promise<void> => {
    setBusy(true);
    setFailure("");
    setCorrectable(false);
    try {
      if (await change()) return onClose(true);
      setFailure(outdatedText);
    } catch (error) {
      const { code, message } = error as CallError;
      setCorrectable(code === "InvalidInput");
      const isUnknown = code === "Timeout" || code === "Unreachable" || code === "SessionExpired";
      setFailure(isUnknown ? `The change may or may not have been made: ${message}` : message);
    }
    setBusy(false);
  };
  const dismissal = failure === "" && !action.startsWith("Cancel") ? "Cancel" : "Close";
  const onCancel = (event: Event): void => void (isBusy && event.preventDefault());
  return elWith(
    "dialog",
    { ref: dialog, "aria-labelledby": "dialog-title", onCancel, onClose: () => onClose(false) },
    elWith("h2", { id: "dialog-title" }, title),
    content,
    failure !== "" && notice("bad", failure),
    el(
      "footer",
      button(dismissal, () => dialog.current!.close(), { autofocus: true, disabled: isBusy }),
      (failure === "" || isCorrectable) && button(action, confirm, { class: "danger", disabled: isBusy }),
    ),
  );
}
