/**
 * Credentials: JSON Web Tokens signed with the cluster's secret (docs/operations/security.md). `jose` is loaded on
 * first use, so clients and nodes without a secret never load it.
 * @module
 */
import { ViewstampError } from "../protocol/errors.ts";
import { checkOption, invalidOption, refuseUnknown } from "../protocol/option-checks.ts";
import { parseRight, quoted, type Right } from "./rights.ts";
import { parseSecrets, type Secrets } from "./secrets.ts";

/** The options of `issueCredential`. */
export interface CredentialOptions {
  /** The cluster's secret. If there are several, the first one signs. */
  readonly secret: string | readonly string[];
  /** The service or user that the credential is for. Sessions, and the locks they hold, belong to the subject. */
  readonly subject: string;
  /**
   * Each is `"admin"`, `"MACHINE:read:NAME"` or `"MACHINE:write:NAME"`. NAME may end in `*`, and write includes read.
   */
  readonly rights: readonly string[];
  /** The credential expires after this many milliseconds. Default: it is valid for as long as the secret is. */
  readonly ttlMs?: number | undefined;
}

/** The contents of a verified credential. */
export interface Principal {
  readonly subject: string;
  readonly rights: readonly Right[];
  /** Wall-clock milliseconds since 1970; `undefined` if the credential does not expire. */
  readonly expiresAt: number | undefined;
}

/** A credential must fit into the bytes that a connection may send before its handshake ends. */
export const MAX_CREDENTIAL_LENGTH = 8192;
const MAX_SUBJECT_LENGTH = 256;
/** The greatest time that a `Date` can hold. */
const MAX_TIME_MS = 8.64e15;
/** The clock tolerance. It applies only to `nbf`, which an issuer sets from its own clock. */
const CLOCK_SKEW_SECONDS = 60;
const ALGORITHM = "HS256";

/** The message of an `Unauthorized` error for a caller without a credential. */
export const NO_CREDENTIAL: string =
  'this cluster requires a credential and none was given: issue one with "viewstamp credential" and pass it as the ' +
  "credential option or in VIEWSTAMP_CREDENTIAL";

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
  for (const right of rights) parseRight(right);
  const isTtl = ttlMs === undefined || (Number.isSafeInteger(ttlMs) && ttlMs > 0);
  checkOption(isTtl, "ttlMs", "a whole number of milliseconds above 0", ttlMs);
}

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

/** The message of an `Unauthorized` error if the credential has expired at `wallNow`, otherwise `undefined`. */
export function expiredText({ subject, expiresAt }: Principal, wallNow: number): string | undefined {
  if (expiresAt === undefined || wallNow < expiresAt) return undefined;
  const date = new Date(expiresAt).toISOString();
  return `the credential of ${quoted(subject)} expired at ${date}: issue a new one${RENEWAL_ADVICE}`;
}

/** The end of `expiredText`, which is of use only to a program. */
export const RENEWAL_ADVICE = ", or pass a function as the credential option so that the client renews it";

type Claims = Readonly<Record<string, unknown>>;

async function verifiedClaims(secrets: Secrets, credential: string, wallNow: number): Promise<Claims> {
  const { jwtVerify, compactVerify, errors } = await import("jose");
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
  const decoded = Uint8Array.from(secret.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
  return [...keys, { key: decoded, mistake: "the bytes that the secret's hexadecimal digits stand for" }];
}

function principalOf({ sub, rights, exp }: Claims): Principal {
  if (!isSubject(sub))
    throw unauthorized(`the credential has no subject: set its "sub" claim to 1 to ${MAX_SUBJECT_LENGTH} characters`);
  if (!isTextList(rights))
    throw unauthorized('the credential has no rights: set its "rights" claim to a list of strings');
  const expiresAt = typeof exp === "number" ? Math.max(0, Math.min(Math.round(exp * 1000), MAX_TIME_MS)) : undefined;
  try {
    return { subject: sub, rights: rights.map(parseRight), expiresAt };
  } catch (error) {
    throw unauthorized(`the credential of ${quoted(sub)} is not valid: ${(error as Error).message}`);
  }
}

function isSubject(value: unknown): value is string {
  return typeof value === "string" && value.length > 0 && value.length <= MAX_SUBJECT_LENGTH;
}

function isTextList(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((one) => typeof one === "string");
}

function keyOf(secret: string): Uint8Array {
  return new TextEncoder().encode(secret);
}

function tooLong(credential: string): string {
  return `the credential has ${credential.length} characters, and the limit is ${MAX_CREDENTIAL_LENGTH}`;
}

function unauthorized(text: string): ViewstampError {
  return new ViewstampError("Unauthorized", text);
}
