/**
 * OpenTelemetry spans for calls, lock waits and the attempts of jobs. It needs `@opentelemetry/api`.
 *
 * These spans are recorded:
 * - `MACHINE.CALL`, such as `kv.put` (client): a command or query, with its retries.
 * - `locks.wait` (client): the wait for a lock or permit. A lock that is cached and free has no span.
 * - `viewstampJobs.add` and `viewstampJobs.addMany` (producer): adding jobs to one queue, directly or in a commit. If a
 *   check of the commit fails, the outcome is `skipped`.
 * - `process QUEUE` (consumer): one attempt of a job. It links to the producer span if the job was added in a sampled
 *   trace. A job from a schedule or from `ctx.addJob` has no link.
 *
 * The spans have these attributes:
 * - All spans: `viewstamp.outcome`, such as `done` or `failed`. A failed span has the error's code or name in
 *   `error.type`.
 * - Calls: `db.system.name` (`viewstamp`), `db.namespace` (the machine) and `db.operation.name` (the call).
 * - `locks.wait`: `viewstamp.lock.names` and `viewstamp.lock.mode`.
 * - Producers and consumers: `messaging.system` and `messaging.system.name` (`viewstamp`), `messaging.operation.name`
 *   and `messaging.operation.type` (`send` or `process`), `messaging.destination.name` (the queue), and
 *   `messaging.message.id` (the job's id). A batch has `messaging.batch.message_count` instead of an id, and a consumer
 *   has `viewstamp.job.attempt`.
 *
 * @example
 * ```ts
 * import { instrument } from "viewstamp/otel";
 *
 * instrument();
 * ```
 * @module
 */
import {
  context,
  isSpanContextValid,
  type Link,
  ROOT_CONTEXT,
  type Span,
  type SpanContext,
  SpanKind,
  SpanStatusCode,
  TraceFlags,
  type TracerProvider,
  trace,
} from "@opentelemetry/api";
import { checkOption, refuseUnknown } from "../kernel/protocol/option-checks.ts";
import { VERSION } from "../kernel/protocol/release.ts";
import { type TracedWork, type Tracer, tracing } from "../services/common/tracing.ts";
import type { Committed } from "../services/jobs/client/commit-types.ts";

/** The clients send these for many callers at once, so they belong to no single trace. */
const SHARED_CALLS = /^(locks\.|viewstampJobs\.(work|fire|follow)$)/;

const JOBS = "viewstampJobs";
const COMMIT = "~system.commit";

/** The fields that tracing reads in a job, or in the input of a call that adds jobs. */
interface Adding {
  readonly queue?: unknown;
  readonly trace?: unknown;
  readonly jobs?: unknown;
}

/** @internal */
type Provider = TracerProvider;

/**
 * Traces every client of this process, including those that are already open. Returns a function that stops it. A
 * second call replaces the first.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function instrument(
  options: {
    /** Default: the global one. */
    readonly tracerProvider?: Provider | undefined;
    /** Names a span that adds jobs `send QUEUE`, as OpenTelemetry's conventions do. Default: after the call. */
    readonly conventionalNames?: boolean | undefined;
  } = {},
): () => void {
  refuseUnknown(options, ["tracerProvider", "conventionalNames"], "instrument");
  const { tracerProvider: provider = trace, conventionalNames = false } = options;
  checkOption(typeof conventionalNames === "boolean", "conventionalNames", "true or false", conventionalNames);
  checkOption(typeof provider?.getTracer === "function", "tracerProvider", "a TracerProvider", provider);
  const tracer = tracerOn(provider, conventionalNames);
  tracing.tracer = tracer;
  return () => {
    if (tracing.tracer === tracer) tracing.tracer = undefined;
  };
}

