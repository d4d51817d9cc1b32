/**
 * The `Authorization` header. No message here contains the credential.
 * @module
 */
import type { ClientCredential } from "../../kernel/client/options.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";

/** @throws {ViewstampError} `Unauthorized` */
export async function authorizationOf(credential: ClientCredential): Promise<Record<string, string>> {
  let text: unknown = credential;
  try {
    if (typeof credential === "function") text = await credential();
  } catch (cause) {
    throw new ViewstampError("Unauthorized", "the credential function failed", { cause });
  }
  // `fetch` would refuse other characters with an error that quotes the header.
  if (typeof text !== "string" || /[^!-~]/.test(text.trim()))
    throw new ViewstampError("Unauthorized", "the credential is not a JWT; create one with issueCredential");
  return text.trim() ? { authorization: `Bearer ${text.trim()}` } : {};
}
