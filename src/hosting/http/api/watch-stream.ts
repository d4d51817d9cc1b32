/**
 * The route `/v1/watch/stream`: a job's stream until its end, as server-sent events.
 * @module
 */
import { toJson } from "../../../kernel/client/http/json.ts";
import { MachineError } from "../../../kernel/protocol/errors.ts";
import { type HttpReply, jsonReply } from "../../../kernel/protocol/http.ts";
import type { Send } from "../../../services/jobs/client/bulk.ts";
import { openEvents, textOfEvent } from "../../../services/jobs/client/event-source.ts";
import { fetchLarge } from "../../../services/jobs/client/parts.ts";
import { readStream } from "../../../services/jobs/client/reading.ts";
import { eventsOf, wholePage } from "../../../services/jobs/client/stream-events.ts";
import type { StreamEvent } from "../../../services/jobs/machine/calls.ts";
import type { Parts } from "../../../services/jobs/machine/part-calls.ts";
import { errorOf } from "../../../services/jobs/machine/refusals.ts";
import type { ReadInput } from "../../../services/jobs/machine/stream-calls.ts";
import { invalidInput } from "../errors.ts";
import type { ApiCaller } from "./caller.ts";
import { EventStream, encoded, streamReply } from "./event-stream.ts";
import { jobsCall } from "./jobs.ts";
import { reserveLarge } from "./large-values.ts";
import { parametersOf } from "./request.ts";
import { stoppingError, TIMEOUT_MS } from "./upstream.ts";

/** A large value is on the heap as decoded and as text. */
const COPIES = 2;

/** The events of one page. */
interface Chunk {
  readonly bytes: Uint8Array;
  readonly isLast: boolean;
}

export async function followStream(caller: ApiCaller): Promise<HttpReply> {
  const { request } = caller;
  const { queue, id, after, wait = "true" } = parametersOf(request, ["queue", "id", "after", "wait"]);
  if (queue === undefined || id === undefined) throw invalidInput("name the job with ?queue=QUEUE&id=ID");
  if (wait !== "true" && wait !== "false") throw invalidInput("wait must be true or false");
  const send: Send = (name, input) => caller.ask(jobsCall(name, input)).catch(throwTyped);
  const large = new LargeMemory(caller);
  const poll = (after: string | undefined): Promise<StreamEvent[]> =>
    wholePage(
      () => send("read", { queue, id, after }),
      (parts) => {
        large.reserve(parts);
        return fetchLarge(send, queue, parts);
      },
    ).then(eventsOf);
  if (wait === "false") return jsonReply(toJson(await poll(after)));
  const opened = await openEvents(request, poll);
  if (opened === undefined) return { status: 204, headers: {}, body: null };
  const first = chunkOf(opened.first);
  large.release();
  reserveLarge(caller, first.bytes.length);
  return streamReply(request, () => new ValueStream(caller, { queue, id, after: opened.after }, first));
}

/** What a request holds for the large values of a page, until it has made the page's text. */
class LargeMemory {
  readonly #caller: ApiCaller;
  #bytes = 0;

  constructor(caller: ApiCaller) {
    this.#caller = caller;
  }

  reserve({ bytes }: Parts): void {
    reserveLarge(this.#caller, COPIES * bytes);
    this.#bytes += COPIES * bytes;
  }

  release(): void {
    this.#caller.unreserve(this.#bytes);
    this.#bytes = 0;
  }
}

class ValueStream extends EventStream {
  readonly #input: ReadInput;
  readonly #left: AbortController = new AbortController();
  /** The response holds one at a time, which counts as its request's memory. */
  #chunk: Chunk;

  constructor(caller: ApiCaller, input: ReadInput, first: Chunk) {
    super(caller);
    this.#input = input;
    this.#chunk = first;
  }

  protected async *events(): AsyncGenerator<Uint8Array, void> {
    const options = { signal: this.#left.signal, timeoutMs: TIMEOUT_MS };
    const large = new LargeMemory(this.caller);
    const onLarge = (parts: Parts): void => {
      this.#left.signal.throwIfAborted();
      large.reserve(parts);
    };
    const chunks = readStream(this.caller.core, this.#input, options, (events) => [chunkOf(events)], { onLarge });
    if (this.#chunk.bytes.length > 0) yield this.#chunk.bytes;
    while (!this.#chunk.isLast) {
      const { value } = yield* this.waitFor(() => chunks.next().catch(throwTyped));
      if (value === undefined) throw stoppingError();
      // A response that has ended has given its memory back, and must take no more.
      if (this.#left.signal.aborted) return;
      this.caller.unreserve(this.#chunk.bytes.length);
      large.release();
      this.#chunk = value;
      reserveLarge(this.caller, value.bytes.length);
      yield value.bytes;
    }
  }

  protected letGo(): void {
    this.#left.abort();
  }
}

function chunkOf(events: readonly StreamEvent[]): Chunk {
  return { bytes: encoded(events.map(textOfEvent).join("")), isLast: events.at(-1)?.end !== undefined };
}

function throwTyped(error: unknown): never {
  throw (error instanceof MachineError && errorOf(error)) || error;
}
