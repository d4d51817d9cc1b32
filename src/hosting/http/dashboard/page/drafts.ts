/**
 * What the operator has typed and not sent yet. It outlasts another view and a reload, but not its sign-in.
 * @module
 */
import { store, stored } from "./storage.ts";

const drafts = new Map<string, unknown>(JSON.parse(stored("drafts") ?? "[]"));

export function draftOf<Draft>(name: string): Draft | undefined {
  return drafts.get(name) as Draft | undefined;
}

/** `undefined` discards the draft. */
export function keepDraft(name: string, draft: unknown): void {
  if (draft === undefined) drafts.delete(name);
  else drafts.set(name, draft);
  save();
}

export function discardDrafts(): void {
  drafts.clear();
  save();
}

function save(): void {
  store("drafts", drafts.size === 0 ? undefined : JSON.stringify([...drafts]));
}

// Closing the tab would lose them, and a page cannot tell that from a reload.
addEventListener("beforeunload", (event) => drafts.size > 0 && event.preventDefault());
