/**
 * Frames on a local socket, each after its length.
 * @module
 */
import { Buffer } from "node:buffer";
import type { Socket } from "node:net";
import type { Timer } from "../../kernel/protocol/environment.ts";
import { type Connection, type ConnectionHandler, MAX_FRAME_BYTES } from "../../kernel/protocol/transport.ts";
import { systemEnvironment } from "../../kernel/time/environment.ts";

const LENGTH_BYTES = 4;
const MAX_GREETING_BYTES = 64;
/** Frames that have not been delivered this long after `close` are dropped. */
const LINGER_MS = 1000;

/** Until `open` is called, frames are those of the greeting, and may only be short. */
export class SocketConnection implements Connection {
  readonly remoteAddress = "the data directory";
  /** The greeting has proved it before the node gets the connection. */
  readonly hasDirectoryAccess = true;
  readonly #socket: Socket;
  #handler: Omit<ConnectionHandler, "opened">;
  #state: "greeting" | "open" | "closed" = "greeting";
  #deadline: Timer;
  readonly #length: Uint8Array = new Uint8Array(LENGTH_BYTES);
  /** What is being read: `#length` or a frame. */
  #target: Uint8Array = this.#length;
  #filled = 0;

  constructor(socket: Socket, greetingMs: number, handler: Omit<ConnectionHandler, "opened">) {
    this.#socket = socket;
    this.#handler = handler;
    // If this thread was the one that blocked, the answer is waiting, and is read first.
    this.#deadline = systemEnvironment.setTimer(greetingMs, () =>
      systemEnvironment.afterIteration(() => {
        if (this.#state === "greeting") this.close(`no answer within ${greetingMs} ms`, true);
      }),
    );
    socket.on("data", (chunk: Uint8Array) => this.#read(chunk));
    socket.on("error", (error: NodeJS.ErrnoException) => this.close(error.code ?? error.message, true));
    socket.on("end", () => this.close("the other process closed the connection", true));
    socket.on("close", () => {
      this.close("the connection was lost", true);
      this.#deadline.cancel();
    });
  }

  get queuedBytes(): number {
    return this.#socket.writableLength;
  }

  /** Ends the greeting. Later events go to the handler that `accept` returns. */
  open(accept: (connection: Connection) => ConnectionHandler): void {
    if (this.#state !== "greeting") return;
    this.#state = "open";
    this.#deadline.cancel();
    const handler = accept(this);
    this.#handler = handler;
    if (this.#state === "open") handler.opened();
  }

  greet(text: string): void {
    if (this.#state === "greeting") this.#write(new TextEncoder().encode(text));
  }

  send(frame: Uint8Array): void {
    if (this.#state === "open") this.#write(frame);
  }

  close(reason: string, abrupt = false): void {
    if (this.#state === "closed") return;
    const refused = this.#state === "greeting";
    this.#state = "closed";
    this.#deadline.cancel();
    if (abrupt || refused) this.#socket.destroy();
    else {
      this.#deadline = systemEnvironment.setTimer(LINGER_MS, () => this.#socket.destroy(), true);
      this.#socket.end();
    }
    void Promise.resolve().then(() => this.#handler.closed({ refused, reason }));
  }

  #write(frame: Uint8Array): void {
    const bytes = Buffer.allocUnsafe(LENGTH_BYTES + frame.length);
    bytes.writeUInt32BE(frame.length);
    bytes.set(frame, LENGTH_BYTES);
    this.#socket.write(bytes);
  }

  #read(chunk: Uint8Array): void {
    let at = 0;
    while (this.#state !== "closed") {
      const target = this.#target;
      const part = chunk.subarray(at, at + target.length - this.#filled);
      target.set(part, this.#filled);
      at += part.length;
      this.#filled += part.length;
      if (this.#filled < target.length) return;
      this.#filled = 0;
      this.#target = this.#length;
      if (target === this.#length) this.#expect(target.reduce((sum, byte) => sum * 256 + byte, 0));
      else this.#handler.received(target);
    }
  }

  #expect(bytes: number): void {
    if (bytes <= (this.#state === "open" ? MAX_FRAME_BYTES : MAX_GREETING_BYTES)) this.#target = new Uint8Array(bytes);
    else this.close(`a frame of ${bytes} bytes is too large`, true);
  }
}
