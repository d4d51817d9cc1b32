/**
 * The job client's steps in the shutdown of a handle.
 * @module
 */

export interface JobSteps {
  finish(graceMs: number): Promise<unknown>;
  isBusy(): boolean;
  /** Aborts the handlers, and returns their jobs to the queues. */
  handBack(): Promise<unknown>;
  flush(): void;
  /** Rejects the job client's calls, and hands back any jobs that it still has. */
  close(): Promise<void>;
  /** Resolves when no handler that has outlived its worker keeps a key. It is `undefined` if none does. */
  keysFreed(): Promise<unknown> | undefined;
}
