/**
 * The handle that `open` returns: the clients of all machines, on one connection and one session.
 * @module
 */
import { type MachineClient, typedClient } from "../../kernel/client/connect.ts";
import type { CallOptions, ClientCore } from "../../kernel/client/contract.ts";
import type { CalledMachine } from "../../kernel/client/service.ts";
import { isMachine } from "../../kernel/machine/definitions/define.ts";
import type { AnyMachine } from "../../kernel/machine/definitions/definition.ts";
import { checkOption, invalidOption } from "../../kernel/protocol/option-checks.ts";
import { commit } from "../commit/client.ts";
import { commitOf, JobClient, type JobClientSetup } from "../jobs/client/client.ts";
import type { Commit, Committed } from "../jobs/client/commit-types.ts";
import type { UntypedQueues } from "../jobs/client/types.ts";
import { JOBS_SIGNATURE } from "../jobs/machine/signature.ts";
import type { kv } from "../kv/machine.ts";
import { KV_SIGNATURE } from "../kv/signature.ts";
import type { LockClientOptions } from "../locks/client/options.ts";
import { ClusterLocks } from "../locks/cluster-locks.ts";
import { LOCK_MACHINE } from "../locks/machine/messages.ts";
import { AppShutdown, DRAINING_LOCK } from "./shutdown.ts";

/** The options of `app.close`. */
export interface CloseOptions {
  /**
   * How many milliseconds running jobs, the callbacks of locks and unsent writes get to finish. Default 8000, because
   * Docker kills a process after 10 s.
   *
   * In the second half of this time, a job returns to its queue when it reaches its next step, unless its handler holds
   * a lock. A returned job keeps its attempts, and its place among the jobs with the same `key`.
   */
  readonly graceMs?: number | undefined;
  /**
   * What happens to locks whose callbacks are still running, once the jobs have finished.
   *
   * - `"finish"`, the default: callbacks that have never used `signal` or `assertHeld` finish first, until 100 ms
   *   before the grace period ends. Then the signals abort, and calls reject with `Closed`.
   * - `"abort"`, or `true`: the signals abort at once, and calls work until the callbacks have ended.
   * - `"release"`, or `false`: the locks are released even under running callbacks, so two holders can overlap.
   *
   * Waiting and new lock requests reject with `Closed`. If the jobs have used up the grace period, callbacks still get
   * 100 ms. The drain also covers `requestAll`, semaphores, `singleFlight`, `runOnce` and Redlock's `using`. The leader
   * of an election remains the leader until the body of its loop has ended.
   *
   * `"finish"` refuses writes after the abort so that a loop cannot record aborted work as done. Call `assertHeld()`
   * before each item anyway. A write to another database still succeeds, and a job that has used up the grace period is
   * aborted a moment before writes are refused.
   *
   * If a callback throws after its signal has aborted, its last write may still be on its way. The next holder
   * therefore waits out the lock's `lockDelayMs`, and `close` waits for that delay if it fits in the grace period. For
   * an election, the delay applies only if the process exits first, because `for await` does not pass errors to the
   * election.
   */
  readonly drainLocks?: "finish" | "abort" | "release" | boolean | undefined;
}

/**
 * Locks, keys, jobs and your own machines. They share one session, which only `app.close` ends: the `close` methods of
 * the parts do nothing. `Queues` maps each queue's name to the type of its data, and `Returns` to what its handlers
 * return.
 */
export interface App<
  Queues extends object = UntypedQueues,
  Returns extends object = Record<never, never>,
  Machines extends readonly AnyMachine[] = readonly [],
