/**
 * A modal dialog that asks before a change, makes it, and explains a failure.
 * @module
 */
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { type CallError, currentSignIn } from "./api-client.ts";
import { button, el, elWith, notice, userText, type View } from "./html.ts";
import { report } from "./outcome.ts";

export interface ConfirmProps {
  readonly title: string;
  readonly content: View;
  /** The label of the button that makes the change. */
  readonly action: string;
  /** Resolves to the words for what was done, or to `false` if the state is no longer the one that was shown. */
  readonly change: () => Promise<View>;
  /** Whether a second try could take effect a second time. None is then offered after a try without an answer. */
  readonly mayDouble?: (() => boolean) | undefined;
  readonly outdatedText: string;
  /** Given if the content has fields. It words a refusal with their labels. */
  readonly explain?: ((error: CallError) => string) | undefined;
  /** Whether closing the dialog would discard something that was typed. */
  readonly hasTyped?: (() => boolean) | undefined;
  readonly onClose: (isChanged: boolean) => void;
}

/** The deadline keeps a change out of the log, but one that is in the log already waits there for a majority. */
const MAY_APPEAR = "It may still appear, because a cluster that has stopped serving can finish it when it recovers.";

type Progress =
  | { readonly step: "asking" | "sending" }
  /** After `outdated`, only another input could succeed. After `doubtful`, no further try is safe. */
  | { readonly step: "failed" | "outdated" | "doubtful"; readonly text: string };

export function Confirm(props: ConfirmProps): View {
  const { title, content, action, change, mayDouble, outdatedText, explain, hasTyped, onClose } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const [progress, setProgress] = useState<Progress>({ step: "asking" });
  const [isLeaving, setLeaving] = useState(false);
  const [isBusy, hasFields] = [progress.step === "sending", explain !== undefined];
  const isOffered = progress.step !== "doubtful" && (hasFields || progress.step !== "outdated");
  const hadNoAnswer = useRef(false);
  const done = useRef<View>(undefined);
  useLayoutEffect(() => {
    report(undefined);
    dialog.current!.showModal();
  }, []);
  // A long form on a small screen would hide its refusal.
  useLayoutEffect(
    () => dialog.current!.querySelector("[role=alert]")?.scrollIntoView({ block: "nearest" }),
    [progress, isLeaving],
  );
  const end = (): void => {
    onClose(done.current !== undefined);
    report(done.current);
  };
  // The operator may have gone to another view while the change was under way.
  const fail = (step: "failed" | "outdated" | "doubtful", text: string): void =>
    dialog.current === null ? report(userText(`${action}: ${text}`, 2000), "bad") : setProgress({ step, text });
  const onSubmit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (isBusy || !isOffered) return;
    setLeaving(false);
    setProgress({ step: "sending" });
    // The outcome may quote what was typed, so the next user must not get it.
    const signIn = currentSignIn();
    try {
      const outcome = await change();
      if (signIn.aborted) return;
      const earlier = hadNoAnswer.current
        ? "The try without an answer may have made the change. This one did not. "
        : "";
      if (outcome === false) return fail("outdated", earlier + outdatedText);
      done.current = outcome;
      if (dialog.current === null) end();
      else dialog.current.close();
    } catch (thrown) {
      if (signIn.aborted) return;
      const error = thrown as CallError;
      const text = explain?.(error) ?? error.message;
      if (!error.outcomeUnknown) return fail("failed", text);
      hadNoAnswer.current = true;
      const doubt = `The change may or may not have been made: ${text}. ${MAY_APPEAR}`;
      if (mayDouble?.())
        fail("doubtful", `${doubt} Close this, and while the cluster serves, look before you repeat it.`);
      else fail("failed", `${doubt} Sending it again is safe.`);
    }
  };
  const dismissal = "text" in progress || action.startsWith("Cancel") ? "Close" : "Cancel";
  const close = (): void => dialog.current!.close();
  const onCancel = (event: Event): void => {
    if (!isBusy && !hasTyped?.()) return;
    event.preventDefault();
    setLeaving(!isBusy);
  };
  const keeping = button("Keep editing", () => setLeaving(false));
  return elWith(
    "dialog",
    {
      ref: dialog,
      "aria-labelledby": "dialog-title",
      onCancel,
      // A browser lets a page prevent only the first of several `cancel` events.
      onKeyDown: (event: KeyboardEvent) => event.key === "Escape" && onCancel(event),
      onClose: end,
    },
    elWith(
      "form",
      { onSubmit, onKeyDown: submitOnControlEnter },
      elWith("h2", { id: "dialog-title" }, title),
      content,
      isLeaving && notice("bad", "Discard what you have typed? ", button("Discard", close), " ", keeping),
      "text" in progress && notice("bad", userText(progress.text, 2000)),
      el(
        "footer",
        isBusy && elWith("span.dim", { role: "status" }, "Waiting for the cluster…"),
        // Without fields this button has the focus, so that a stray Enter changes nothing.
        button(dismissal, close, { autofocus: !hasFields, disabled: isBusy }),
        isOffered && elWith("button.danger", { type: "submit", "aria-disabled": isBusy }, action),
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
