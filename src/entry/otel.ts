/**
 * OpenTelemetry spans for calls, lock waits and the attempts of jobs. It needs `@opentelemetry/api`.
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
  SpanKind,
  SpanStatusCode,
  TraceFlags,
  type TracerProvider,
  trace,
} from "@opentelemetry/api";
import { type TracedWork, type Tracer, tracing } from "../client/tracing.ts";
import { checkOption, refuseUnknown } from "../protocol/option-checks.ts";
import { VERSION } from "../protocol/release.ts";

/** The clients send these for many callers at once, so they belong to no single trace. */
const SHARED_CALLS = /^(locks\.|viewstampJobs\.(work|fire|follow)$)/;

/** @internal */
type Provider = TracerProvider;

/**
 * Traces every client of this process, including those that are already open. Returns a function that stops it. A second
 * call replaces the first. `tracerProvider` defaults to the global one.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function instrument(options: { readonly tracerProvider?: Provider | undefined } = {}): () => void {
  refuseUnknown(options, ["tracerProvider"], "instrument");
  const { tracerProvider: provider = trace } = options;
  checkOption(typeof provider?.getTracer === "function", "tracerProvider", "a TracerProvider", provider);
  const tracer = tracerOn(provider);
  tracing.tracer = tracer;
  return () => {
    if (tracing.tracer === tracer) tracing.tracer = undefined;
  };
}

function tracerOn(provider: TracerProvider): Tracer {
  const spans = provider.getTracer("viewstamp", VERSION);
  return {
    current() {
      const parent = trace.getSpanContext(context.active());
      const isSampled = parent !== undefined && isSpanContextValid(parent) && parent.traceFlags & TraceFlags.SAMPLED;
      return isSampled ? `00-${parent.traceId}-${parent.spanId}-01` : undefined;
    },

    capture() {
      const active = context.active();
      return (run) => context.with(active, run);
    },

    call(machine, name, input, send) {
      const method = `${machine}.${name}`;
      if (!isInsideSpan() || SHARED_CALLS.test(method)) return send();
      const attributes = { "db.system.name": "viewstamp", "db.namespace": machine, "db.operation.name": name };
      const isAdd = machine === "viewstampJobs" && name.startsWith("add");
      const span = spans.startSpan(method, { kind: isAdd ? SpanKind.PRODUCER : SpanKind.CLIENT, attributes });
      if (isAdd) span.setAttributes(messaging("send", (input as { readonly queue: string }).queue));
      const { end } = workOf(span);
      return send().then(
        (result) => {
          end("done");
          return result;
        },
        (error: unknown) => {
          end("failed", error);
          throw error;
        },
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

/** A background loop inherits the context that started it. Once that span has ended, the loop adds nothing to its trace. */
function isInsideSpan(): boolean {
  return trace.getSpan(context.active())?.isRecording() === true;
}

function messaging(operation: "send" | "process", queue: string): Record<string, string> {
  return {
    "messaging.system": "viewstamp",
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
