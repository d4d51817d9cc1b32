/**
 * Remembers the last views that this node has entered since it started, to show them to operators. The history is
 * neither stored nor replicated.
 * @module
 */
import type { NodeId } from "../protocol/view.ts";
import type { NodeEvent } from "../rsm/events.ts";

export interface PastView {
  readonly vid: number;
  readonly primary: NodeId;
  readonly members: readonly NodeId[];
  /** Milliseconds since this node entered the view. */
  readonly ageMs: number;
}

const MAX_VIEWS = 100;

export class ViewHistory {
  readonly #views: (Omit<PastView, "ageMs"> & { readonly at: number })[] = [];

  record(what: NodeEvent, now: number): void {
    if (what.event !== "view" || what.view.vid === this.#views.at(-1)?.vid) return;
    const { vid, primary, members } = what.view;
    if (this.#views.push({ vid, primary, members: members.map(({ id }) => id), at: now }) > MAX_VIEWS)
      this.#views.shift();
  }

  /** Oldest first. */
  list(now: number): PastView[] {
    return this.#views.map(({ at, ...view }) => ({ ...view, ageMs: now - at }));
  }
}
