/**
 * The WebSocket transport, with optional TLS. Node, Bun and Deno can dial and listen. A browser can dial a listener
 * that admits the origin of its page.
 *
 * @example
 * ```ts
 * import { webSocket } from "viewstamp/transports/websocket";
 *
 * const transport = webSocket();
 * const listener = await transport.listen("ws://127.0.0.1:0", () => handler);
 * const connection = transport.dial(listener.url, handler);
 * ```
 * @module
 */
import type {
  Connection,
  ConnectionHandler,
  Listener,
  ListenOptions,
  Transport,
} from "../src/kernel/protocol/transport.ts";
import { admitsOrigin } from "./websocket/address.ts";
import { WebSocketDialer } from "./websocket/dialer.ts";
import { type Settings, settingsOf, type WebSocketOptions } from "./websocket/options.ts";

export type {
  CertificateStatus,
  Closed,
  Connection,
  ConnectionHandler,
  HandshakeLimits,
  Listener,
  ListenOptions,
  Transport,
} from "../src/kernel/protocol/transport.ts";
export type { HttpServer, TlsOptions, WebSocketOptions } from "./websocket/options.ts";

/**
 * Creates a WebSocket transport. An address is `ws://host:port` or, with TLS, `wss://host:port`, where the port
 * defaults to
 * 443. It may end in a path. Write an IPv6 address in brackets. Port 0 listens on any free port.
 *
 * @example
 * ```ts
 * const transport = webSocket({ dialTimeoutMs: 500 });
 * ```
 * @throws {ViewstampError} `InvalidOptions`
 */
export function webSocket(options: WebSocketOptions = {}): Transport {
  return new WebSocketTransport(settingsOf(options));
}

class WebSocketTransport extends WebSocketDialer {
  readonly origins: Transport["origins"];
  readonly sharesServer: boolean;
  readonly #settings: Settings;

  constructor(settings: Settings) {
    super(settings);
    this.#settings = settings;
    this.sharesServer = settings.server !== undefined;
    this.origins = { listed: [...settings.origins], admits: (origin) => admitsOrigin(settings.origins, origin) };
  }

  override async listen(
    url: string,
    accept: (connection: Connection) => ConnectionHandler,
    options: ListenOptions = {},
  ): Promise<Listener> {
    this.isNode = true;
    // Loaded on demand, because a client never needs it.
    const { listen } = await import("./websocket/listener.ts");
    return listen(url, accept, this.#settings, options);
  }
}
