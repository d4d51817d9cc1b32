/**
 * TLS for accepted sockets. Each socket is wrapped with the current certificate, because replacing the certificate of a
 * running TLS server does not work on every runtime.
 * @module
 */
import type { Socket } from "node:net";
import type { SecureContext } from "node:tls";
import { builtin } from "./builtin.ts";
import { invalid, type Settings, type TlsOptions } from "./websocket-options.ts";

/**
 * Returns the function that wraps an accepted socket.
 * @throws {ViewstampError} `InvalidOptions` if there is no usable certificate
 */
export async function tlsWrapper(
  url: string,
  { firstTls, currentTls }: Settings,
  warn: (text: string) => void,
): Promise<(socket: Socket) => Socket> {
  const tls = await builtin("tls");
  const { X509Certificate, createPrivateKey } = await builtin("crypto");
  const contextOf = ({ cert, key }: TlsOptions): SecureContext => {
    if (cert === undefined || key === undefined)
      throw invalid(
        `cannot listen at ${url} without a certificate: pass tls.cert and tls.key (--tls-cert, --tls-key), ` +
          "or, behind a proxy that terminates TLS, listen at a ws:// address (listen, --listen)",
      );
    try {
      // Deno accepts a context with the wrong key, and then fails every handshake.
      if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) throw new Error("the key does not match");
      return tls.createSecureContext({ cert, key });
    } catch (error) {
      throw invalid(
        `the TLS certificate for ${url} cannot be used (${messageOf(error)}): ` +
          "check that the key belongs to the certificate and is not encrypted",
      );
    }
  };
  let tried = firstTls;
  let secureContext = contextOf(tried);
  let lastWarning = "";
  const renew = (): void => {
    try {
      const current = currentTls();
      if (current.cert === tried.cert && current.key === tried.key) return;
      tried = current;
      secureContext = contextOf(current);
      lastWarning = "";
    } catch (error) {
      const warning = `the previous TLS certificate stays in use, because the new one did not load: ${messageOf(error)}`;
      if (warning !== lastWarning) warn(warning);
      lastWarning = warning;
    }
  };
  return (socket) => {
    renew();
    return new tls.TLSSocket(socket, { isServer: true, secureContext });
  };
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
