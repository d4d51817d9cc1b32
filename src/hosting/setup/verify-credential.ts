/**
 * Credentials are JSON Web Tokens signed with the cluster's secret (docs/operations/security.md). `jose` is loaded on
 * first use, so clients and nodes without a secret never load it.
 * @module
 */

import { expiredText, MAX_CREDENTIAL_LENGTH, type Principal } from "../../kernel/auth/credentials.ts";
import { parseRight, quoted } from "../../kernel/auth/rights.ts";
import type { Secrets } from "../../kernel/auth/secrets.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { isSubject, MAX_SUBJECT_LENGTH } from "../../kernel/protocol/subject.ts";

/** The greatest time that a `Date` can hold. */
const MAX_TIME_MS = 8.64e15;
/** The clock tolerance. It applies only to `nbf`, which an issuer sets from its own clock. */
const CLOCK_SKEW_SECONDS = 60;
export const ALGORITHM = "HS256";
export const EXAMPLE_RIGHT = "locks:write:invoice/*";

/**
 * Verifies a credential against each of the secrets. `wallNow` is in milliseconds since 1970.
 * @throws {ViewstampError} `Unauthorized`
 */
export async function verifyCredential(secrets: Secrets, credential: string, wallNow: number): Promise<Principal> {
  if (credential.length > MAX_CREDENTIAL_LENGTH) throw unauthorized(`${tooLong(credential)}: issue a shorter one`);
  const principal = principalOf(await verifiedClaims(secrets, credential, wallNow));
  const expired = expiredText(principal, wallNow);
  if (expired !== undefined) throw unauthorized(expired);
  return principal;
}

type Claims = Readonly<Record<string, unknown>>;

async function verifiedClaims(secrets: Secrets, credential: string, wallNow: number): Promise<Claims> {
  const { jwtVerify, compactVerify, errors } = await import("./token-library.ts");
  const options = { algorithms: [ALGORITHM], currentDate: new Date(wallNow), clockTolerance: CLOCK_SKEW_SECONDS };
  for (const secret of secrets) {
    try {
      return (await jwtVerify(credential, keyOf(secret), options)).payload;
    } catch (error) {
      if (error instanceof errors.JWSSignatureVerificationFailed) continue;
      // jose checks claims only after the signature. The caller checks the expiry again, to the millisecond.
      if (error instanceof errors.JWTExpired) return error.payload;
      if (error instanceof errors.JWTClaimValidationFailed)
        throw unauthorized(`the credential is not valid (${error.message}): check its issuer and the issuer's clock`);
      throw unauthorized(
        `the credential is not a JSON Web Token signed with ${ALGORITHM}: issue one with "viewstamp credential"`,
      );
    }
  }
  for (const { key, mistake } of secrets.flatMap(mistakenKeys)) {
    const isSigned = await compactVerify(credential, key, options).then(Boolean, () => false);
    if (isSigned)
      throw unauthorized(`the credential was signed with ${mistake}: sign with the secret's text alone, as UTF-8`);
  }
  throw unauthorized("the credential was not signed with this cluster's secret: issue one with the current secret");
}

/** Keys that issuers derive from a secret by mistake. They are tried only to name the cause of a refusal. */
function mistakenKeys(secret: string): { readonly key: Uint8Array; readonly mistake: string }[] {
  const lineEnd = "the secret and the line end of its file";
  const keys = ["\n", "\r\n"].map((end) => ({ key: keyOf(secret + end), mistake: lineEnd }));
  if (!/^(?:[\da-f]{2})+$/i.test(secret)) return keys;
  const decoded = Uint8Array.fromHex(secret);
  return [...keys, { key: decoded, mistake: "the bytes that the secret's hexadecimal digits stand for" }];
}

function principalOf({ sub, rights, exp }: Claims): Principal {
  if (!isSubject(sub))
    throw unauthorized(`the credential has no subject: set its "sub" claim to 1 to ${MAX_SUBJECT_LENGTH} characters`);
  if (!isTextList(rights))
    throw unauthorized('the credential has no rights: set its "rights" claim to a list of strings');
  const expiresAt = typeof exp === "number" ? Math.max(0, Math.min(Math.round(exp * 1000), MAX_TIME_MS)) : undefined;
  try {
    return { subject: sub, rights: rights.map((right) => parseRight(right, EXAMPLE_RIGHT)), expiresAt };
  } catch (error) {
    throw unauthorized(`the credential of ${quoted(sub)} is not valid: ${(error as Error).message}`);
  }
}

export function isTextList(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((one) => typeof one === "string");
}

export function keyOf(secret: string): Uint8Array {
  return new TextEncoder().encode(secret);
}

export function tooLong(credential: string): string {
  return `the credential has ${credential.length} characters, and the limit is ${MAX_CREDENTIAL_LENGTH}`;
}

function unauthorized(text: string): ViewstampError {
  return new ViewstampError("Unauthorized", text);
}