function tracerOn(provider: TracerProvider, conventionalNames: boolean): Tracer {
  const spans = provider.getTracer("viewstamp", VERSION);

  function producer(method: string, queue: string, batch: number | undefined, parent = context.active()): Span {
    const attributes = {
      ...messaging("send", queue),
      ...(batch !== undefined && { "messaging.batch.message_count": batch }),
    };
    return spans.startSpan(
      conventionalNames ? `send ${queue}` : method,
      { kind: SpanKind.PRODUCER, attributes },
      parent,
    );
  }

  /** Gives the commit's span one producer span for each queue. */
  function commitJobs<Result>(
    commit: Span,
    jobs: Adding[],
    send: (jobs: Adding[]) => Promise<Result>,
  ): Promise<Result> {
    const parent = trace.setSpan(context.active(), commit);
    const queues = jobs.map((job) => String(job?.queue));
    const added = [...jobs];
    const producers = [...new Set(queues)].map((queue) => {
      const indexes = [...queues.keys()].filter((index) => queues[index] === queue);
      const batch = indexes.length > 1 ? indexes.length : undefined;
      const span = producer(`${JOBS}.${batch ? "addMany" : "add"}`, queue, batch, parent);
      for (const index of indexes) added[index] = addedIn(span, jobs[index] as Adding);
      return { span, only: batch ? undefined : indexes[0] };
    });
    let sent = send(added);
    for (const { span, only } of producers)
      sent = endingWith(sent, span, (result) => {
        const committed = result as Committed;
        if (!committed.done) workOf(span).end("skipped");
        else if (only !== undefined) noteId(span, committed.jobs[only]);
      });
    return sent;
  }

  return {
    current: () => traceparentOf(trace.getSpanContext(context.active())),

    capture() {
      const active = context.active();
      return (run) => context.with(active, run);
    },

    call(machine, name, input, send) {
      const method = `${machine}.${name}`;
      if (!isInsideSpan() || SHARED_CALLS.test(method)) return send();
      const attributes = { "db.system.name": "viewstamp", "db.namespace": machine, "db.operation.name": name };
      const fields: Adding = Object(input);
      const jobs: Adding[] | undefined = Array.isArray(fields.jobs) ? fields.jobs : undefined;
      if (machine === JOBS && name.startsWith("add")) {
        const span = producer(method, String(fields.queue), jobs?.length).setAttributes(attributes);
        const sent = send(jobs ? { ...fields, jobs: jobs.map((job) => addedIn(span, job)) } : addedIn(span, fields));
        return endingWith(sent, span, (added) => noteId(span, added));
      }
      const span = spans.startSpan(method, { kind: SpanKind.CLIENT, attributes });
      if (method !== COMMIT || jobs === undefined) return endingWith(send(), span);
      return endingWith(
        commitJobs(span, jobs, (added) => send({ ...fields, jobs: added })),
        span,
      );
    },

    lockWait(names, mode) {
      if (!isInsideSpan()) return undefined;
      const attributes = { "viewstamp.lock.names": [...names], "viewstamp.lock.mode": mode };
      return workOf(spans.startSpan("locks.wait", { kind: SpanKind.CLIENT, attributes }));
    },

    // Each attempt begins a trace. As a child, it would make one endless trace of jobs that add further jobs.
    attempt({ queue, id, attempt, trace: added }) {
      const attributes = {
        ...messaging("process", queue),
        "messaging.message.id": id,
        "viewstamp.job.attempt": attempt,
      };
      const options = { kind: SpanKind.CONSUMER, attributes, links: linksTo(added) };
      return workOf(spans.startSpan(`process ${queue}`, options, ROOT_CONTEXT));
    },
  };
}

function traceparentOf(span: SpanContext | undefined): string | undefined {
  const isSampled = span !== undefined && isSpanContextValid(span) && span.traceFlags & TraceFlags.SAMPLED;
  return isSampled ? `00-${span.traceId}-${span.spanId}-01` : undefined;
}

/**
 * Makes the job's attempts link to `span`. A job without a trace gets none, because its cluster may not know the field.
 */
function addedIn(span: Span, job: Adding): Adding {
  return job?.trace === undefined ? job : { ...job, trace: traceparentOf(span.spanContext()) ?? job.trace };
}

function noteId(span: Span, added: unknown): void {
  const { id } = Object(added);
  if (typeof id === "string") span.setAttribute("messaging.message.id", id);
}

function endingWith<Result>(sent: Promise<Result>, span: Span, note?: (result: Result) => void): Promise<Result> {
  const { end } = workOf(span);
  return sent.then(
    (result) => {
      note?.(result);
      end("done");
      return result;
    },
    (error: unknown) => {
      end("failed", error);
      throw error;
    },
  );
}

/**
 * A background loop inherits the context that started it. Once that span has ended, the loop adds nothing to its trace.
 */
function isInsideSpan(): boolean {
  return trace.getSpan(context.active())?.isRecording() === true;
}

function messaging(operation: "send" | "process", queue: string): Record<string, string> {
  return {
    // The conventions have renamed this, but back ends still recognise a messaging span by the old name.
    "messaging.system": "viewstamp",
    "messaging.system.name": "viewstamp",
    "messaging.operation.name": operation,
    "messaging.operation.type": operation,
    "messaging.destination.name": queue,
  };
}

/** Any client may have written `traceparent`, so a malformed one is ignored. */
function linksTo(traceparent = ""): Link[] {
  const [, traceId = "", spanId = "", flags = ""] = traceparent.split("-");
  const linked = { traceId, spanId, traceFlags: Number.parseInt(flags, 16) & TraceFlags.SAMPLED, isRemote: true };
  return isSpanContextValid(linked) ? [{ context: linked }] : [];
}

function workOf(span: Span): TracedWork {
  return {
    within: (run) => context.with(trace.setSpan(ROOT_CONTEXT, span), run),
    end(outcome, error) {
      if (!span.isRecording()) return;
      span.setAttribute("viewstamp.outcome", outcome);
      if (error !== undefined) recordFailure(span, error);
      span.end();
    },
  };
}

function recordFailure(span: Span, error: unknown): void {
  try {
    const { code, name = "Error", message = error, stack = "" } = Object(error) as Record<string, unknown>;
    const exception = { name: String(name), message: String(message), stack: String(stack) };
    span.setAttribute("error.type", typeof code === "string" ? code : exception.name);
    span.setStatus({ code: SpanStatusCode.ERROR, message: exception.message });
    span.recordException(exception);
  } catch {
    // A handler may throw a value that has no text, and its attempt must still be reported.
    span.setStatus({ code: SpanStatusCode.ERROR });
  }
}
