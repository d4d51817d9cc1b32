/**
 * Defines the entries of the replicated log.
 * @module
 */
import type { Viewstamp } from "./view.ts";

/**
 * What a log entry does.
 *
 * - `open`: opens a session whose id is this entry's viewstamp; the body is its TTL.
 * - `command`: a machine command of a session; the body is the client's encoded call. If the caller has a subject (a
 *   user's name), the body begins with that. `loggedCall` splits the two.
 * - `skip`: stands for a request that its client abandoned, so that later requests of the session can run.
 * - `end`: ends a session, because its client closed it or its TTL expired.
 * - `tick`: a machine's deadline is due, or another kind of `Tick`; `decodeTick` defines the bodies.
 * - `upgrade`: switches to newer machine versions; the body lists the old and the new versions.
 */
export type EntryKind = "open" | "command" | "skip" | "end" | "tick" | "upgrade";

/** An entry of the log. `bytes` is its encoding, both on the wire and on disk. The other fields are decoded from it. */
export interface Entry extends Viewstamp {
  /** What the entry does. */
  readonly kind: EntryKind;
  /** Replicated time in milliseconds. It never decreases along the log. */
  readonly time: number;
  /** The viewstamp that opened the entry's session; `ORIGIN` for `open`, `tick` and `upgrade`. */
  readonly session: Viewstamp;
  /** The request's number in its session, from 1; 0 if the entry is not a request. */
  readonly number: number;
  /** The client has received the replies to all requests up to this number. */
  readonly acknowledgedThrough: number;
  /** The payload, which depends on `kind`. Empty for `skip`, most ticks, and an `end` that the client requested. */
  readonly body: Uint8Array;
  /** The encoding of the whole entry. */
  readonly bytes: Uint8Array;
}
