/**
 * Defines the figures that a node reports about users' machines: what each command, query and index has cost it
 * (docs/reference/metrics.md#your-machines). The figures are not replicated. Every name in them comes from a machine's
 * definition, so their number is bounded.
 * @module
 */

/** What a command or query has cost one node since it started. */
export interface CallCosts {
  /** The name of the command or query. */
  readonly name: string;
  /** How often this node has run it. Every replica runs each command. */
  readonly runs: number;
  /** The executions that ended in an error. */
  readonly refusals: number;
  /** The calls that did not run, because the caller's rights or `allow` do not admit them. */
  readonly denials: number;
  /** The time of all executions, in milliseconds. */
  readonly ms: number;
}

/** What a query has cost one node. Only a primary has watchers. */
export interface QueryCosts extends CallCosts {
  /** The live queries and stores that follow it now. */
  readonly watchers: number;
  /** The executions that brought watchers up to date. Watchers with the same input usually share one. */
  readonly reruns: number;
  /** The reruns that gave the same result as before. */
  readonly unchangedReruns: number;
}

/** An index on one node. */
export interface IndexCosts {
  /** The field of the indexed table. */
  readonly table: string;
  /** The name of the index. */
  readonly name: string;
  /** A row may have any number of entries. */
  readonly entries: number;
  /** The memory of the entries, without that of the rows. */
  readonly bytes: number;
  /** For an index of a coming version: how much of it is built, from 0 to 1. */
  readonly built?: number | undefined;
}

/** What a machine of the user's costs one node. The calls are those of the running version. */
export interface MachineCosts {
  /** The machine's name. */
  readonly machine: string;
  /** In the order of the definition. */
  readonly commands: readonly CallCosts[];
  /** In the order of the definition. */
  readonly queries: readonly QueryCosts[];
  /** Those of the running version, and then those that the node builds for a coming one. */
  readonly indexes: readonly IndexCosts[];
}

/** The counters for one query, which the primary's subscriptions update. */
export interface WatchCounts {
  watchers: number;
  reruns: number;
  unchangedReruns: number;
}

/** Times the machines' code. The times never affect the state or a command's reply. */
export interface Stopwatch {
  /** The total time of all calls of `time`. */
  readonly spentMs: number;
  /** Calls `run` and records its duration. `name` is the name of the command, query or hook. */
  time<Result>(machine: string, work: MachineWork, run: () => Result, name?: string): Result;
}

export type MachineWork = "command" | "query" | "tick" | "sessionEnded" | "snapshot" | "restore" | "migrate" | "hook";

/** Counts what the machines cost. Nothing here throws, or changes the state. */
export interface CostMeter {
  timeWith(stopwatch: Stopwatch): void;
  /** Commands up to this log index are replayed after a restart, and are not counted again. */
  replayThrough(seqno: number): void;
  denied(kind: "command" | "query", body: Uint8Array): void;
  /** `undefined` unless the bytes are a query of a user's machine. */
  watchCounts(query: Uint8Array): WatchCounts | undefined;
  report(): MachineCosts[];
}
