/**
 * Whose tab this is. What one person has typed is never shown to the next.
 * @module
 */
import { discardDrafts } from "./drafts.ts";
import { forgetPlaces } from "./place.ts";
import { store, stored } from "./storage.ts";

let user = stored("user");

/** `undefined` signs out. A new credential of the same subject keeps everything. */
export function setUser(subject: string | undefined): void {
  if (subject === user) return;
  if (user !== undefined) {
    discardDrafts();
    forgetPlaces();
  }
  user = subject;
  store("user", subject);
}
