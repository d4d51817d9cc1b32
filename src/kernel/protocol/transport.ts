/**
 * Defines `Transport`, the interface to the network: connections that carry whole binary frames in order, in both
 * directions. Users can implement it. Everything above it, such as the handshake, reconnection and bounded queues, is
 * the same for every transport.
 * @module
 */

/** Why a connection ended. */
export interface Closed {
  /**
   * Whether the dial failed because nothing listens at the address. Set it in no other case, because a node treats a
   * peer that refuses as dead.
   */
  readonly refused: boolean;
  /**
   * Whether the dial failed because the listener's certificate was rejected, or because the runtime forbids the
   * address. Dialing again cannot help until that changes.
   */
  readonly untrusted?: boolean | undefined;
  /** A description for logs and error messages. */
  readonly reason: string;
}

/** One end of a connection. */
export interface Connection {
  /**
   * Queues a frame. Frames sent before `opened`, or after `close` or `closed`, are dropped. The sender must not change
   * the bytes afterwards, but may send them on other connections too. A frame may be a view of a larger buffer that
   * contains frames of other connections, so a transport must not send or transfer `frame.buffer`.
   */
  send(frame: Uint8Array): void;
  /**
   * The number of bytes that are queued and not yet handed to the network, or 0 once the connection has closed. A node
   * uses this number to limit what it queues for a slow reader, so it must not always be 0. If your channel has no such
   * count, count the bytes that the other end has not yet acknowledged.
   */
  readonly queuedBytes: number;
  /**
   * Ends the connection. Nothing more is received, and `closed` is called once with `reason`, after this call has
   * returned. Queued frames are delivered first, within a bounded time, unless `abrupt` is true.
   *
   * This method may be called twice, and from inside a handler or `accept`.
   */
  close(reason: string, abrupt?: boolean): void;
  /**
   * What a dial that has not opened yet is waiting for, such as `the DNS look-up of "a.example"`. A transport that sets
   * this ends the dial by a deadline of its own, so the caller does not have to time it out.
   */
  readonly dialing?: string | undefined;
  /** The other end's network address, for logs and `status`, where the transport knows it. */
  readonly remoteAddress?: string | undefined;
  /** Lifts the `handshake` limits of the listener that accepted this connection. */
  handshakeDone?(): void;
}

/**
 * The events of a connection, in this order: `opened` at most once, `received` any number of times, `closed` once.
 * None comes from inside a call of `dial`, `send` or `close`.
 */
export interface ConnectionHandler {
  /**
   * How many milliseconds the caller of `dial` wants to wait for `opened`, in place of the transport's default.
   *
   * A transport that limits the time of a dial must use this value. A client sets it to keep its place in a busy node's
   * listen queue.
   */
  readonly dialTimeoutMs?: number | undefined;
  /** Both ends can send from now on. */
  opened(): void;
  /** A frame has arrived. The receiver owns it: the transport never changes or reuses it. */
  received(frame: Uint8Array): void;
  /** The connection has ended, or the dial has failed. No event follows. */
  closed(closed: Closed): void;
}

/** The validity of a listener's TLS certificate. */
export interface CertificateStatus {
  /** When the first certificate of the chain expires, in milliseconds since 1970. */
  readonly expiresAt: number;
  /** `expiring` means that a renewal is overdue. */
  readonly state: "valid" | "expiring" | "expired";
  /** A description for the operator. */
  readonly text: string;
}

/** Accepts connections at one address. */
export interface Listener {
  /** The address that was bound. If port 0 was requested, it has the real port. */
  readonly url: string;
  /** The IP address and port of the socket, such as `[::1]:7001` for `localhost`, where the transport knows them. */
  readonly bound?: string | undefined;
  /** Present if the listener serves TLS itself. */
  readonly certificate?: (() => CertificateStatus) | undefined;
  /**
   * Stops listening. Resolves once the address is free and every accepted connection has ended. This method may be
   * called twice.
   */
  close(): Promise<void>;
}

/** Limits on a connection from the moment it is accepted until `handshakeDone` is called on it. */
export interface HandshakeLimits {
  /** The most bytes that the connection may send. The WebSocket transport counts them from the upgrade on. */
  readonly maxBytes: number;
  /** The connection is closed after this many milliseconds. */
  readonly timeoutMs: number;
  /** The most connections in this state at once. A further one replaces the oldest. */
  readonly maxPending: number;
}

