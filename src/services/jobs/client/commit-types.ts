/**
 * Public types of `commit`.
 * @module
 */
import type { CallOptions } from "../../../kernel/client/contract.ts";
import type { KvTransaction } from "../../kv/calls.ts";
import type { Lock } from "../../locks/client/types.ts";
import type { Added } from "../machine/calls.ts";
import type { AddOptions, QueueName, UntypedQueues } from "./types.ts";

/** Changes that happen together or not at all. `checks` and `writes` are those of `transact`. */
export interface Commit<Queues extends object = UntypedQueues> extends KvTransaction {
  /** Up to 1000 locks or permits. The commit rejects with `Fenced` unless the cluster finds them all still held. */
  readonly holding?: readonly Lock[] | undefined;
  /**
   * Up to 1000 jobs to add, each with the options of `add`. A job whose id is taken is not added, but the commit still
   * writes its keys and has `done: true`.
   */
  readonly jobs?:
    | readonly ({
        [Queue in QueueName<Queues>]: { readonly queue: Queue; readonly data: Queues[Queue] };
      }[QueueName<Queues>] &
        Omit<AddOptions, keyof CallOptions>)[]
    | undefined;
  /** Releases the locks in `holding` if the commit is done, or if its outcome is unknown. Default `false`. */
  readonly release?: boolean | undefined;
}

/** The result of a commit. */
export interface Committed {
  /** Whether every check held. Otherwise nothing was written, added, released or finished. */
  readonly done: boolean;
  /** The version of all the writes, or 0 if a check failed. */
  readonly version: number;
  /** What `add` would return, for each job in order. Empty if a check failed. */
  readonly jobs: readonly Added[];
}

/** @internal */
export type WithResult<Result> = undefined extends Result ? { readonly result?: Result } : { readonly result: Result };

/** @internal */
export type UncheckedJob<Name> = { readonly queue: Name; readonly data: string extends Name ? unknown : never } & Omit<
  AddOptions,
  keyof CallOptions
>;

/**
 * Marks, for the compiler only, whether a handler with a typed result may return this commit.
 * @internal
 */
export type EndsHandler<May extends boolean> = { readonly "~hasResult"?: May };
