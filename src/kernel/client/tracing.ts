/**
 * Defines the global hook through which `viewstamp/otel` traces the calls of every client in the process. The client
 * itself therefore needs no dependency on OpenTelemetry.
 * @module
 */

export interface CallTracer {
  /** Calls `send` and settles with its result. It may pass `send` an input that carries trace context. */
  call<Result>(
    machine: string,
    name: string,
    input: unknown,
    send: (input?: unknown) => Promise<Result>,
  ): Promise<Result>;
  /** Returns a function that restores the caller's trace context, for a call that is sent later. */
  capture(): <Result>(run: () => Result) => Result;
}

const KEY = Symbol.for("viewstamp.tracing");
const shared = globalThis as { [KEY]?: CallTracer | undefined };

/** Stored on `globalThis`, because a preloaded script with another copy of this package often sets up tracing. */
export const callTracing: { tracer: CallTracer | undefined } = {
  get tracer() {
    return shared[KEY];
  },
  set tracer(tracer) {
    shared[KEY] = tracer;
  },
};
