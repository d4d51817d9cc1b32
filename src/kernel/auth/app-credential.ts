/**
 * Signs an admin credential, a JSON Web Token, for an application that connects with the cluster's secret. It uses Web
 * Crypto directly, so that the library `jose` stays out of clients' bundles.
 * @module
 */
import { APP_SUBJECT } from "./credentials.ts";

/** Long enough to tolerate minutes of clock skew. The client renews the credential. */
const LIFETIME_SECONDS = 3600;

/** Returns one credential for each secret, in the same order. */
export function appCredentials(secrets: readonly string[], wallNow: number): Promise<string[]> {
  return Promise.all(secrets.map((secret) => appCredential(secret, wallNow)));
}

async function appCredential(secret: string, wallNow: number): Promise<string> {
  const encoder = new TextEncoder();
  const claims = { sub: APP_SUBJECT, rights: ["admin"], exp: Math.floor(wallNow / 1000) + LIFETIME_SECONDS };
  const signed = [{ alg: "HS256" }, claims].map((part) => base64Url(encoder.encode(JSON.stringify(part)))).join(".");
  const key = await crypto.subtle.importKey("raw", encoder.encode(secret), { name: "HMAC", hash: "SHA-256" }, false, [
    "sign",
  ]);
  return `${signed}.${base64Url(new Uint8Array(await crypto.subtle.sign("HMAC", key, encoder.encode(signed))))}`;
}

function base64Url(bytes: Uint8Array): string {
  return bytes.toBase64({ alphabet: "base64url", omitPadding: true });
}
