/**
 * Issues the credentials that `verify-credential.ts` verifies.
 * @module
 */

import { MAX_CREDENTIAL_LENGTH } from "../../kernel/auth/credentials.ts";
import { parseRight } from "../../kernel/auth/rights.ts";
import { parseSecrets } from "../../kernel/auth/secrets.ts";
import { checkOption, invalidOption, refuseUnknown } from "../../kernel/protocol/option-checks.ts";
import { isSubject, MAX_SUBJECT_LENGTH } from "../../kernel/protocol/subject.ts";
import { ALGORITHM, EXAMPLE_RIGHT, isTextList, keyOf, tooLong } from "./verify-credential.ts";

/** The options of `issueCredential`. */
export interface CredentialOptions {
  /** The cluster's secret. If there are several, the first one signs. */
  readonly secret: string | readonly string[];
  /** The service or user that the credential is for. Handlers get it as `ctx.subject`, and sessions belong to it. */
  readonly subject: string;
  /**
   * Each is `"admin"`, `"MACHINE:read:NAME"` or `"MACHINE:write:NAME"`. NAME may end in `*`, and write includes read.
   */
  readonly rights: readonly string[];
  /** The credential expires after this many milliseconds. Default: it is valid for as long as the secret is. */
  readonly ttlMs?: number | undefined;
}

/**
 * Issues a credential for a client. Call it where the secret is safe, such as on your application's server. The result
 * is a standard HS256 JSON Web Token with the claims `sub`, `rights`, `iat` and `exp`.
 *
 * @example
 * ```ts
 * const credential = await issueCredential({
 *   secret, subject: "billing", rights: ["locks:write:invoice/*", "kv:read:config/*"], ttlMs: 3_600_000,
 * });
 * ```
 *
 * @throws {ViewstampError} `InvalidOptions`
 */
export async function issueCredential(options: CredentialOptions): Promise<string> {
  checkOptions(options);
  const { subject, rights, ttlMs } = options;
  const [secret] = parseSecrets(options.secret);
  const { SignJWT } = await import("jose");
  const now = Date.now();
  const expiry = ttlMs === undefined ? {} : { exp: (now + ttlMs) / 1000 };
  const credential = await new SignJWT({ sub: subject, rights, iat: Math.floor(now / 1000), ...expiry })
    .setProtectedHeader({ alg: ALGORITHM, typ: "JWT" })
    .sign(keyOf(secret));
  if (credential.length > MAX_CREDENTIAL_LENGTH)
    throw invalidOption("rights", `${tooLong(credential)}: replace several names by one prefix that ends in "*"`);
  return credential;
}

function checkOptions(options: CredentialOptions): void {
  // A misspelled ttlMs would give a credential that never expires.
  refuseUnknown(options, ["secret", "subject", "rights", "ttlMs"], "a credential");
  const { subject, rights, ttlMs } = options;
  if (!isSubject(subject))
    throw invalidOption(
      "subject",
      `subject must be a string of 1 to ${MAX_SUBJECT_LENGTH} characters, such as "billing"`,
    );
  if (!isTextList(rights))
    throw invalidOption("rights", 'rights must be a list of strings, such as ["kv:read:config/*"]');
  for (const right of rights) parseRight(right, EXAMPLE_RIGHT);
  const isTtl = ttlMs === undefined || (Number.isSafeInteger(ttlMs) && ttlMs > 0);
  checkOption(isTtl, "ttlMs", "a whole number of milliseconds above 0", ttlMs);
}
