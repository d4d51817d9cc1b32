/**
 * The `Authorization` header. No message here contains the credential.
 * @module
 */
import { credentialError, OwnSubject } from "../../kernel/client/connection/own-subject.ts";
import type { ClientCredential } from "../../kernel/client/options.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";

/** Where a request gets its credential. */
export interface Credentials {
  /** Whether a further attempt may get another credential. */
  readonly isRenewable: boolean;
  /** @throws {ViewstampError} `Unauthorized` */
  next(): Promise<string>;
}

export function credentialsOf(credential: ClientCredential): Credentials {
  return { isRenewable: typeof credential === "function", next: () => textOf(credential) };
}

/**
 * The settings for all requests of one call, which keep the subject that is the caller now. The client as a whole has
 * no subject: a server shares one client between its users, and the function reads the user from the call's context.
 */
export function forCaller<Settings extends { readonly credentials: Credentials }>(settings: Settings): Settings {
  const { credentials } = settings;
  if (!credentials.isRenewable) return settings;
  const subject = new OwnSubject();
  const checked = async (): Promise<string> => {
    const credential = await credentials.next();
    const refusal = subject.refusalOf(credential);
    if (refusal !== undefined) throw refusal;
    return credential;
  };
  const fetched = [checked()];
  // A call that is aborted first never asks for it.
  fetched[0]?.catch(() => {});
  return { ...settings, credentials: { isRenewable: true, next: () => fetched.pop() ?? checked() } };
}

export function authorizationOf(credential: string): Record<string, string> {
  return credential === "" ? {} : { authorization: `Bearer ${credential}` };
}

async function textOf(credential: ClientCredential): Promise<string> {
  let text: unknown = credential;
  try {
    if (typeof credential === "function") text = await credential();
  } catch (cause) {
    throw credentialError("credentialFunction", "the credential function failed", cause);
  }
  // `fetch` would refuse other characters with an error that quotes the header.
  if (typeof text !== "string" || /[^!-~]/.test(text.trim()))
    throw new ViewstampError("Unauthorized", "the credential is not a JWT; create one with issueCredential");
  return text.trim();
}
