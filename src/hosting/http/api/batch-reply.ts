/**
 * The reply to a batch, with one line of JSON for each call. Lines leave as the calls end, so a slow call delays no
 * other. Their memory is counted until the server has taken them.
 * @module
 */
import { BATCH_REPLY_TYPE } from "../../../kernel/client/http/batches.ts";
import type { Timer } from "../../../kernel/protocol/environment.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { HttpReply } from "../../../kernel/protocol/http.ts";
import { errorReply } from "../errors.ts";
import type { ApiCaller } from "./caller.ts";
import { countedStream } from "./counted-stream.ts";
import { concatenated } from "./request.ts";

/** Reads are deferred once the replies have this size. The reply to a command is always sent. */
const MAX_REPLY_BYTES = 4 * 1024 * 1024;
/** How long finished calls wait for the others. A reply in one piece costs less, and keeps calls in step. */
const LINGER_MS = 20;
/** Longer text waits for its socket as bytes, which lie outside the heap. */
const MAX_TEXT_LENGTH = 16 * 1024;
/** A line is held as a piece, and again when the pieces are joined. */
const LINE_COPIES = 2;
/** Memory for a reply of this size is reserved before a call runs, so that a full node can still answer it. */
const SHORT_REPLY_BYTES = 512;

const UTF_8 = new TextEncoder();

export class BatchReply {
  readonly #caller: ApiCaller;
  #running: number;
  #bytes = 0;
  /** What has not been taken: the pieces, and then the text. */
  #pieces: Uint8Array[] = [];
  #text = "";
  #linger: Timer | undefined;
  #isDue = false;
  #wake: (() => void) | undefined;

  /** @throws {ViewstampError} `Overloaded` */
  constructor(caller: ApiCaller, calls: number) {
    caller.reserve(calls * LINE_COPIES * SHORT_REPLY_BYTES);
    this.#caller = caller;
    this.#running = calls;
  }

  add(index: number, reply: HttpReply, hasSentCommand: boolean): void {
    // No call of a batch answers with a stream.
    const body = reply.body as string | Uint8Array | null;
    if (body !== null && this.#reserve(body.length, hasSentCommand)) return this.#append(index, reply);
    if (!hasSentCommand) return this.#ended(`{"index":${index},"deferred":true}\n`);
    const text = "this node has no memory for the reply: send the call again with its Idempotency-Key";
    this.#append(index, errorReply(new ViewstampError("Overloaded", text, { outcomeUnknown: true })));
  }

  /** Resolves once the first lines are due. */
  async begin(): Promise<HttpReply> {
    await this.#due();
    const headers = { "content-type": BATCH_REPLY_TYPE };
    // The header keeps nginx from holding lines back.
    if (this.#running > 0)
      return { status: 200, headers: { ...headers, "x-accel-buffering": "no" }, body: this.#stream() };
    const isShort = this.#pieces.length === 0 && this.#text.length <= MAX_TEXT_LENGTH;
    return { status: 200, headers, body: isShort ? this.#text : this.#take() };
  }

  #reserve(bytes: number, isNeeded: boolean): boolean {
    if (bytes <= SHORT_REPLY_BYTES) return true;
    if (!isNeeded && this.#bytes + bytes > MAX_REPLY_BYTES) return false;
    try {
      this.#caller.reserve(LINE_COPIES * bytes);
    } catch {
      return false;
    }
    this.#bytes += bytes;
    return true;
  }

  #append(index: number, { status, headers, body }: HttpReply): void {
    const { "content-type": _type, "content-length": _length, ...own } = headers;
    this.#text += `{"index":${index},"status":${status},"headers":${JSON.stringify(own)},"body":`;
    if (typeof body === "string") return this.#ended(`${body}}\n`);
    this.#pieces.push(UTF_8.encode(this.#text), body as Uint8Array);
    this.#text = "";
    this.#ended("}\n");
  }

  #ended(restOfLine: string): void {
    this.#text += restOfLine;
    if (--this.#running === 0) this.#becomeDue();
    else if (!this.#isDue) this.#linger ??= this.#caller.node.environment.setTimer(LINGER_MS, () => this.#becomeDue());
  }

  #becomeDue(): void {
    this.#linger?.cancel();
    this.#linger = undefined;
    this.#isDue = true;
    this.#wake?.();
  }

  async #due(): Promise<void> {
    if (!this.#isDue) await new Promise<void>((resolve) => (this.#wake = resolve));
  }

  #take(): Uint8Array {
    const last = UTF_8.encode(this.#text);
    const pieces = [...this.#pieces, last];
    this.#pieces = [];
    this.#text = "";
    this.#isDue = false;
    if (pieces.length === 1) return last;
    const size = pieces.reduce((sum, { length }) => sum + length, 0);
    return concatenated(pieces, size);
  }

  #stream(): ReadableStream<Uint8Array> {
    return countedStream(this.#caller, {
      next: () => this.#due().then(() => this.#take()),
      isOver: () => this.#running === 0 && !this.#isDue,
      drop: () => void this.#pieces.splice(0),
    });
  }
}
