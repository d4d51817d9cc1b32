/**
 * When a listener's certificate expires, and when to warn of that.
 * @module
 */
import type { X509Certificate } from "node:crypto";
import type { CertificateStatus } from "../../src/kernel/protocol/transport.ts";

const DAY_MS = 86_400_000;
const MAX_NOTICE_MS = 14 * DAY_MS;
/**
 * Automatic renewal usually happens with a third of the lifetime left, so short-lived certificates do not warn all the
 * time.
 */
const NOTICE_SHARE = 1 / 5;

export interface Validity {
  readonly name: string;
  readonly from: number;
  readonly to: number;
}

export function certificatesIn(pem: string): string[] {
  return pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
}

/**
 * The certificate that expires first, among `leaf` and its issuers in `others`. A bundle may also hold unrelated ones.
 */
export function firstToExpire(leaf: X509Certificate, others: readonly X509Certificate[]): Validity {
  const endOf = ({ validTo }: X509Certificate): number => Date.parse(validTo);
  const newestFirst = [...others].sort((a, b) => endOf(b) - endOf(a));
  let first = leaf;
  const seen = new Set<string>();
  for (let one: X509Certificate | undefined = leaf; one !== undefined && !seen.has(one.subject);) {
    const { subject, issuer }: X509Certificate = one;
    seen.add(subject);
    if (endOf(one) < endOf(first)) first = one;
    one = newestFirst.find((other) => other.subject === issuer);
  }
  const name = first === leaf ? "the TLS certificate" : "an authority of the TLS certificate";
  return { name, from: Date.parse(first.validFrom), to: endOf(first) };
}

export function certificateStatus({ name, from, to }: Validity, now: number): CertificateStatus {
  const date = new Date(to).toISOString();
  if (now >= to) {
    const text = `${name} expired at ${date}, so clients and restarted nodes cannot connect: renew it`;
    return { expiresAt: to, state: "expired", text };
  }
  const isNear = to - now < Math.min(MAX_NOTICE_MS, (to - from) * NOTICE_SHARE);
  return { expiresAt: to, state: isNear ? "expiring" : "valid", text: `${name} expires at ${date}: renew it` };
}
