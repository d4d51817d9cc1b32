/**
 * TLS for accepted sockets. Each socket is wrapped with the current certificate, because replacing the certificate of a
 * running TLS server does not work on every runtime.
 * @module
 */
import type { X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import type { SecureContext } from "node:tls";
import { invalidOption } from "../../src/kernel/protocol/option-checks.ts";
import type { CertificateStatus } from "../../src/kernel/protocol/transport.ts";
import { unlessThrown } from "../../src/kernel/util/unless-thrown.ts";
import { builtin } from "../builtin.ts";
import { certificateStatus, certificatesIn, firstToExpire, type Validity } from "./certificate.ts";
import type { Settings, TlsOptions } from "./options.ts";

const REPEAT_WARNING_MS = 86_400_000;

export interface ServerTls {
  wrap(socket: Socket): Socket;
  /** Loads a renewed certificate, and warns if the current one is about to expire. */
  check(): CertificateStatus;
}

/** @throws {ViewstampError} `InvalidOptions` if there is no usable certificate */
export function serverTls(url: string, { firstTls, currentTls }: Settings, warn: (text: string) => void): ServerTls {
  const tls = builtin("tls");
  const { X509Certificate, createPrivateKey } = builtin("crypto");
  // The runtime's TLS decides whether a bundle is usable. A part that cannot be parsed only has no known expiry.
  const parsed = (pem: string): X509Certificate[] => unlessThrown(() => [new X509Certificate(pem)]) ?? [];
  const load = ({ cert, key, ca = "" }: TlsOptions): { secureContext: SecureContext; validity: Validity } => {
    if (cert === undefined || key === undefined)
      throw invalidOption(
        "tls",
        `cannot listen at ${url} without a certificate: pass tls.cert and tls.key (--tls-cert, --tls-key), ` +
          "or, behind a proxy that terminates TLS, listen at a ws:// address (listen, --listen)",
      );
    try {
      const leaf = new X509Certificate(cert);
      // Deno accepts a context with the wrong key, and then fails every handshake.
      if (!leaf.checkPrivateKey(createPrivateKey(key))) throw new Error("the key does not match");
      const validity = firstToExpire(leaf, certificatesIn(cert + ca).flatMap(parsed));
      return { secureContext: tls.createSecureContext({ cert, key }), validity };
    } catch (error) {
      throw invalidOption(
        "tls",
        `the TLS certificate for ${url} cannot be used (${messageOf(error)}): ` +
          "check that the key belongs to the certificate and is not encrypted",
      );
    }
  };
  let tried = firstTls;
  let loaded = load(tried);
  let lastFailure = "";
  const renew = (): void => {
    try {
      const current = currentTls();
      if (current.cert === tried.cert && current.key === tried.key && current.ca === tried.ca) return;
      tried = current;
      loaded = load(current);
      lastFailure = "";
    } catch (error) {
      const failure = `the previous TLS certificate stays in use, because the new one did not load: ${messageOf(error)}`;
      if (failure !== lastFailure) warn(failure);
      lastFailure = failure;
    }
  };
  let lastWarning = { text: "", at: 0 };
  const check = (): CertificateStatus => {
    renew();
    const now = Date.now();
    const status = certificateStatus(loaded.validity, now);
    if (status.state !== "valid" && (status.text !== lastWarning.text || now - lastWarning.at >= REPEAT_WARNING_MS)) {
      lastWarning = { text: status.text, at: now };
      warn(status.text);
    }
    return status;
  };
  return {
    check,
    wrap(socket) {
      check();
      return new tls.TLSSocket(socket, { isServer: true, secureContext: loaded.secureContext });
    },
  };
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
