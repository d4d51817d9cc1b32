/**
 * The route `/v1/watch`: a watch as server-sent events.
 * @module
 */

import { COMMENT } from "../../../kernel/client/http/events.ts";
import { THE_SERVER } from "../../../kernel/protocol/allow.ts";
import type { HttpReply } from "../../../kernel/protocol/http.ts";
import type { ApiCaller } from "./caller.ts";
import type { SharedEvent } from "./event-feed.ts";
import type { EventHolder } from "./event-memory.ts";
import { EventStream, streamReply } from "./event-stream.ts";
import { forwarding } from "./forwarding.ts";
import { checkKeyLength, kvCall } from "./keys.ts";
import { parametersOf, wholeNumber } from "./request.ts";
import { stoppingError } from "./upstream.ts";

export async function watchKeys(caller: ApiCaller): Promise<HttpReply> {
  const { request } = caller;
  const parameters = parametersOf(request, ["prefix", "after"]);
  const prefix = checkKeyLength("prefix", parameters["prefix"] ?? "");
  // A browser that reconnects repeats the URL, so the header is the newer position.
  const position = request.headers.get("Last-Event-ID") || parameters["after"];
  const after = wholeNumber("Last-Event-ID or after", position, 0, Number.MAX_SAFE_INTEGER);
  // A refusal needs an HTTP status, so the rights are tested before the stream starts. No version is this high, so the
  // answer is empty.
  await caller.ask(kvCall("changes", { prefix, after: Number.MAX_SAFE_INTEGER }, 2));
  return streamReply(request, () => new KeyStream(caller, prefix, after));
}

class KeyStream extends EventStream implements EventHolder {
  readonly #prefix: string;
  #after: number | undefined;
  #event: SharedEvent | undefined;
  /** When the event became ready, or the client last took a piece of it. `undefined` while it is being read. */
  #progressAt: number | undefined;

  constructor(caller: ApiCaller, prefix: string, after: number | undefined) {
    super(caller);
    this.#prefix = prefix;
    this.#after = after;
  }

  evictIfStalledSince(time: number): void {
    if (this.#progressAt !== undefined && this.#progressAt <= time) this.close();
  }

  protected async *events(): AsyncGenerator<Uint8Array, void> {
    const { environment } = this.caller.node;
    for (;;) {
      const event = yield* this.waitFor(
        () => this.#read(),
        () => this.#heartbeat(),
      );
      for (let index = 0, piece = event.piece(0); piece !== undefined; piece = event.piece(++index)) {
        this.#progressAt = environment.now();
        yield piece;
      }
      event.leave(this);
    }
  }

  protected letGo(): void {
    this.#event?.leave(this);
  }

  async #read(): Promise<SharedEvent> {
    const { upstream, node } = this.caller;
    // Streams share their reads, which therefore have no subject.
    const asServer = this.caller.identity.isServer ? forwarding(node, "kv", THE_SERVER) : undefined;
    const event = upstream.events.join(this, upstream.core, this.#prefix, this.#after, asServer);
    this.#event = event;
    this.#progressAt = undefined;
    this.#after = await event.ready.finally(() => {
      this.#progressAt = node.environment.now();
    });
    if (this.#after === undefined) throw stoppingError();
    return event;
  }

  #heartbeat(): string {
    const { upstream, node } = this.caller;
    upstream.events.memory.evictStalled(node.environment.now());
    const progress = this.#event?.progress;
    // The newer id keeps the client's position from ageing out of the history.
    return progress === undefined ? COMMENT : `:\nid: ${progress}\n\n`;
  }
}
