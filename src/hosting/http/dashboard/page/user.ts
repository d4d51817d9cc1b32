/**
 * The beginning and the end of a sign-in. Nothing that was typed during one is shown after its end.
 * @module
 */
import { abortSignIn, hasCredential, storeCredential } from "./api-client.ts";
import { discardDrafts } from "./drafts.ts";
import { claimPlaces, forgetPlaces } from "./place.ts";

/** A node has answered the page's credential, or has needed none. */
export function confirmSignIn(): void {
  if (!hasCredential()) return;
  storeCredential();
  claimPlaces();
}

/** After a sign-out, or when a node refuses the credential. */
export function endSignIn(): void {
  abortSignIn();
  discardDrafts();
  forgetPlaces();
}
