/**
 * Defines `Executor`, the interface through which calls reach the machines' handlers. A service can wrap it, and so
 * handle its own calls, call other machines, and see their notices. The HTTP API and commits across machines work this
 * way.
 * @module
 */
import type { CallAccess } from "../../protocol/access.ts";
import { type Call, decodeCall } from "../../protocol/calls.ts";
import type { Applied, Asker, EntryContext, Exception, Notice, Tick } from "../../protocol/machine.ts";
import { SYSTEM_MACHINE } from "../../protocol/machine-versions.ts";
import type { SessionId } from "../../protocol/session.ts";
import type { CallKind } from "../definitions/access.ts";

/** The arguments of `MachineExecution.query`, apart from the call. */
export interface QueryRequest {
  readonly now: number;
  readonly calendarOffset: number | undefined;
  readonly guessedOffset?: number | undefined;
  readonly asker: Asker | undefined;
  readonly onThrown: ((thrown: Exception) => void) | undefined;
  readonly onTimeRead: (() => void) | undefined;
}

export type Reached = Omit<Call, "input">;

/** The methods of `ReplicatedMachine` that reach handlers. A call is `undefined` if its bytes could not be decoded. */
export interface Executor {
  apply(call: Call | undefined, session: SessionId, context: EntryContext): Applied;
  query(call: Call | undefined, request: QueryRequest): Uint8Array;
  access(kind: CallKind, call: Call | undefined): CallAccess;
  /** Returns the machine calls that this call executes or acts as. Usually that is only the call itself. */
  reaches(call: Call | undefined): readonly Reached[];
  refusal(call: Call | undefined): string | undefined;
  endSession(session: SessionId, isLost: boolean, context: EntryContext): readonly Notice[];
  tick(context: EntryContext, tick: Tick): readonly Notice[];
  outstanding(session: SessionId): readonly Uint8Array[];
}

export interface Running<State = object> {
  readonly state: State;
  readonly version: number;
}

/** Caches the last decoded wrapper call, which is needed several times. No handler gets it, so none can change it. */
let lastWrapper: { readonly bytes: Uint8Array; readonly call: Call } | undefined;

/** `undefined` if the bytes are not a valid call. The log contains whatever clients sent. */
export function tryDecodeCall(bytes: Uint8Array): Call | undefined {
  if (lastWrapper?.bytes === bytes) return lastWrapper.call;
  try {
    const call = decodeCall(bytes);
    if (call.machine === SYSTEM_MACHINE && Object(call.input).body instanceof Uint8Array) lastWrapper = { bytes, call };
    return call;
  } catch {
    return undefined;
  }
}
