/**
 * Recognises a rejected TLS certificate, for the WebSocket transport and the edge client.
 * @module
 */

/** `cause` is an error code of OpenSSL, or the message of a `fetch` that uses rustls. */
export function isCertificateError(cause: string): boolean {
  return /SELF_SIGNED|UNABLE_TO_(GET_ISSUER|VERIFY)|\bCERT_|_CERT_ALTNAME|invalid peer certificate/.test(cause);
}
