/**
 * Stops a client from changing its user (*subject*) when it renews its credential. After a login in another tab, for
 * example, the credential function may return another user's credential. Waiting calls would then be made for the wrong
 * user. The client must check this itself, because a node cannot compare across connections.
 * @module
 */
import { ViewstampError } from "../../protocol/errors.ts";
import { unlessThrown } from "../../util/unless-thrown.ts";

/**
 * The `data.reason` of an `Unauthorized` error that no node has sent. `credentialFunction` is an outage: the function
 * has thrown, hung or returned no credential. `otherSubject` means that it returned another user's credential.
 */
export type CredentialFault = "credentialFunction" | "otherSubject";

export function credentialError(reason: CredentialFault, text: string, cause?: unknown): ViewstampError {
  return new ViewstampError("Unauthorized", text, { cause, data: { reason } });
}

export function isCredentialFault(error: unknown, reason: CredentialFault): boolean {
  return error instanceof ViewstampError && error.code === "Unauthorized" && error.data["reason"] === reason;
}

/** Remembers the first credential's subject, even before a node accepts it: waiting calls belong to that user. */
export class OwnSubject {
  /** `null` for a caller without a credential. */
  #subject: string | null | undefined;

  /** Returns an error if the credential is for another subject than the first credential. */
  refusalOf(credential: string): ViewstampError | undefined {
    const subject = credential === "" ? null : subjectIn(credential);
    if (this.#subject === undefined) this.#subject = subject;
    if (subject === undefined || subject === this.#subject) return undefined;
    const [other, own] = [subject, this.#subject].map((one) => (one === null ? "nobody" : JSON.stringify(one)));
    return credentialError(
      "otherSubject",
      `the new credential is for ${other}, but the first was for ${own}: create a new client to change the subject`,
    );
  }
}

/** Reads the `sub` claim without verifying it. Returns `undefined` for a malformed JWT, which the nodes reject. */
function subjectIn(credential: string): string | undefined {
  const subject: unknown = unlessThrown(() => {
    const claims = Uint8Array.fromBase64(credential.split(".")[1] as string, { alphabet: "base64url" });
    return JSON.parse(new TextDecoder().decode(claims)).sub;
  });
  return typeof subject === "string" ? subject : undefined;
}
