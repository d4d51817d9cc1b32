/**
 * The dialing side of the WebSocket transport. Clients use it alone, which keeps the listener out of their bundles.
 * @module
 */
import type { LookupFunction } from "node:net";
// The named imports of this package fail at link time on Node and Deno.
import WebSocket from "isomorphic-ws";
import { invalidOption } from "../../src/kernel/protocol/option-checks.ts";
import {
  type Connection,
  type ConnectionHandler,
  MAX_FRAME_BYTES,
  type Transport,
} from "../../src/kernel/protocol/transport.ts";
import { ADDRESS_FORM, parseAddress } from "./address.ts";
import { WebSocketConnection } from "./connection.ts";
import { lookUpFailure, Resolver } from "./dns.ts";
import { dialingTls, type Settings, settingsOf, type TlsOptions, type WebSocketOptions } from "./options.ts";

/**
 * A WebSocket transport that dials but cannot listen.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function webSocketDialer(options: WebSocketOptions = {}): Transport {
  return new WebSocketDialer(settingsOf(options));
}

export class WebSocketDialer implements Transport {
  readonly #settings: Settings;
  readonly #resolver = new Resolver();
  #tls: TlsOptions;
  /**
   * A node's certificate is for its listener. If its dials used it too, a half-finished renewal would make them fail.
   */
  protected isNode = false;

  constructor(settings: Settings) {
    this.#settings = settings;
    this.#tls = settings.firstTls;
  }

  dial(url: string, handler: ConnectionHandler): Connection {
    const { limits, isDialTimeoutSet } = this.#settings;
    // A browser opens one WebSocket to an address at a time, so a long dial that was lost would hold up the next.
    const { dialTimeoutMs = limits.dialTimeoutMs } = isDialTimeoutSet || isBrowser() ? limits : handler;
    const connection = new WebSocketConnection({ ...limits, dialTimeoutMs }, () => handler);
    connection.dial(() => this.#connect(url, connection));
    return connection;
  }

  refusal(url: string): string | undefined {
    return parseAddress(url)?.port ? undefined : `not an address of the form ${ADDRESS_FORM}: ${url}`;
  }

  listen(..._: Parameters<Transport["listen"]>): ReturnType<Transport["listen"]> {
    return Promise.reject(invalidOption("transport", "a client's transport cannot listen: use webSocket()"));
  }

  #connect(url: string, connection: WebSocketConnection): WebSocket {
    const refusal = this.refusal(url);
    if (refusal !== undefined) throw invalidOption("cluster", refusal);
    // A browser's WebSocket takes no options. It compresses only if the listener agrees.
    if (isBrowser()) return new WebSocket(url);
    const tls = this.#currentTls();
    const options = {
      perMessageDeflate: false,
      maxPayload: MAX_FRAME_BYTES,
      // How long one address of a host may take before the next is tried. It must be less than the time to suspect a
      // node.
      autoSelectFamilyAttemptTimeout: Math.max(10, Math.min(400, Math.floor(this.#settings.limits.dialTimeoutMs / 2))),
      lookup: this.#lookupFor(connection),
      ...dialingTls(this.isNode ? { ca: tls.ca } : tls),
    };
    return new WebSocket(url, options as WebSocket.ClientOptions);
  }

  #currentTls(): TlsOptions {
    try {
      this.#tls = this.#settings.currentTls();
    } catch {
      // The files may be in the middle of a renewal. A node's listener reports the failure.
    }
    return this.#tls;
  }

  #lookupFor(connection: WebSocketConnection): LookupFunction {
    return (host, { all, hints = 0 }, done) => {
      connection.lookingUp(host);
      this.#resolver.resolve(host, hints).then(
        (addresses) => {
          connection.connecting();
          if (all) done(null, [...addresses]);
          else done(null, addresses[0]!.address, addresses[0]!.family);
        },
        (error) => done(new Error(lookUpFailure(host, error)), []),
      );
    };
  }
}

/** `dial` must not throw in a runtime that has no WebSocket. */
function isBrowser(): boolean {
  return WebSocket?.prototype.terminate === undefined;
}
