/**
 * The options of the WebSocket transport, with their defaults and checks.
 * @module
 */
import {
  checkOption,
  checkWhole,
  invalidOption,
  MAX_TIMEOUT_MS,
  refuseUnknown,
} from "../../src/kernel/protocol/option-checks.ts";
import { isOrigin } from "./address.ts";
import type { Limits } from "./connection.ts";

/** Certificates and keys as PEM text (the contents of the files, not their names). */
export interface TlsOptions {
  /**
   * The certificate that a listener serves or a client shows to a proxy, followed by any intermediates. Requires `key`.
   */
  readonly cert?: string | undefined;
  /** The unencrypted private key of `cert`. */
  readonly key?: string | undefined;
  /** The certificate authorities to trust when dialing, instead of the runtime's own list. Browsers ignore it. */
  readonly ca?: string | undefined;
}

/** A server of `node:http` or `node:https`, described so that these declarations need no types of Node. */
export interface HttpServer {
  /** The server's bound address. */
  address(): unknown;
  /** Whether the server listens. */
  readonly listening: boolean;
}

/** Options of `webSocket`. */
export interface WebSocketOptions {
  /**
   * A dial fails if it has not opened after this many milliseconds. The DNS look-up does not count: it has 30 seconds.
   * Unless this is set, a client outside a browser keeps one dial to each node for 30 seconds, as it may be queued
   * there.
   * @default 2_000
   */
  readonly dialTimeoutMs?: number;
  /**
   * How long a closing connection may take to deliver its queued frames, in milliseconds.
   * @default 2_000
   */
  readonly closeTimeoutMs?: number;
  /**
   * A listener pings each connection about this often, in milliseconds, and closes it after three unanswered pings.
   * This frees the connections of a machine that lost power.
   * @default 30_000
   */
  readonly probeMs?: number;
  /**
   * A listener closes an HTTP connection that has made no progress for this many milliseconds: between requests, within
   * a request's body, or in reading a response. Keep it above the idle timeout of a proxy in front, which is often 60
   * seconds.
   * @default 75_000
   */
  readonly idleTimeoutMs?: number | undefined;
  /**
   * The origins of the web pages that may connect to a listener, such as `["https://app.example"]`. `"localhost"`
   * admits every page served from a loopback address, on any port, and `"*"` admits every page. The list is needed
   * because a browser lets any page dial any address. Clients on Node, Bun and Deno send no origin and are always
   * admitted.
   * @default []
   */
  readonly origins?: readonly string[];
  /**
   * Certificates for `wss://` addresses. A listener needs `cert` and `key`. A dialer always verifies the certificate
   * and the host name, and needs `ca` if a private authority signed the certificate. A client shows its `cert` to a
   * proxy that asks for one.
   *
   * To renew certificates without a restart, pass a function. It is called for every new connection, so it must be
   * quick. If it throws or returns something invalid, the last valid result stays in use and the listener warns.
   */
  readonly tls?: TlsOptions | (() => TlsOptions) | undefined;
  /**
   * Your own `node:http` or `node:https` server, which the replica then uses instead of opening a port. The replica
   * takes the upgrades and requests under the path of its address, and leaves all others to your handlers. If the
   * address has no path, it takes only the upgrades at `/`. You start and close the server, and configure its TLS.
   */
  readonly server?: HttpServer | undefined;
}

/** The checked options. */
export interface Settings {
  readonly limits: Limits;
  readonly isDialTimeoutSet: boolean;
  readonly origins: ReadonlySet<string>;
  readonly server: HttpServer | undefined;
  /** The TLS options when the transport was created. */
  readonly firstTls: TlsOptions;
  /** The TLS options now. Throws if the user's function fails or returns something invalid. */
  readonly currentTls: () => TlsOptions;
}

export const DEFAULT_LIMITS: Limits = {
  dialTimeoutMs: 2_000,
  closeTimeoutMs: 2_000,
  probeMs: 30_000,
  idleTimeoutMs: 75_000,
};

