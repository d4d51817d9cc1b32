/**
 * The body of an HTTP request, chunk by chunk. The stream's own iterator costs more than the rest of a small request.
 * @module
 */
import type { IncomingMessage } from "node:http";
import type { SocketLimits } from "./limits.ts";

interface Reader {
  resolve(chunk: Uint8Array | undefined): void;
  reject(error: Error): void;
}

export class RequestBody {
  /** `broken`: the connection closed before the end. `discarded`: the response is complete. */
  state: "open" | "ended" | "stalled" | "broken" | "discarded" = "open";
  readonly #incoming: IncomingMessage;
  readonly #limits: SocketLimits;
  /** The stream is paused while this has a chunk, so it stays short. */
  readonly #unread: Uint8Array[] = [];
  #reader: Reader | undefined;

  constructor(incoming: IncomingMessage, limits: SocketLimits) {
    this.#incoming = incoming;
    this.#limits = limits;
    const broken = (): void => this.#end("broken");
    incoming.on("data", (chunk: Uint8Array) => this.#received(chunk));
    incoming.on("end", () => this.#end("ended"));
    incoming.on("error", broken);
    incoming.on("close", broken);
    if (incoming.destroyed) broken();
  }

  /** The idle deadline runs while a read waits, so each chunk restarts it. */
  read(): Promise<Uint8Array | undefined> {
    const chunk = this.#unread.shift();
    if (chunk !== undefined || this.state === "ended") return Promise.resolve(chunk);
    if (this.state !== "open") return Promise.reject(this.#error());
    return new Promise((resolve, reject) => {
      this.#reader = { resolve, reject };
      this.#limits.awaitProgress(this.#incoming.socket, () => this.#end("stalled"));
      this.#incoming.resume();
    });
  }

  /** Leaves the socket's deadline alone, which now covers the wait for the next request. */
  discard(): void {
    if (this.state !== "open") return;
    this.state = "discarded";
    this.#unread.length = 0;
    this.#reader?.reject(this.#error());
    this.#reader = undefined;
    this.#incoming.resume();
  }

  #received(chunk: Uint8Array): void {
    if (this.state !== "open") return;
    const reader = this.#takeReader();
    if (reader !== undefined) return reader.resolve(chunk);
    this.#unread.push(chunk);
    this.#incoming.pause();
  }

  #end(state: "ended" | "stalled" | "broken"): void {
    if (this.state !== "open") return;
    this.state = state;
    const reader = this.#takeReader();
    if (state === "ended") reader?.resolve(undefined);
    else reader?.reject(this.#error());
  }

  #takeReader(): Reader | undefined {
    const reader = this.#reader;
    this.#reader = undefined;
    if (reader !== undefined) this.#limits.stopWaiting(this.#incoming.socket);
    return reader;
  }

  #error(): Error {
    return new Error(`the body is ${this.state}`);
  }
}
