/**
 * Defines `Parts`, a machine's definition as a node sees it: without the user's types, so that the state is any object
 * and inputs are `unknown`. The file also has the options and the error reports for executing a machine.
 * @module
 */

import type { WatchHistory } from "../../protocol/machine.ts";
import type { SessionId } from "../../protocol/session.ts";
import type { UptimeReading } from "../../protocol/uptime.ts";
import type { Viewstamp } from "../../protocol/view.ts";
import type { Account } from "../contracts/account.ts";
import type { Hints } from "../contracts/hints.ts";
import type { DeclaredIndexes } from "../tables/table-state.ts";
import type {
  AnyMachine,
  CommandContext,
  CommandDeclaration,
  Gauge,
  QueryContext,
  Schema,
  SessionEndContext,
  StateRestoration,
  StepContext,
} from "./definition.ts";
import type { Signature } from "./signature.ts";

/** An error in a machine's code. Errors differ between engines, so they are reported here and left out of replies. */
export interface MachineFault {
  readonly machine: string;
  /** The name of the command, query or hook (`tick`, `notices` …) that threw. */
  readonly where: string;
  /** The entry that was being executed, if any. */
  readonly viewstamp: Viewstamp | undefined;
  readonly error: unknown;
}

/** The options of `replicated`. */
export interface MachineHooks {
  /**
   * Called for each fault. Exceptions from it are ignored.
   * @default none
   */
  readonly trace?: (fault: MachineFault) => void;
  /**
   * A larger reply becomes `MachineFailed`, a larger notice is refused. Must be the same on every replica.
   * @default 262144
   */
  readonly maxReplyBytes?: number;
  /**
   * This node's memory quota. Here it is used only to measure states and to prepare upgrades. It never affects how an
   * entry is executed, so it may differ between replicas.
   * @default none
   */
  readonly maxStateBytes?: number | undefined;
  /** See `MachineBuild.passive`. */
  readonly passive?: readonly string[];
}

/** A command or query, with its schema, declarations and hints. */
export interface Handler<Context> extends CommandDeclaration<unknown, object>, Hints<object> {
  (state: object, input: unknown, ctx: Context): unknown;
  readonly schema: Schema;
  /** See `revised`. */
  readonly revisions?: readonly Revision<Handler<Context>>[];
  /** See `withOperations`. */
  readonly operations?: (state: object) => unknown;
}

/** One form of a built-in call; see `revised`. */
export interface Revision<Call> {
  /** The feature level from which this revision runs. Only the first revision may lack one. */
  readonly since?: number;
  /** For input that an earlier revision accepts too, it must declare the same `names` and `grows`. */
  readonly handler: Call;
  /**
   * True if the revision also applies to a user's machine that reuses the call. That machine gets no new version, so
   * this is safe only if the revision accepts more input and changes nothing else.
   */
  readonly isInherited: boolean;
}

type Typed =
  | "commands"
  | "queries"
  | "notices"
  | "sessionEnded"
  | "deadline"
  | "calendarDeadline"
  | "tick"
  | "gauges"
  | "changedNames"
  | "indexes"
  | "snapshot"
  | "migrate";

export interface EncodedRestoration extends StateRestoration<object> {
  /** If present, it is called instead of `chunk`, with the value still encoded. */
  encodedChunk?(bytes: Uint8Array): void;
  /** See `Restoration.rebuild`. */
  rebuild?(): boolean;
}

/** What only a built-in machine has; see `withOwnParts`. */
export interface OwnParts {
  /** Called with downtime that a host's uptime has confirmed, and that `ctx.now` did not count. */
  readonly countDowntime?: (state: object, ms: number, reading: UptimeReading | undefined) => void;
  /** From feature level `since`, `count` is called with any further downtime that only the wall clocks show. */
  readonly unproved?: { readonly since: number; readonly count: (state: object, ms: number) => void };
  /** A faster alternative to `restore`, which builds the same state directly from the encoded values. */
  readonly restoreEncoded?: () => Required<Omit<EncodedRestoration, "rebuild">>;
  /** At most one machine has this; see `MachineUpdates.history`. */
  readonly historyOf?: (state: object) => WatchHistory;
  /** See `MachineBuild.knownFaults`. */
  readonly knownFault?: string;
  /** The signature that clients use instead of this definition. */
  readonly signature?: Signature;
  /** The machine's `ClientService`, for the client of `viewstamp/kernel`, which imports none. */
  readonly service?: object;
}

export interface Parts extends Omit<AnyMachine, Typed>, OwnParts {
  /** True for the built-in machine itself, and absent from a user's machine that reuses its parts. */
  readonly hasOwnParts?: true;
  /** Only in a definition with `since`: the `version` that it declares, which may be above this `version`. */
  readonly writtenFor?: number;
  readonly commands: Readonly<Record<string, Handler<CommandContext>>>;
  readonly queries: Readonly<Record<string, Handler<QueryContext>>>;
  readonly notices?: (state: object, session: SessionId) => readonly unknown[];
  readonly sessionEnded?: (state: object, session: SessionId, ctx: SessionEndContext) => void;
  readonly deadline?: (state: object) => number | undefined;
  readonly calendarDeadline?: (state: object) => number | undefined;
  readonly tick?: (state: object, ctx: StepContext) => void;
  readonly gauges?: (state: object, ctx: QueryContext) => readonly Gauge[];
  readonly changedNames?: (state: object, after: number) => readonly string[] | undefined;
  readonly indexes?: DeclaredIndexes;
  readonly snapshot?: ((state: object) => Iterator<unknown>) & {
    readonly account?: Account<object>;
  };
  readonly migrate?: (state: object) => object;
  /** See `MachineChecks`. Never throws. */
  readonly checkFields?: (state: object) => void;
  /** See `MachineChecks`. Never throws. */
  readonly checkState?: (state: object, origin: "init" | "migrate") => void;
}
