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
   * This node's quota. It limits only what is allocated ahead of its use, so replicas may differ in it.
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
   * Whether the revision also runs in a user's machine that has borrowed the call. That is safe only if it accepts more
   * input and changes nothing else, because the user's machine gets no new version.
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
  /** Takes the place of `chunk`, and gets the value as it is encoded. */
  encodedChunk?(bytes: Uint8Array): void;
  /** See `Restoration.rebuild`. */
  rebuild?(): boolean;
}

/** What only a built-in machine has; see `withOwnParts`. */
export interface OwnParts {
  /** Tells the machine of the downtime that the cluster has proved. */
  readonly countDowntime?: (state: object, ms: number, reading: UptimeReading | undefined) => void;
  /** Tells the machine of the further downtime that only the agreed date shows, from the feature level `since` on. */
  readonly unproved?: { readonly since: number; readonly count: (state: object, ms: number) => void };
  /** Takes the place of `restore` for a snapshot's bytes, and builds the same state faster. */
  readonly restoreEncoded?: () => Required<Omit<EncodedRestoration, "rebuild">>;
  /** At most one machine has this; see `MachineUpdates.history`. */
  readonly historyOf?: (state: object) => WatchHistory;
  /** See `MachineBuild.knownFaults`. */
  readonly knownFault?: string;
  /** What clients go by, in place of the machine. */
  readonly signature?: Signature;
}

export interface Parts extends Omit<AnyMachine, Typed>, OwnParts {
  /** This is the built-in machine itself, and not a machine that has borrowed its parts. */
  readonly hasOwnParts?: true;
  /** Set for each version of a definition with `since`: the version that the definition itself has. */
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
  /** Likewise. */
  readonly checkState?: (state: object, origin: "init" | "migrate") => void;
}
