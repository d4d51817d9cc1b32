/**
 * Lets a service tell a client's `close` about a write that the session does not have yet, because it waits for an
 * earlier call or takes several commands. Such an *accepted* write is counted, and its commands still pass while the
 * client closes.
 * @module
 */

/** The key of a typed client's `WriteCounter`. Channels may come from another copy of this package. */
export const WRITES: unique symbol = Symbol.for("viewstamp.writes");
/** Marks the options of a call that is part of an accepted write. */
export const ACCEPTED: unique symbol = Symbol.for("viewstamp.accepted");
/** Marks the options of a call that only frees what its session holds. It passes for as long as that session lasts. */
export const RELEASES: unique symbol = Symbol("viewstamp.releases");

/** The writes that were accepted in one period, as the number of those without an outcome. */
export interface Cohort {
  open: number;
}

export interface WriteCounter {
  /** Returns `undefined` if the client refuses new calls. The write must then go on unmarked, to get its refusal. */
  accept(): Cohort | undefined;
  /** Must follow each `accept` once, when the write has its outcome. */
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

/** Counts all the calls of `send` as one write. Each of them must get the options that `send` is given. */
export async function asOneWrite<Options extends object | undefined, Result>(
  writes: WriteCounter | undefined,
  options: Options,
  send: (options: Options) => Promise<Result>,
): Promise<Result> {
  // Options that are no object are left for the first call to refuse.
  const isValid = options === undefined || (typeof options === "object" && options !== null && !Array.isArray(options));
  const cohort = isValid && !isAccepted(options) ? writes?.accept() : undefined;
  try {
    return await send(cohort === undefined ? options : (accepted(options) as Options));
  } finally {
    writes?.settle(cohort);
  }
}
