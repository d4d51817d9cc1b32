/**
 * What typed clients and the lock client build on: one session that follows the primary.
 * @module
 */
import type { Environment } from "../protocol/environment.ts";
import type { ViewstampError } from "../protocol/errors.ts";
import type { SessionId } from "../protocol/session.ts";

/** The options that every call takes. */
export interface CallOptions {
  /** Aborts the wait. The call rejects with the signal's reason, but a command may still take effect. */
  readonly signal?: AbortSignal;
  /** The call rejects with `Timeout` after this many milliseconds. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number;
}

/** The options of a command. */
export interface CommandOptions extends CallOptions {
  /** Runs the command only in this session. If the session has ended, the call rejects with `SessionExpired`. */
  readonly session?: SessionId;
}

/** The options of a query. */
export interface QueryOptions extends CallOptions {
  /**
   * A `linearizable` query sees every write that completed before it. A `local` query reads the state of the connected
   * node, which may be out of date.
   * @default "linearizable"
   */
  readonly consistency?: "linearizable" | "local";
}

/** A client's open session. */
export interface LiveSession {
  /** The id of the session. The cluster never reuses an id. */
  readonly id: SessionId;
  /** The cluster ends the session after this many milliseconds without a keep-alive. */
  readonly ttlMs: number;
  /**
   * The cluster cannot end the session before this time, on the clock of `performance.now()`. It is the TTL, less the allowed
   * clock drift, after the last confirmed keep-alive was sent.
   */
  readonly trustedUntil: number;
  /** How much faster than the client's clock a node's clock may run, in percent. */
  readonly driftPercent: number;
  /** The largest encoded command that the cluster accepts, in bytes. */
  readonly maxBodyBytes: number;
}

/** A change of a client's session. */
export type SessionChange =
  | { readonly type: "opened"; readonly session: LiveSession }
  /** The session has ended or may have ended, and its locks are lost. The next command opens a new session. */
  | { readonly type: "lost"; readonly id: SessionId; readonly reason: string };

/** The untyped client on which typed clients and the lock client are built. */
export interface ClientCore {
  readonly environment: Environment;
  readonly session: LiveSession | undefined;
  /** Why calls are not being answered, or `undefined` if the client sees no problem. */
  readonly trouble: ViewstampError | undefined;
  /** The cause to report when a command has had no answer in time and `trouble` is `undefined`. */
  unanswered?(): ViewstampError;
  /** Opens a session if there is none, and returns it. */
  openSession(options?: CallOptions): Promise<LiveSession>;
  /**
   * Runs a command exactly once and returns its reply. Calls are executed in the order they are made.
   * @throws {MachineError} if the machine refuses the command
   * @throws {ViewstampError} `Timeout`, `SessionExpired`, `Overloaded`, `Closed`, `InvalidInput`, `MachineFailed` …
   */
  execute(machine: string, command: string, input: unknown, options?: CommandOptions): Promise<unknown>;
  ask(machine: string, query: string, input: unknown, options?: QueryOptions): Promise<unknown>;
  /** Calls `handler` for each notification from `machine`, possibly twice. Returns a function that removes the handler. */
  onNotice(machine: string, handler: (notice: unknown, session: SessionId) => void): () => void;
  onSession(handler: (change: SessionChange) => void): () => void;
  /** Ends the session and closes all connections, within `closeMs`. Calls in progress reject with `Closed`. */
  close(): Promise<void>;
}
