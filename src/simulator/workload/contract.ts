/**
 * What the clients of a run do, and how it is judged.
 * @module
 */

import type { ClientCore } from "../../client/contract.ts";
import type { Random } from "../world/random.ts";

/** Reports a violation of the rule with this number. */
export type Violated = (rule: number, text: string) => void;

export type AskState = (machine: string, query: string, input: unknown) => unknown;

/** One life of one client. */
export interface ClientProcess {
  /** From 1. */
  readonly number: number;
  readonly core: ClientCore;
  readonly random: Random;
  /** Resolves after so many of this client's milliseconds; never, if it is dead by then. */
  readonly sleep: (ms: number) => Promise<void>;
}

export interface Workload {
  /** Calls that were answered. */
  readonly answered: number;
  /** Whether there is nothing left to begin. */
  readonly isDone: boolean;
  /** A client has begun a life; each promise ends when it has nothing more to do. */
  begin(client: ClientProcess): readonly Promise<void>[];
  /** Calls of which each must be answered now; the promise ends when they have been. */
  probe?(client: ClientProcess): Promise<void>;
  /** A client is dead: what it had asked may happen at any time, or never. */
  died(client: number): void;
  /** When something last went on, or will: as long as that is not long ago it may take the time it likes. */
  readonly progressAt?: number;
  /** What is still open, for whoever asks why a run does not end. */
  open(): string;
  /** Whether its machines act by themselves, so that the log may grow while nobody asks. */
  readonly ticks?: boolean;
  /** Extra time that the workload needs to finish after the faults end. */
  readonly extraMs?: number;
  /** Counts of rare events, for the coverage report. */
  readonly counts?: ReadonlyMap<string, number>;
  /** All nodes have executed the same: a workload that can tell more of their states than the ledger does so first. */
  rested?(): void;
  /** All has healed and ended; `ask` asks the state after all that was committed, where the ledger has one. */
  judge(ask: AskState): void;
  /** Called last. Whether there is still something to do: then the first client begins one more life for it. */
  conclude?(): boolean;
}
