/**
 * One end of a WebSocket as a connection of the transport contract, for both the dialer and the listener. It works with
 * `ws` and with a browser's WebSocket.
 * @module
 */
// biome-ignore lint/suspicious/noTsIgnore: it is an error only where the sources are installed, without @types/ws
// @ts-ignore
import type WebSocket from "ws";
import {
  type Closed,
  type Connection,
  type ConnectionHandler,
  MAX_FRAME_BYTES,
} from "../../src/kernel/protocol/transport.ts";
import { dialFailureOf } from "./dial-failure.ts";

export interface Limits {
  /** A dial that has not opened by then has failed. */
  readonly dialTimeoutMs: number;
  /** A graceful close that is not answered by then becomes an abrupt one. */
  readonly closeTimeoutMs: number;
  /** An accepted connection is pinged about this often. */
  readonly probeMs: number;
  /** An HTTP connection that makes no progress for this long is closed. */
  readonly idleTimeoutMs: number;
}

/** The listener's side of an accepted connection. */
export interface Acceptance {
  readonly remoteAddress: string | undefined;
  handshakeDone(): void;
  ended(): void;
}

/** More than one, because a ping can wait a long time behind unread data. */
const MAX_UNANSWERED_PINGS = 3;
/** A resolver usually gives each name server 5 seconds, and tries each twice. */
const DNS_TIMEOUT_MS = 30_000;

const NORMAL_CLOSURE = 1000;
const UNSUPPORTED_DATA = 1003;
const MAX_REASON_BYTES = 123;

/** Describes a close frame that has a code but no reason. */
const CLOSE_REASONS: Readonly<Record<number, string>> = {
  1000: "closed by the peer",
  1001: "the peer went away",
  1003: "the peer does not accept this type of frame",
  1005: "closed by the peer",
  1006: "connection lost",
  1009: "the frame was too large for the peer",
};

export class WebSocketConnection implements Connection {
  readonly #limits: Limits;
  readonly #handler: ConnectionHandler;
  readonly #acceptance: Acceptance | undefined;
  #socket: WebSocket | undefined;
  /** While `closing`, queued frames are still delivered, but nothing more is received. */
  #phase: "opening" | "open" | "closing" | "ended" = "opening";
  #dialing: string | undefined;
  #reason = "";
  #dialFailure: Omit<Closed, "reason"> = { refused: false };
  /** Depending on the phase: the dial deadline, the next ping, or the close deadline. */
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** Pings since the peer last sent anything. */
  #unanswered = 0;

  constructor(limits: Limits, handlerOf: (connection: Connection) => ConnectionHandler, acceptance?: Acceptance) {
    this.#limits = limits;
    this.#acceptance = acceptance;
    this.#handler = handlerOf(this);
  }

  /** Waits for the socket that `connect` returns. If `connect` throws, the connection ends. */
  dial(connect: () => WebSocket): void {
    this.connecting();
    try {
      this.#attach(connect());
    } catch (error) {
      this.#end(error instanceof Error ? error.message : String(error));
    }
  }

  /** The dial waits for DNS, which has a deadline of its own. */
  lookingUp(host: string): void {
    const lookUp = `the DNS look-up of "${host}"`;
    this.#awaitDial(lookUp, DNS_TIMEOUT_MS, `${lookUp} did not finish`);
  }

  /** The dial waits for the other end. */
  connecting(): void {
    this.#awaitDial("the connection to open", this.#limits.dialTimeoutMs, "no answer");
  }

  #awaitDial(what: string, timeoutMs: number, failure: string): void {
    if (this.#phase !== "opening") return;
    this.#dialing = what;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#abort(`${failure} within ${timeoutMs} ms`), timeoutMs);
  }

  /** Takes over a socket that is open already. */
  take(socket: WebSocket): void {
    this.#attach(socket);
    if (this.#phase === "ended") {
      discard(socket);
      return;
    }
    socket.on("pong", () => {
      this.#unanswered = 0;
    });
    this.#open();
    this.#pingLater(socket);
  }

  get dialing(): string | undefined {
    return this.#phase === "opening" ? this.#dialing : undefined;
  }

  get remoteAddress(): string | undefined {
    return this.#acceptance?.remoteAddress;
  }

  handshakeDone(): void {
    this.#acceptance?.handshakeDone();
  }

  get queuedBytes(): number {
    return this.#phase === "ended" ? 0 : (this.#socket?.bufferedAmount ?? 0);
  }

