/**
 * The route `/v1/watch/stream`: a job's stream until its end, as server-sent events.
 * @module
 */
import { toJson } from "../../../kernel/client/http/json.ts";
import { MachineError } from "../../../kernel/protocol/errors.ts";
import { type HttpReply, jsonReply } from "../../../kernel/protocol/http.ts";
import { openEvents, textOfEvent } from "../../../services/jobs/client/event-source.ts";
import { readStream } from "../../../services/jobs/client/reading.ts";
import { eventsOf } from "../../../services/jobs/client/stream-events.ts";
import type { StreamEvent } from "../../../services/jobs/machine/calls.ts";
import { errorOf } from "../../../services/jobs/machine/refusals.ts";
import type { ReadInput, StreamPage } from "../../../services/jobs/machine/stream-calls.ts";
import { invalidInput } from "../errors.ts";
import type { ApiCaller } from "./caller.ts";
import { EventStream, encoded, streamReply } from "./event-stream.ts";
import { jobsCall } from "./jobs.ts";
import { parametersOf } from "./request.ts";
import { stoppingError, TIMEOUT_MS } from "./upstream.ts";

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
  const poll = async (after: string | undefined): Promise<StreamEvent[]> =>
    eventsOf((await caller.ask(jobsCall("read", { queue, id, after })).catch(throwTyped)) as StreamPage | undefined);
  if (wait === "false") return jsonReply(toJson(await poll(after)));
  const opened = await openEvents(request, poll);
  if (opened === undefined) return { status: 204, headers: {}, body: null };
  const first = chunkOf(opened.first);
  caller.reserve(first.bytes.length);
  return streamReply(request, () => new ValueStream(caller, { queue, id, after: opened.after }, first));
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
    const chunks = readStream(this.caller.core, this.#input, options, (events) => [chunkOf(events)]);
    if (this.#chunk.bytes.length > 0) yield this.#chunk.bytes;
    while (!this.#chunk.isLast) {
      const { value } = yield* this.waitFor(() => chunks.next().catch(throwTyped));
      if (value === undefined) throw stoppingError();
      // A response that has ended has given its memory back, and must take no more.
      if (this.#left.signal.aborted) return;
      this.caller.unreserve(this.#chunk.bytes.length);
      this.#chunk = value;
      this.caller.reserve(value.bytes.length);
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
