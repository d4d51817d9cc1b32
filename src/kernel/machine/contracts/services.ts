/**
 * What the services plug into a replica, besides their machines. The system machine carries it (`system.ts`).
 * @module
 */
import type { CallAccess } from "../../protocol/access.ts";
import type { EntryContext, MachineVersion, Notice } from "../../protocol/machine.ts";
import type { QuotaDeclarations, QuotaPolicy } from "../../protocol/quota.ts";
import type { SessionId } from "../../protocol/session.ts";
import { plainPolicy } from "../../quota/plain-policy.ts";
import type { Account } from "./account.ts";
import type { Executor, Running } from "./interceptor.ts";
import type { Participants } from "./participants.ts";

export interface Services {
  /**
   * Stands in front of all machines, and executes the system machine's calls. `own` returns `undefined` until the
   * cluster runs the system machine.
   */
  readonly intercept: (inner: Executor & Participants, own: () => Running | undefined) => Executor;
  /** For one of those commands: the command that it wraps, or else its `Hints.overhead`. The input is unchecked. */
  readonly contentOf: (input: unknown) => Uint8Array | number;
  /** The system machine's commands that can run a handler of a user's machine, by name. */
  readonly wrappers: ReadonlyMap<string, { readonly endsSessions: boolean }>;
  readonly quota: (source: QuotaSource) => QuotaPolicy;
  /** Without it, `ctx.addJob` fails. */
  readonly outboxes: Outboxes | undefined;
  /** See `MachineBuild.releasedMachines`. */
  readonly releasedMachines: readonly string[];
  /** See `MachineResults.knownFault`. */
  readonly knownFault: (versions: readonly MachineVersion[]) => string;
}

export const NO_SERVICES: Services = {
  intercept: (inner) => inner,
  contentOf: () => 0,
  wrappers: /* @__PURE__ */ new Map(),
  quota: plainPolicy,
  outboxes: undefined,
  releasedMachines: [],
  knownFault: () => "",
};

/** What a `QuotaPolicy` may read. Nothing here throws or changes the state. */
export interface QuotaSource extends QuotaDeclarations {
  readonly featureLevel: number;
  readonly running: readonly { readonly account: Account<object> | undefined; readonly state: object }[];
  /** The command that a command of the system machine wraps; any other command itself. */
  unwrapped(command: Uint8Array): Uint8Array;
  /** Evaluates a function that a service has added to the `Hints` of the command's handler. */
  hint(command: Uint8Array, name: string, session: SessionId): unknown;
}

/** Serves the machines whose definition has `queues`. */
export interface Outboxes {
  open(machines: Participants, queues: readonly string[], step: OutboxStep): Outbox;
  /** Whether a new job would find any of these queues full. */
  isAnyFull(machines: Participants, queues: readonly string[]): boolean;
  /** Completes the sentence "the ticks wait …". */
  readonly whyTicksWait: string;
}

/**
 * What a full queue does to a step. A `command` gets an error. An `undoableTick` is refused as a whole, and a
 * `lastingTick` adds its jobs all the same, because it would keep its changes and lose its jobs. A `heldTick`, of the
 * feature levels before `triedTicks`, does not run while any of its machine's queues is full.
 */
export type OutboxStep = "command" | "undoableTick" | "lastingTick" | "heldTick";

/** Collects the calls of `ctx.addJob` in one step. */
export interface Outbox {
  /** Whether the step runs even at the quota. */
  passesQuota: boolean;
  /** What the step has added so far; `undefined` if nothing. */
  readonly additions: CallAccess["additions"];
  /** Set once a tick has met a full queue. It tells whether that queue is still full, also after the step. */
  readonly isStillFull: (() => boolean) | undefined;
  /** Whether the step must be undone for that, even if its handler has caught the error. */
  readonly isRefused: boolean;
  /** Changes no state. A limit throws `MachineError`; any other error is a mistake in the machine. */
  add(queue: string, data: unknown, options: object | undefined): void;
  /** Stores the additions of a step that has succeeded. Returns the step's `own` notices, and those that this causes. */
  insert(context: EntryContext, own: readonly Notice[]): readonly Notice[];
}
