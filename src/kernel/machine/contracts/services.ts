/**
 * Defines `Services`, the hooks with which the built-in services extend a node, beyond adding their machines. The
 * kernel calls them without knowing any service, and `NO_SERVICES` has the defaults.
 * @module
 */
import type { CallAccess } from "../../protocol/access.ts";
import type { EntryContext, Notice } from "../../protocol/machine.ts";
import type { QuotaDeclarations, QuotaPolicy } from "../../protocol/quota.ts";
import type { SessionId } from "../../protocol/session.ts";
import { plainPolicy } from "../../quota/plain-policy.ts";
import type { Account } from "./account.ts";
import type { Hints, PickHint } from "./hints.ts";
import type { Executor, Running } from "./interceptor.ts";
import type { Participants } from "./participants.ts";

export interface Services {
  /**
   * Stands in front of all machines, and executes the system machine's calls. `own` returns `undefined` until the
   * cluster runs the system machine.
   */
  readonly intercept: (inner: Executor & Participants, own: () => Running | undefined) => Executor;
  /** The commands that `intercept` executes, by name. */
  readonly systemCommands: Readonly<Record<string, SystemCommand>>;
  readonly quota: (source: QuotaSource) => QuotaPolicy;
  /** Without it, `ctx.addJob` fails. */
  readonly outboxes?: Outboxes;
}

export interface SystemCommand extends Hints<object> {
  /** Whether the `body` of its input, if that is bytes, is a further command that it executes. */
  readonly wraps?: true;
  readonly endsSessions?: true;
}

export const NO_SERVICES: Services = { intercept: (inner) => inner, systemCommands: {}, quota: plainPolicy };

/** What a `QuotaPolicy` may read. Nothing here throws or changes the state. */
export interface QuotaSource extends QuotaDeclarations {
  readonly featureLevel: number;
  readonly running: readonly {
    readonly name: string;
    readonly account: Account<object> | undefined;
    readonly state: object;
  }[];
  /** The command that a command of the system machine wraps; any other command itself. */
  unwrapped(command: Uint8Array): Uint8Array;
  /** Evaluates the hint that `pick` chooses among those of the command's handler. */
  hint<Value>(command: Uint8Array, pick: PickHint<Value>, session?: SessionId): Value | undefined;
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
 * `lastingTick` adds its jobs all the same, because it would keep its changes and lose its jobs. A `postponedTick`, of the
 * feature levels before `triedTicks`, does not run while any of its machine's queues is full.
 */
export type OutboxStep = "command" | "undoableTick" | "lastingTick" | "postponedTick";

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
