/**
 * Classifies the error of a failed dial. A browser reveals no cause, so its dials never count as refused or untrusted.
 * @module
 */
import { isCertificateError } from "../../src/kernel/protocol/certificate-errors.ts";
import { lacksPermission } from "../../src/kernel/protocol/permission-errors.ts";
import type { Closed } from "../../src/kernel/protocol/transport.ts";

/** These errors mean that this machine has no route to an address. They reveal nothing about the listener. */
const UNROUTABLE = ["ENETUNREACH", "EADDRNOTAVAIL", "EAFNOSUPPORT"];

export function dialFailureOf(error: unknown, message: string): Closed {
  if (lacksPermission(message)) return { refused: false, untrusted: true, reason: message };
  const code = String(codeOf(error));
  if (!isCertificateError(code)) return { refused: isRefusal(error), reason: withAdvice(code, message) };
  const reason = `the TLS certificate is not trusted (${message}); ${certificateAdvice(code)}`;
  return { refused: false, untrusted: true, reason };
}

function certificateAdvice(code: string): string {
  if (/EXPIRED|NOT_YET_VALID/.test(code)) return "renew it, or check the clock";
  if (code.includes("ALTNAME")) return "dial a name that it lists, or reissue it for this one";
  return (
    "pass its authority as tls.ca or --tls-ca, and check that it has not expired. " +
    "If that holds only an intermediate certificate, the root is missing"
  );
}

function withAdvice(code: string, message: string): string {
  if (/CERTIFICATE_REQUIRED/.test(code)) return "a client certificate is required: pass tls.cert or --tls-cert";
  if (/WRONG_VERSION_NUMBER|EPROTO/.test(code)) return "the TLS handshake failed; if the node has no TLS, use ws://";
  if (/\b403\b/.test(message)) return `${message} (a node without a secret refuses proxies and unknown host names)`;
  return code === "ECONNRESET" || code.startsWith("HPE_")
    ? `${message} (check that both ends agree on ws:// or wss://)`
    : message;
}

/**
 * A host with several addresses gives one error for each. The dial is refused only if every routable address refused
 * it.
 */
function isRefusal(error: unknown): boolean {
  const { errors } = Object(error);
  if (!Array.isArray(errors) || errors.length === 0) return codeOf(error) === "ECONNREFUSED";
  const tried = errors.filter((one) => !UNROUTABLE.includes(String(codeOf(one))));
  return tried.length > 0 && tried.every(isRefusal);
}

function codeOf(error: unknown): unknown {
  return Object(error).code;
}
