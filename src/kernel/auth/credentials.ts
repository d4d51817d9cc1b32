/**
 * Defines `Principal`: the name (*subject*), rights and expiry that a caller's verified credential states. It also
 * derives the identity that machines see for that caller (docs/operations/security.md).
 * @module
 */
import type { CallerIdentity } from "../protocol/allow.ts";
import { UNKNOWN_SUBJECT } from "../protocol/subject.ts";
import { quoted, type Right } from "./rights.ts";

/** The contents of a verified credential. */
export interface Principal {
  readonly subject: string;
  readonly rights: readonly Right[];
  /** Wall-clock milliseconds since 1970; `undefined` if the credential does not expire. */
  readonly expiresAt: number | undefined;
}

/** The subjects of the credentials that viewstamp signs for an application, and for a node that forwards requests. */
export const APP_SUBJECT = "~app";
export const NODE_SUBJECT = "~node";

/**
 * Returns the subject that a caller's calls run as; `undefined` means the application itself. The reserved names count
 * only with `admin`. Otherwise a user named "~app" would be mistaken for the application.
 */
export function subjectOf(principal: Principal | undefined): string | undefined {
  if (principal === undefined) return undefined;
  const { subject, rights } = principal;
  if (subject === APP_SUBJECT && rights.includes("admin")) return undefined;
  return subject === NODE_SUBJECT && rights.includes("admin") ? UNKNOWN_SUBJECT : subject;
}

/** The identity for calls that do not pass `subject`. A caller admitted without a credential has every right. */
export function identityOf(principal: Principal | undefined): CallerIdentity {
  const subject = subjectOf(principal);
  return { subject, isServer: subject !== UNKNOWN_SUBJECT && (principal?.rights.includes("admin") ?? true) };
}

/** A credential must fit into the bytes that a connection may send before its handshake ends. */
export const MAX_CREDENTIAL_LENGTH = 8192;

/** The message of an `Unauthorized` error for a caller without a credential. */
export const NO_CREDENTIAL: string =
  'this cluster requires a credential and none was given: issue one with "viewstamp credential" and pass it as the ' +
  "credential option or in VIEWSTAMP_CREDENTIAL";

/** The message of an `Unauthorized` error if the credential has expired at `wallNow`, otherwise `undefined`. */
export function expiredText({ subject, expiresAt }: Principal, wallNow: number): string | undefined {
  if (expiresAt === undefined || wallNow < expiresAt) return undefined;
  const date = new Date(expiresAt).toISOString();
  return `the credential of ${quoted(subject)} expired at ${date}: issue a new one${RENEWAL_ADVICE}`;
}

/** The end of the text from `expiredText`. It is advice for programmers, so the dashboard strips it. */
export const RENEWAL_ADVICE = ", or pass a function as the credential option so that the client renews it";