/** @throws {ViewstampError} `InvalidOptions` */
export function settingsOf(options: WebSocketOptions): Settings {
  refuseUnknown(options, [...Object.keys(DEFAULT_LIMITS), "origins", "tls", "server"], "webSocket");
  const { origins = [], tls = {}, server, ...limits } = options;
  const read = typeof tls === "function" ? (): TlsOptions => checkedTls(tls()) : undefined;
  const firstTls = read?.() ?? checkedTls(tls);
  const currentTls = read ?? ((): TlsOptions => firstTls);
  if (server !== undefined) checkServer(server);
  const isDialTimeoutSet = limits.dialTimeoutMs !== undefined;
  return {
    limits: checkedLimits(limits),
    isDialTimeoutSet,
    origins: checkedOrigins(origins),
    server,
    firstTls,
    currentTls,
  };
}

/** An Express app is an event emitter too, and is the likeliest mistake. */
function checkServer(server: unknown): void {
  const { emit, address, setTimeout } = Object(server) as Record<string, unknown>;
  if (![emit, address, setTimeout].every((method) => typeof method === "function"))
    throw invalidOption(
      "server",
      "server must be a server of node:http or node:https, as createServer() or app.listen() returns it",
    );
}

function checkedLimits(options: Readonly<Record<string, unknown>>): Limits {
  const limits = { ...DEFAULT_LIMITS };
  for (const [name, value] of Object.entries(options))
    if (value !== undefined) limits[name as keyof Limits] = checkWhole(name, value, 1, MAX_TIMEOUT_MS);
  return limits;
}

function checkedOrigins(origins: readonly string[]): ReadonlySet<string> {
  const example = 'such as "https://app.example"';
  checkOption(Array.isArray(origins), "origins", `a list of origins ${example}`, origins);
  const wrong = origins.findIndex((origin) => origin !== "*" && origin !== "localhost" && !isOrigin(origin));
  if (wrong === -1) return new Set(origins);
  const text = String(origins[wrong]);
  throw invalidOption(
    "origins",
    `${text.includes("@") ? "an entry with a user name or password" : JSON.stringify(text)} in origins is not an origin: write it as browsers send it, ${example}, ` +
      'or use "localhost" for local pages or "*" for all pages',
  );
}

const PEM_LABELS: Readonly<Record<string, string>> = { cert: "CERTIFICATE", key: "PRIVATE KEY", ca: "CERTIFICATE" };

/** The messages never show a value, because it may be a private key. */
function checkedTls(tls: unknown): TlsOptions {
  if (typeof tls !== "object" || tls === null || "then" in tls)
    throw invalidOption(
      "tls",
      "tls must be { cert, key, ca } with PEM text, or a synchronous function that returns that",
    );
  refuseUnknown(tls, Object.keys(PEM_LABELS), "tls");
  const texts: Record<string, string> = {};
  for (const [name, value] of Object.entries(tls)) {
    if (value === undefined) continue;
    // `readFileSync` without an encoding gives bytes.
    const text: unknown = ArrayBuffer.isView(value) ? new TextDecoder().decode(value as Uint8Array) : value;
    if (typeof text !== "string" || !text.includes(`${PEM_LABELS[name]}-----`))
      throw invalidOption(
        "tls",
        `tls.${name} has no ${PEM_LABELS[name]} in PEM format: pass the text of a PEM file, not its name`,
      );
    texts[name] = text;
  }
  if ("cert" in texts !== "key" in texts)
    throw invalidOption("tls", "tls has only one of cert and key: pass both, or neither");
  return texts;
}

/** The options of `node:tls` for every outgoing connection to a node. */
export function dialingTls(
  tls: TlsOptions,
): TlsOptions & { allowPartialTrustChain: boolean; rejectUnauthorized: true } {
  // Accepts an intermediate certificate in `ca` without its root, where the runtime supports that.
  return { ...tls, allowPartialTrustChain: tls.ca !== undefined, rejectUnauthorized: true };
}
