/**
 * Defines `Services`: the hooks that the built-in services need in a node, besides their machines. The kernel calls the
 * hooks without knowing any service. `NO_SERVICES` has the defaults.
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
   * Wraps the executor of all machines, and executes the system machine's calls itself. `own` returns the system
   * machine, or `undefined` if the cluster does not run it yet.
   */
  readonly intercept: (inner: Executor & Participants, own: () => Running | undefined) => Executor;
  /** The commands that `intercept` executes, by name. */
  readonly systemCommands: Readonly<Record<string, SystemCommand>>;
  readonly quota: (source: QuotaSource) => QuotaPolicy;
  /** Without it, `ctx.addJob` fails. */
  readonly outboxes?: Outboxes;
}

export interface SystemCommand extends Hints<object> {
  /** True if the command executes another command, whose bytes are in the field `body` of its input. */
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
  /** Returns the inner command if this is a wrapper (see `SystemCommand.wraps`), and otherwise the command itself. */
  unwrapped(command: Uint8Array): Uint8Array;
  /** Evaluates one hint of the command's handler. `pick` selects the hint. */
  hint<Value>(command: Uint8Array, pick: PickHint<Value>, session?: SessionId): Value | undefined;
}

/** Implements `ctx.addJob` for the machines whose definition has `queues`. */
export interface Outboxes {
  open(machines: Participants, queues: readonly string[], step: OutboxStep): Outbox;
  /** Whether a new job would find any of these queues full. */
  isAnyFull(machines: Participants, queues: readonly string[]): boolean;
  /** Completes the sentence "the ticks wait …". */
  readonly whyTicksWait: string;
}

/**
 * What happens if a step adds a job to a full queue. A `command` gets an error, and an `undoableTick` is rolled back. A
 * `lastingTick` cannot be rolled back, so its jobs are added anyway. A `postponedTick` (used below the feature level
 * `triedTicks`) does not run at all while any of its machine's queues is full.
 */
export type OutboxStep = "command" | "undoableTick" | "lastingTick" | "postponedTick";

/** Collects the calls of `ctx.addJob` in one step. */
export interface Outbox {
  /** True if the step is allowed even when the memory quota is exhausted. */
  passesQuota: boolean;
  /** What the step has added so far; `undefined` if nothing. */
  readonly additions: CallAccess["additions"];
  /** Set if a tick found a queue full. Returns whether that queue is still full, and stays valid after the step. */
  readonly isStillFull: (() => boolean) | undefined;
  /** True if the step must be rolled back because of a full queue, even if its handler caught the error. */
  readonly isRefused: boolean;
  /** Buffers a job. Throws `MachineError` if a limit is exceeded; any other error is a bug in the calling machine. */
  add(queue: string, data: unknown, options: object | undefined): void;
  /** Called with what a tick has thrown. If that is an error of `add` which waiting can end, it sets `isStillFull`. */
  failed(error: unknown): void;
  /** Stores the jobs of a successful step. Returns the step's `own` notices plus any that the new jobs cause. */
  insert(context: EntryContext, own: readonly Notice[]): readonly Notice[];
}