> {
  /** Whether this process runs a node of the cluster. */
  readonly role: "node" | "client";
  /** Locks, semaphores, elections, `runOnce` and `singleFlight`. */
  readonly locks: ClusterLocks;
  /** The key-value store. */
  readonly kv: MachineClient<typeof kv>;
  /** Job queues and schedules. */
  readonly jobs: JobClient<Queues, Returns>;
  /** A typed client for each of the `machines`, by name. */
  readonly machines: { readonly [One in Machines[number] as One["name"]]: MachineClient<One> };
  /**
   * Writes keys, adds jobs and releases locks in one log entry, all or nothing.
   * @example
   * ```ts
   * const { done } = await app.commit({
   *   checks: [{ key: "orders/42", version: 0 }],
   *   writes: [{ key: "orders/42", value: "placed" }],
   *   jobs: [{ queue: "receipt", data: 42 }],
   * });
   * ```
   * @throws {ViewstampError} `Fenced` if a lock in `holding` is no longer held
   */
  commit(commit: Commit<Queues>, options?: CallOptions): Promise<Committed>;
  /**
   * Waits up to `graceMs` for running jobs, the callbacks of locks and the writes in progress, and stops the node if
   * there is one. Jobs that still run are handed back, and a callback that still runs keeps its lock until it ends.
   * Other calls in progress reject with `Closed`. A second call waits for the first.
   *
   * The options of the first call apply. Under `exitOnStop`, your code may still call `close` while the server is
   * stopping. With `"finish"`, a longer `graceMs` then gives only jobs and writes more time.
   *
   * `close` gives up its writes when the grace period ends, or when the cluster has not replied for `closeMs`. Time in
   * which this process's own node is busy does not count towards `closeMs`. If the handle has no session and every
   * address refuses, it gives up at once. The abandoned calls reject with `Closed`, and a warning counts them.
   *
   * If a callback outlasts the grace period, `close` resolves, and a warning names the lock. The session and its
   * ephemeral keys last until the callback ends, but do not keep the process alive. A callback may itself await
   * `close`, but should do so before any other `await`. Otherwise the two may wait for each other until the grace
   * period ends.
   *
   * A single node, or a node with your own machine, saves its state before it stops.
   *
   * @example
   * ```ts
   * process.once("SIGTERM", () => app.close({ graceMs: 20_000 }));
   * ```
   */
  close(options?: CloseOptions): Promise<void>;
  /** The same as `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** The node in this process, as `close` sees it. */
export interface OwnNode {
  /** Called after the session has ended. `isSignalled` means that other instances may be about to stop too. */
  stop(remainingGraceMs: number, isSignalled?: boolean): Promise<void>;
  /** Whether the node has work that it can finish without other nodes. A blocked node answers late. Never rejects. */
  readonly isBusy?: (() => Promise<boolean>) | undefined;
}

export interface AppHooks extends Pick<JobClientSetup, "onWork"> {
  readonly shutdown?: AppShutdown;
  /** Called when the handle begins to close. */
  readonly onClose?: () => void;
}

export interface AppSetup extends AppHooks {
  readonly machines: readonly AnyMachine[];
  readonly lockOptions: LockClientOptions;
  readonly jobOptions?: JobClientSetup;
  readonly node: OwnNode | undefined;
  readonly defaultGraceMs: number;
}

/**
 * The lock client and the workers limit their own commands, so other calls cannot crowd out a release or an outcome.
 */
export function reservedSlots(machine: string): number | undefined {
  return machine === LOCK_MACHINE.name || machine === JOBS_SIGNATURE.name ? Infinity : undefined;
}

/**
 * The built-in machines and the user's.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function calledMachines(own: readonly AnyMachine[]): readonly CalledMachine[] {
  checkOption(Array.isArray(own) && own.every(isMachine), "machines", "an array of results of defineMachine", own);
  const all: CalledMachine[] = [LOCK_MACHINE, KV_SIGNATURE, JOBS_SIGNATURE];
  for (const machine of own) {
    if (all.some(({ name }) => name === machine.name)) {
      const text = `there are two machines named "${machine.name}"; list each of your own once, and no built-in one`;
      throw invalidOption("machines", text);
    }
    all.push(machine);
  }
  return all;
}

/** Takes ownership of the core. The setup has been validated. */
export function appOn(core: ClientCore, setup: AppSetup): App {
  const { machines, lockOptions, node, defaultGraceMs, onWork, shutdown = new AppShutdown(core.environment) } = setup;
  const locks = new ClusterLocks(core, lockOptions, shutdown);
  const jobs = new JobClient(core, commit, { ...setup.jobOptions, close: stayOpen, onWork, shutdown });
  if (core.writes !== undefined) core.writes.isNodeBusy = node?.isBusy;
  // Libraries close the clients that they are given.
  locks.close = stayOpen;
  jobs.close = stayOpenAndWarn();

  // A credential may lack the right to the lock. Nodes then do not wait for this handle.
  const announce = (): void => void locks.acquire(DRAINING_LOCK, { mode: "shared" }).catch(() => {});
  shutdown.app = { core, node, announce, onClose: setup.onClose };
  // `process.once("SIGTERM", app.close)` passes the signal's name.
  const close = (options: CloseOptions = {}) =>
    shutdown.close(typeof options === "string" ? {} : options, defaultGraceMs);

  return {
    role: node === undefined ? "client" : "node",
    locks,
    kv: typedClient(core, KV_SIGNATURE, stayOpen) as App["kv"],
    jobs,
    machines: Object.fromEntries(machines.map((machine) => [machine.name, typedClient(core, machine, stayOpen)])),
    commit: (request, options) => commitOf(jobs)(request, options),
    close,
    [Symbol.asyncDispose]: () => close(),
  };
}

async function stayOpen(): Promise<void> {}

/** A caller of `jobs.close` expects its workers to stop, so silence would mislead. */
function stayOpenAndWarn(): () => Promise<void> {
  let hasWarned = false;
  return async () => {
    if (!hasWarned) console.warn("viewstamp: app.jobs.close() does nothing. Call app.close(), or a worker's close()");
    hasWarned = true;
  };
}
