/**
 * Lets a service register a write that `close` must wait for. Such an *accepted* write may not be in the session's
 * queue yet: it may wait for an earlier call, or need several commands. A closing client still sends its commands.
 * @module
 */

/** The key of a typed client's `WriteCounter`. Registered, so that another copy of this package finds it. */
export const WRITES: unique symbol = Symbol.for("viewstamp.writes");
/** Marks the options of a call that is part of an accepted write. */
export const ACCEPTED: unique symbol = Symbol.for("viewstamp.accepted");
/** Marks the options of a call that only releases what its session holds. A closing client still sends it. */
export const RELEASES: unique symbol = Symbol("viewstamp.releases");

/** The writes accepted between two calls of `flush`. `open` counts the writes that have no outcome yet. */
export interface Cohort {
  open: number;
}

export interface WriteCounter {
  /** Returns `undefined` if the client refuses new calls. Send the write without `ACCEPTED` then, so it is refused. */
  accept(): Cohort | undefined;
  /** Must be called once for each `accept`, when the write has its outcome. */
  settle(cohort: Cohort | undefined): void;
}

/** The counter of a typed client. An edge client has none, because it has no `close`. */
export function writesOf(client: object): WriteCounter | undefined {
  return (client as { readonly [WRITES]?: WriteCounter })[WRITES];
}

export function isAccepted(options: unknown): boolean {
  return typeof options === "object" && options !== null && ACCEPTED in options;
}

export function accepted<Options extends object>(options: Options | undefined): Options {
  return { ...options, [ACCEPTED]: true } as unknown as Options;
}

/** Counts all calls that `send` makes as one write. `send` must pass its `options` argument to each call. */
export async function asOneWrite<Options extends object | undefined, Result>(
  writes: WriteCounter | undefined,
  options: Options,
  send: (options: Options) => Promise<Result>,
): Promise<Result> {
  // Invalid options are passed on unchanged, so that the first call rejects them.
  const isValid = options === undefined || (typeof options === "object" && options !== null && !Array.isArray(options));
  const cohort = isValid && !isAccepted(options) ? writes?.accept() : undefined;
  try {
    return await send(cohort === undefined ? options : (accepted(options) as Options));
  } finally {
    writes?.settle(cohort);
  }
}
