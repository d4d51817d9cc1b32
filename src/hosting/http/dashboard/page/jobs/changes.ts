/**
 * The buttons that change a queue, a job or a schedule, and their dialog.
 * @module
 */
import { h } from "preact";
import { useState } from "preact/hooks";
import type { Acted, JobAction } from "../../api.ts";
import { CallError, currentSignIn } from "../api-client.ts";
import { Confirm, type ConfirmProps } from "../confirm.ts";
import type { Form } from "../form.ts";
import { plural } from "../format.ts";
import { button, type View } from "../html.ts";
import { send } from "../send.ts";

export interface Change {
  /** The label of the button that confirms it. */
  readonly action: string;
  readonly content: View;
  /** It is shown below the content. */
  readonly form?: Form;
  readonly input: () => JobAction | Promise<JobAction>;
  /** Why nothing may have been changed. */
  readonly outdatedText: string;
  /** What has been done. */
  readonly done: (acted: Acted) => View;
  readonly mayDouble?: ConfirmProps["mayDouble"];
  /** The address that shows what was made, or what is left. */
  readonly destination?: () => string;
}

export interface Changes {
  /** Rises with each change, so that a poll that depends on it runs at once. */
  readonly count: number;
  readonly dialog: View;
  /** A button that opens the dialog. That keeps what it was opened with, so a live update cannot change its target. */
  offer(label: string, change: () => Change, props?: Record<string, unknown>): View;
}

export function useChanges(): Changes {
  const [{ count, open }, setState] = useState<{ count: number; open?: Change }>({ count: 0 });
  const dialog =
    open &&
    h(Confirm, {
      ...open,
      title: `${open.action}?`,
      content: [open.content, open.form?.view],
      explain: open.form?.explain,
      hasTyped: open.form?.hasTyped,
      change: async () => {
        const acted = await act(await open.input());
        const { isChanged, changed = 0, remaining = 0, repeated = 0 } = acted;
        if (remaining === 0) return (isChanged || repeated > 0) && open.done(acted);
        const counts = `${plural(remaining, "job")} ${remaining === 1 ? "remains" : "remain"}, and ${changed} went back to work`;
        throw new Error(
          `${counts}. A job remains if it might repeat a step, is a saga's child, has lost its data, or has failed again. Check each, and use "Retry job" on it or its parent.`,
        );
      },
      onClose: (isChanged) => {
        open.form?.discard();
        setState({ count: count + 1 });
        if (isChanged && open.destination) location.hash = open.destination();
      },
    });
  return {
    count,
    dialog,
    offer: (label, change, props) => button(label, () => setState({ count, open: change() }), props),
  };
}

/** A change of all jobs may take several requests, each with a deadline of its own. */
async function act(input: JobAction): Promise<Acted> {
  const signIn = currentSignIn();
  let total = await send("act", input);
  while (total.next !== undefined && "state" in input) {
    if (signIn.aborted)
      throw new CallError({ code: "Unauthorized", message: "it has stopped, because its user signed out" });
    const { changed = 0, remaining = 0, next: after } = total;
    const part = await send("act", { ...input, after }).catch(({ code, message, outcomeUnknown }: CallError) => {
      const jobs = `${outcomeUnknown ? "at least " : ""}${plural(changed, "job")}`;
      throw new CallError({ code, message: `it has changed ${jobs}, and then stopped: ${message}`, outcomeUnknown });
    });
    total = {
      isChanged: total.isChanged || part.isChanged,
      changed: changed + (part.changed ?? 0),
      remaining: remaining + (part.remaining ?? 0),
      next: part.next,
    };
  }
  return total;
}
