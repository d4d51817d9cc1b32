/**
 * The route `/v1/watch/job`: one job until its end, as server-sent events.
 * @module
 */
import { quoted } from "../../../kernel/auth/rights.ts";
import { toJson } from "../../../kernel/client/http/json.ts";
import { hasCode } from "../../../kernel/protocol/errors.ts";
import type { HttpReply } from "../../../kernel/protocol/http.ts";
import type { fetchParts } from "../../../services/jobs/client/parts.ts";
import { watchJob } from "../../../services/jobs/client/watching.ts";
import type { JobRef } from "../../../services/jobs/machine/calls.ts";
import type { Watched } from "../../../services/jobs/machine/control-calls.ts";
import { isFinished } from "../../../services/jobs/machine/state/rows.ts";
import { HttpError, invalidInput } from "../errors.ts";
import { type ApiCaller, cancelledError } from "./caller.ts";
import { EventStream, encoded, streamReply } from "./event-stream.ts";
import { jobsCall } from "./jobs.ts";
import { fetchCounted, PIECE_BYTES } from "./large-values.ts";
import { parametersOf } from "./request.ts";
import { BODY_COPIES } from "./request-memory.ts";
import { stoppingError, TIMEOUT_MS } from "./upstream.ts";

/** The id of the last event. An `EventSource` reconnects whenever a stream ends, and only a 204 stops it quietly. */
const END = "end";

export async function streamJob(caller: ApiCaller): Promise<HttpReply> {
  const { request } = caller;
  const { queue, id } = parametersOf(request, ["queue", "id"]);
  if (queue === undefined || id === undefined) throw invalidInput("name the job with ?queue=QUEUE&id=ID");
  const ref = { queue, id };
  // A refusal needs an HTTP status, so the job is read once before the stream starts.
  const { job, outcome } = (await caller.ask(jobsCall("watch", ref))) as Watched;
  if (request.headers.get("Last-Event-ID") === END) return { status: 204, headers: {}, body: null };
  if ((job ?? outcome) === undefined) throw notFound(ref);
  return streamReply(request, () => new JobStream(caller, ref));
}

class JobStream extends EventStream {
  readonly #ref: JobRef;
  readonly #left: AbortController = new AbortController();
  /** The size of the largest event so far. The stream holds one at a time, which counts as its request's memory. */
  #largest = 0;

  constructor(caller: ApiCaller, ref: JobRef) {
    super(caller);
    this.#ref = ref;
  }

  protected async *events(): AsyncGenerator<Uint8Array, void> {
    const options = { signal: this.#left.signal, timeoutMs: TIMEOUT_MS };
    const changes = watchJob(this.caller.core, this.#ref, options, (job) => job, this.#fetchResult);
    const next = () =>
      changes.next().catch((error: unknown) => {
        throw hasCode(error, "JobNotFound") ? notFound(this.#ref) : error;
      });
    for (let isLast = false; !isLast;) {
      const { value: job } = yield* this.waitFor(next);
      if (job === undefined) throw stoppingError();
      isLast = isFinished(job.state);
      // JSON has no raw line breaks, so users' text cannot start another event.
      const event = encoded(`${isLast ? `id: ${END}\n` : ""}event: job\ndata: ${JSON.stringify(toJson(job))}\n\n`);
      // A stream that has ended has given its memory back, and must take no more.
      if (this.#left.signal.aborted) return;
      // A large result was counted when it was fetched.
      const { length } = job.resultBytes === undefined ? event : JSON.stringify(toJson({ ...job, result: undefined }));
      this.caller.reserve(BODY_COPIES * Math.max(0, length - this.#largest));
      this.#largest = Math.max(this.#largest, length);
      for (let at = 0; at < event.length; at += PIECE_BYTES) yield event.subarray(at, at + PIECE_BYTES);
    }
  }

  /** The stream may end meanwhile, and the memory that is reserved after that must be given back too. */
  readonly #fetchResult: typeof fetchParts = async (...value) => {
    if (this.#left.signal.aborted) throw cancelledError();
    const release = this.caller.hold();
    return fetchCounted(this.caller, ...value).finally(release);
  };

  protected letGo(): void {
    this.#left.abort();
  }
}

function notFound({ queue, id }: JobRef): HttpError {
  return new HttpError("NotFound", `queue ${quoted(queue)} has no job ${quoted(id)}`);
}