  send(frame: Uint8Array): void {
    if (this.#phase !== "open") return;
    if (frame.byteLength > MAX_FRAME_BYTES) this.#abort(this.#tooLarge(frame.byteLength));
    else this.#socket?.send(frame);
  }

  close(reason: string, abrupt = false): void {
    if (this.#phase === "ended") return;
    if (abrupt || this.#phase === "opening") this.#abort(reason);
    else this.#sendClose(NORMAL_CLOSURE, reason);
  }

  #attach(socket: WebSocket): void {
    this.#socket = socket;
    socket.onopen = () => this.#open();
    if (typeof socket.on === "function") {
      // `ws` copies each frame for an ArrayBuffer. A Buffer is not passed on as it is, because its `slice` does not
      // copy.
      socket.on("message", (data: Buffer, isBinary: boolean) =>
        this.#receive(isBinary ? new Uint8Array(data.buffer, data.byteOffset, data.byteLength) : undefined),
      );
    } else {
      socket.binaryType = "arraybuffer";
      socket.onmessage = ({ data }: WebSocket.MessageEvent) =>
        this.#receive(typeof data === "string" ? undefined : new Uint8Array(data as ArrayBuffer));
    }
    socket.onerror = ({ error, message }: WebSocket.ErrorEvent) => this.#fail(error, message);
    socket.onclose = ({ code, reason }: WebSocket.CloseEvent) =>
      this.#end(this.#reason || reason || (CLOSE_REASONS[code] ?? `closed with code ${code}`));
  }

  #open(): void {
    if (this.#phase !== "opening") return;
    clearTimeout(this.#timer);
    this.#phase = "open";
    this.#handler.opened();
  }

  /** The jitter spreads out the pings of connections that opened together, as after a failover. */
  #pingLater(socket: WebSocket): void {
    if (this.#phase !== "open") return;
    const { probeMs } = this.#limits;
    this.#timer = setTimeout(
      () => {
        if (this.#unanswered === MAX_UNANSWERED_PINGS) {
          this.#abort(`no answer to ${MAX_UNANSWERED_PINGS} pings, sent up to ${probeMs} ms apart`);
          return;
        }
        this.#unanswered++;
        socket.ping();
        this.#pingLater(socket);
      },
      probeMs * (0.5 + Math.random() / 2),
    );
  }

  /** `undefined` stands for a text frame. */
  #receive(frame: Uint8Array | undefined): void {
    if (this.#phase !== "open") return;
    this.#unanswered = 0;
    if (frame === undefined) this.#sendClose(UNSUPPORTED_DATA, "text frames are not supported");
    else if (frame.byteLength > MAX_FRAME_BYTES) this.#abort(this.#tooLarge(frame.byteLength));
    else this.#handler.received(frame);
  }

  /** The socket closes itself after an error. An open socket first sends a close frame, which gets a deadline here. */
  #fail(error: unknown, message: string | undefined): void {
    const text = message || "connection failed";
    if (this.#phase === "opening") {
      const { reason, ...failure } = dialFailureOf(error, text);
      this.#reason ||= reason;
      this.#dialFailure = failure;
    }
    this.#reason ||= text;
    if (this.#phase === "open") this.#awaitClose();
  }

  #sendClose(code: number, reason: string): void {
    if (this.#phase === "closing") return;
    this.#reason = reason;
    this.#awaitClose();
    const socket = this.#socket;
    // A browser allows no standard close code other than 1000.
    if (socket !== undefined) socket.close("terminate" in socket ? code : NORMAL_CLOSURE, fit(reason));
  }

  #awaitClose(): void {
    clearTimeout(this.#timer);
    this.#phase = "closing";
    this.#timer = setTimeout(() => this.#abort(this.#reason), this.#limits.closeTimeoutMs);
  }

  #abort(reason: string): void {
    const socket = this.#socket;
    this.#dialFailure = { refused: false };
    this.#end(reason);
    if (socket !== undefined) discard(socket);
  }

  #end(reason: string): void {
    if (this.#phase === "ended") return;
    this.#phase = "ended";
    clearTimeout(this.#timer);
    const closed: Closed = { ...this.#dialFailure, reason };
    // Some runtimes close a socket from inside the call that asked for it. Fake timers replace `queueMicrotask`, but
    // not promises.
    void Promise.resolve().then(() => {
      this.#acceptance?.ended();
      this.#handler.closed(closed);
    });
  }

  #tooLarge(bytes: number): string {
    return `a frame of ${bytes} bytes exceeds the limit of ${MAX_FRAME_BYTES}`;
  }
}

/** A browser's WebSocket has no `terminate`. It closes gracefully, and its later events are ignored. */
function discard(socket: WebSocket): void {
  if ("terminate" in socket) socket.terminate();
  else (socket as WebSocket).close();
}

/** Cuts the reason, at a character boundary, to what fits into a close frame. */
function fit(reason: string): string {
  return reason.slice(0, new TextEncoder().encodeInto(reason, new Uint8Array(MAX_REASON_BYTES)).read);
}
