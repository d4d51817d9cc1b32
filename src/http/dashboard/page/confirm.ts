/**
 * A modal dialog that asks before a change, makes it, and explains a failure.
 * @module
 */
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { CallError } from "./api-client.ts";
import { button, el, elWith, notice, userText, type View } from "./html.ts";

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
  /** Given if the content has fields. It words a refusal with their labels. */
  readonly explain?: ((error: CallError) => string) | undefined;
  readonly onClose: (isChanged: boolean) => void;
}

type Progress =
  | { readonly step: "asking" | "sending" }
  /** After `outdated`, only another input could succeed. */
  | { readonly step: "failed" | "outdated"; readonly text: string };

export function Confirm({ title, content, action, change, outdatedText, explain, onClose }: ConfirmProps): View {
  const dialog = useRef<HTMLDialogElement>(null);
  const [progress, setProgress] = useState<Progress>({ step: "asking" });
  const [isBusy, hasFields] = [progress.step === "sending", explain !== undefined];
  useLayoutEffect(() => dialog.current!.showModal(), []);
  const onSubmit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (isBusy) return;
    setProgress({ step: "sending" });
    try {
      if (!(await change())) setProgress({ step: "outdated", text: outdatedText });
      // The operator may have gone to another view meanwhile.
      else if (dialog.current === null) onClose(true);
      else dialog.current.close("changed");
    } catch (thrown) {
      const error = thrown as CallError;
      const doubt = error.outcomeUnknown ? "The change may or may not have been made: " : "";
      setProgress({ step: "failed", text: doubt + (explain?.(error) ?? error.message) });
    }
  };
  const dismissal = "text" in progress || action.startsWith("Cancel") ? "Close" : "Cancel";
  const onCancel = (event: Event): void => void (isBusy && event.preventDefault());
  return elWith(
    "dialog",
    {
      ref: dialog,
      "aria-labelledby": "dialog-title",
      onCancel,
      onClose: () => onClose(dialog.current!.returnValue === "changed"),
    },
    elWith(
      "form",
      { onSubmit, onKeyDown: submitOnControlEnter },
      elWith("h2", { id: "dialog-title" }, title),
      content,
      "text" in progress && notice("bad", userText(progress.text, 2000)),
      el(
        "footer",
        // Without fields this button has the focus, so that a stray Enter changes nothing.
        button(dismissal, () => dialog.current!.close(), { autofocus: !hasFields, disabled: isBusy }),
        (hasFields || progress.step !== "outdated") &&
          elWith("button.danger", { type: "submit", "aria-disabled": isBusy }, action),
      ),
    ),
  );
}

/** In a text area, Enter alone begins a line. */
export function submitOnControlEnter(event: KeyboardEvent): void {
  if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey)) return;
  event.preventDefault();
  (event.currentTarget as HTMLFormElement).requestSubmit();
}