/** What a node asks of a listener beyond connections. A transport ignores what it cannot do. */
export interface ListenOptions {
  /** Default: no limits. */
  readonly handshake?: HandshakeLimits | undefined;
  /** How many more clients the node would admit now. Idle HTTP connections may use their descriptors meanwhile. */
  readonly spareClients?: (() => number) | undefined;
  /**
   * The memory for incomplete frames and unread responses. Waiting sockets may take as much again. Default: no limit.
   */
  readonly maxBufferedBytes?: number | undefined;
  /** Answers plain HTTP requests on the same port. */
  readonly fetch?: ((request: Request) => Response | Promise<Response>) | undefined;
  /** Admits further web pages, such as those of the node's own origin. `host` is the request's `Host` header. */
  readonly admitsOrigin?: ((origin: string, host: string) => boolean) | undefined;
  /**
   * Why the node refuses a connection that begins as an HTTP request with this `Host` and these headers, whose names
   * are in lower case. Returns `undefined` to admit it.
   */
  readonly upgradeRefusal?: ((host: string, headerNames: Iterable<string>) => string | undefined) | undefined;
  /** Receives what an operator should know, such as that the listener waits for its own name to resolve. */
  readonly warn?: ((text: string) => void) | undefined;
  /** If set, `listen` waits for a host name that does not resolve yet, until the signal aborts. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * A way for nodes and clients to reach each other: `webSocket()`, `memory()`, or your own implementation. Start from
 * `examples/tcp-transport`, and check yours with `transportTests` of `viewstamp/conformance`.
 *
 * A connection carries frames, which are byte arrays of at most 1 MiB and may be empty. Each frame must arrive whole,
 * once and in order. If that becomes impossible, or a frame is too large, end the connection. viewstamp itself does the
 * handshake, authentication, heartbeats, reconnecting and resending.
 *
 * Encryption is the transport's job. The cluster's secret authenticates a connection, but neither hides nor protects
 * its frames.
 *
 * An address is a URL with a scheme of your choice, such as `tcp://10.0.0.1:7001`:
 *
 * - It needs a host, so write `unix://localhost/run/a` instead of `unix:///run/a`.
 * - It may not contain `@`, because addresses appear in errors and in `status`. Give your transport any login directly.
 * - Avoid a host of only digits, such as `memory://1`. When `cluster` is one string, the digits are taken for a port.
 *
 * The dashboard, metrics and probes need HTTP. Pass HTTP requests to the `fetch` in the options of `listen`, or serve
 * them from your own server with the replica's `fetch`.
 *
 * The `viewstamp` command dials only WebSockets. With `--data DIR`, it still reaches a node of `open` on the same host,
 * but `status --wait` fails, because it has to reach every node.
 *
 * A transport that wraps another must pass on `origins`, `sharesServer` and the options of `listen`.
 */
export interface Transport {
  /** Starts a connection to `url`. Never throws: an invalid or unreachable address ends in `closed`. */
  dial(url: string, handler: ConnectionHandler): Connection;
  /**
   * Explains why this transport can never dial `url`, so that a mistyped address is reported at once. Returns
   * `undefined` for a valid address. Without this method every address counts as valid.
   */
  refusal?(url: string): string | undefined;
  /** The web pages that may connect. A node applies the same list to HTTP requests. Default: none. */
  readonly origins?: { readonly listed: readonly string[]; admits(origin: string): boolean } | undefined;
  /** Whether it listens on the application's own server, which others may reach whatever the node's address is. */
  readonly sharesServer?: boolean | undefined;
  /**
   * Accepts connections at `url`. `accept` is called for each one before anything is received on it, and then `opened`
   * is called on the handler that it returns.
   * @throws {ViewstampError} `AddressInUse` or `InvalidOptions`
   */
  listen(
    url: string,
    accept: (connection: Connection) => ConnectionHandler,
    options?: ListenOptions,
  ): Promise<Listener>;
}

/** The size limit of a frame in bytes (1 MiB). A larger frame ends the connection. */
export const MAX_FRAME_BYTES: number = 1 << 20;
