/**
 * The interface between a run and the workload of its clients.
 * @module
 */

import type { ClientCore } from "../../../kernel/client/contract.ts";
import type { Random } from "../world/random.ts";

/** Reports a violation of the rule with this number. */
export type Violated = (rule: number, text: string) => void;

export type AskState = (machine: string, query: string, input: unknown) => unknown;

/** One process of a client, from its start to its death. */
export interface ClientProcess {
  /** From 1. */
  readonly number: number;
  readonly core: ClientCore;
  readonly random: Random;
  /** Resolves after `ms` on this client's clock, or never if the process dies first. */
  readonly sleep: (ms: number) => Promise<void>;
}

export interface Workload {
  /** The number of calls that were answered. */
  readonly answered: number;
  /** Whether all work has been started. */
  readonly isDone: boolean;
  /** Called each time a client process starts. The promises resolve when its work is done. */
  begin(client: ClientProcess): readonly Promise<void>[];
  /** Makes calls that the cluster must now answer, and resolves when it has. */
  probe?(client: ClientProcess): Promise<void>;
  /** A client has died. Its pending calls may execute at any time, or never. */
  died(client: number): void;
  /** The time of the latest progress, or the end of a pending sleep. The run does not time out while this is recent. */
  readonly progressAt?: number;
  /** Describes the unfinished work, for the report of a run that does not end. */
  open(): string;
  /** Whether the machines have deadlines, so that the log may grow without any call. */
  readonly ticks?: boolean;
  /** Extra time that the workload needs to finish after the faults end. */
  readonly extraMs?: number;
  /** Counts of rare events, for the coverage report. */
  readonly counts?: ReadonlyMap<string, number>;
  /** Called when all nodes have applied the same entries, so that the workload can compare their states. */
  rested?(): void;
  /** Final checks. `ask` queries the state after every committed entry, if the oracle has its own replica. */
  judge(ask: AskState): void;
  /** Called last. If it returns true, the first client is restarted and `begin` is called once more. */
  conclude?(): boolean;
}
