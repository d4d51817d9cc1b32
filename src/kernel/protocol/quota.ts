/**
 * Defines `QuotaPolicy`, by which a built-in service extends the limit on the state's memory
 * (docs/internals/resources.md). A policy says what a command costs, whether the primary admits it, and what to do when
 * the quota is full. Only the primary consults it, before appending a command, so it never affects execution.
 * @module
 */
import type { CallAccess, Reserve } from "./access.ts";
import type { Gauge } from "./gauge.ts";
import type { Callee, Counted, Measured, MemoryUse } from "./machine-memory.ts";
import type { SessionId } from "./session.ts";

/** The memory of the whole state. Immutable: a change of the state creates a new object. */
export interface Usage {
  /** The quota for a state that lies wholly on the heap. */
  readonly quota: number;
  readonly bytes: number;
  /** See `Counted.reservedBytes`. */
  readonly reservedBytes: number;
  /** How much of `quota` is used: `bytes`, with a lower weight for the bytes outside the heap. */
  readonly charge: number;
  /** How much of `quota` one byte outside the heap uses; at most 1. */
  readonly outsideWeight: number;
  readonly counted: Counted;
}

/** A command that arrives while the state is near the quota. */
export interface Candidate {
  readonly body: Uint8Array;
  readonly session: SessionId;
  readonly access: CallAccess;
  readonly callee: Callee | undefined;
}

/** The threshold that applies to a command. */
export interface Demand {
  /** One of a few fixed names. During a measurement, a command waits only for commands of the same kind. */
  readonly kind: string;
  /** The bytes that are free below the threshold. */
  readonly free: number;
  /** The size of the reserve that the command may use. */
  readonly reserveBytes?: number | undefined;
  /**
   * `"first"`: the command waits until the state has been measured once. `"each"`: the growth from this kind of command
   * is known only after a measurement, even if the machine counts its own memory.
   */
  readonly measurement?: "first" | "each";
  /** If set, the command fits while the bytes of the pending commands, times this weight, are less than `free`. */
  readonly pendingWeight?: number;
}

/**
 * All but `"admit"` refuse the command, usually for a retry. If no quota is free, `"refuse"` is final, and `"measure"`
 * is final once a measurement covers the session's earlier commands.
 */
export type Decision = "admit" | "wait" | "measure" | "refuse";

/** Admits the commands of one view. */
export interface Admitter<Own extends Demand = Demand> {
  /** True if the command might not fit after `growth` more bytes. If false, its input need not be decoded. */
  isNear(body: Uint8Array, usage: Usage, growth: number): boolean;
  /** `undefined` for a command that uses no quota. */
  demandOf(command: Candidate, usage: Usage): Own | undefined;
  /** `fits` says whether the demand is met despite the growth that is not measured yet. */
  decide(demand: Own, fits: boolean, usage: Usage, now: number): Decision;
  /** Called when a command that was admitted near the quota has been appended. */
  appended(kind: string, bodyBytes: number): void;
  /** The body of a tick that must be the next entry. Every replica passes it to `Account.onTick`. */
  takeTick(usage: Usage): object | undefined;
}

export interface LogPosition {
  readonly applied: () => number;
  readonly end: () => number;
}

/** A command that is refused permanently for exceeding the quota. */
export interface Excess extends Pick<Candidate, "body" | "access"> {
  readonly usage: Usage | undefined;
  /** How the message names the quota, such as `"quota of 1000 bytes"`. */
  readonly quota: string;
  /** The memory uses that the caller may read. */
  readonly uses: readonly MemoryUse[];
}

/** What the machines declare about the quota. The kernel's own policy needs no more. */
export interface QuotaDeclarations {
  /** The reserves that the commands of the running machines may use. */
  readonly reserves: readonly Reserve[];
  /** Evaluates the machine's `Account.advice`. Empty if it has none. */
  adviceOf(use: MemoryUse | undefined): string;
}

export interface QuotaPolicy {
  admitter(log: LogPosition): Admitter;
  /** The cause of a refusal, followed by what to do about it. */
  adviceFor(excess: Excess): string;
  gauges(usage: Usage, uses: readonly MemoryUse[]): readonly Gauge[];
  /** The parts of machines that a status should list. */
  parts?(): readonly MemoryUse[];
}

/** The memory of the running machines. No method throws or changes the state. */
export interface MachineMemory {
  /** The current figures of the machines that count their own memory. */
  counted(): Counted;
  /** Measures the other machines in steps; entries may be executed meanwhile. */
  measure(): IterableIterator<Measured>;
  /** The size of all machines, as counted or as last measured. */
  bytes(): number;
  /** `undefined` if no running machine has the command. */
  calleeOf(command: Uint8Array): Callee | undefined;
  /** How much a command is assumed to add until the state is measured again. */
  expectedBytes(command: Uint8Array): number;
  /**
   * For a command whose limit per session is checked before the append: how many more items the session could hold
   * after it, negative if it would exceed the limit. No command adds more items than it has bytes.
   */
  freeInSession(command: Uint8Array, session: SessionId): number | undefined;
  /** All machines, the largest first, and then `QuotaPolicy.parts`. */
  uses(): readonly MemoryUse[];
  readonly policy: QuotaPolicy;
}
