/**
 * The options of `open`, and what it returns beyond a client's handle.
 * @module
 */
import type { WebSocketOptions } from "../../../transports/websocket/options.ts";
import type { AnyMachine } from "../../kernel/machine/definitions/definition.ts";
import type { TuningOptions } from "../../kernel/protocol/options.ts";
import type { ReplicaEvent } from "../../kernel/replica/contract.ts";
import type { AppOptions } from "./app-client.ts";
import type { Replica, ReplicaOptions } from "./replica.ts";

/** Options of `open`. One that is not given comes from its variable of `viewstamp serve`, such as `VIEWSTAMP_DATA`. */
export interface OpenOptions<Machines extends readonly AnyMachine[] = readonly AnyMachine[]>
  extends AppOptions<Machines>,
    Partial<TuningOptions>,
    Pick<ReplicaOptions, "advertise" | "allowAnonymous" | "maxClients">,
    Pick<WebSocketOptions, "tls" | "origins" | "server" | "idleTimeoutMs"> {
  /**
   * The directory of this process's node. A new directory gets a `.gitignore` that excludes all its files.
   *
   * - A copy of a stopped node's directory is an independent database. To copy a running node's data, save a backup.
   * - Never delete the files `mutex`, `lock-…` and `owner-…`. A dead process's files never keep the next process out.
   * - A new path with `~` or `${VAR}` is refused, because neither is expanded. So is a path inside `.next`, which
   *   Next.js deletes.
   * - Handles of one process on one directory share a node, which stops when the last of them closes. A second `open`
   *   with other machines, addresses, secret or tuning fails with `DataInUse`.
   * - If the directory holds a single node's data, and `cluster` would make this process a mere client, `open` fails
   *   with `InvalidOptions` rather than leave the data behind.
   * - Node's `--permission` flag forbids `fsync`, so under that flag `open` fails with `StorageFailed`.
   */
  readonly data?: string | undefined;
  /**
   * With `false`, `open` fails with `StorageFailed` if `data` holds no node's data, as when its volume is not mounted.
   * @default true
   */
  readonly create?: boolean | undefined;
  /**
   * Lets several processes use `data`. One of them runs the node, the others are its clients, and one of those takes
   * the node over when its process closes or dies.
   *
   * A takeover changes `app.role` and `app.node`, so do not keep their values in variables. If the node's process is
   * only paused, as in a debugger, nothing takes over, and calls wait. With `exitOnStop`, a stopping process keeps the
   * node up for the other processes that are stopping too.
   *
   * A process that takes over must first load the data. If loading takes longer than `sessionTtlMs`, the other
   * processes lose their locks, so raise that option if you have a lot of data.
   *
   * If the processes' options differ, as during a deploy, these rules apply:
   *
   * - The node moves to a process that has all its current settings and offers more: a port, a secret or a larger
   *   `maxStateBytes`. A process without `listen` or `cluster` runs the node without a port.
   * - Only a process that has all your machines, in versions that can run the stored data, can take the node over.
   *   Calls of a new or upgraded machine fail with `UnknownCommand` or `WrongMachine` until a process with the new code
   *   runs the node.
   * - Give the `secret` to every process that has `listen`. If the node required a secret, a process without one opens
   *   no port when it takes over. In a cluster, such a process does not take over at all.
   * - To revoke a secret, restart every process that has it. To run without any secret, deploy twice: first add
   *   `allowAnonymous`, and then remove the secret.
   * - A script under `sudo` can join another user's node, but never takes over. If the application is stopped, the
   *   script runs the node, and gives its files to the directory's user. In an empty volume that belongs to root, start
   *   the application first.
   *
   * Containers can share a volume whose file system can hold a socket. Docker's named volumes work, but a folder that
   * is mounted from macOS or Windows might not. On Linux, Node and Bun use the `flock` program, which distroless images
   * lack. Without it, a takeover by another container takes a few seconds, and can also replace a process that is only
   * paused.
   *
   * Every open handle counts against the node's `maxClients`, so call `open` once in each process.
   * @default false
   */
  readonly shared?: boolean | undefined;
  /**
   * On SIGTERM or SIGINT, lets running jobs and the callbacks of locks finish, closes the handle and exits. A function
   * is awaited first, for at most 4 s: stop your server in it. If the node fails and is not `shared`, the same happens
   * with exit code 1.
   *
   * If the function throws or takes longer, that is logged and the shutdown goes on. Workers still take jobs while the
   * function runs, because a request may be waiting for a job's result.
   *
   * The process exits once every handle with this option has closed. A second signal changes nothing, and a signal
   * during `open` ends the process without waiting for `open`. An uncaught error does not interrupt the shutdown, but
   * sets the exit code to 1, unless it is a `Closed` or `LockLost` that the shutdown has caused.
   *
   * On Windows, Ctrl-C, Ctrl-Break and closing the console start the shutdown. A closing console allows the process
   * only 5 s, and on Deno almost no time. `taskkill /f` and `process.kill` end the process at once. Deno on Windows
   * keeps its listeners for SIGTERM and SIGHUP after the handle has closed.
   *
   * A worker thread and `viewstamp/app` refuse this option, so call `close` yourself there.
   * @default false
   */
  readonly exitOnStop?: boolean | (() => unknown) | undefined;
  /**
   * For hot reloads: first closes, without grace, this process's earlier handle that was opened with `replace` on the
   * same `data` or `cluster`.
   *
   * The old handle's running jobs go to the new workers at once, though a handler that ignores its `job.signal` still
   * runs to its end. The old code loses its locks, and its calls reject with `Closed`.
   * @default false
   */
  readonly replace?: boolean | undefined;
  /** This process's id in `cluster`. Default: the id stored in `data`, then the host's name. */
  readonly id?: string | undefined;
  /**
   * The address to listen at, or only a port, which a single node opens on 127.0.0.1. Default: the node's address in
   * `cluster`; a single node opens no port.
   */
  readonly listen?: string | number | undefined;
  /**
   * The module that exports `machines`, which the node's thread imports: `new URL("./stock.js", import.meta.url)`.
   * Without it, a node with `machines` runs in the main thread.
   *
   * The node adds `machines` and the module's default export to its cluster. If the default export is not a machine,
   * the node adds every machine that the module exports. Otherwise the module's other machines run only if the cluster
   * has them already.
   */
  readonly machinesUrl?: { readonly href: string } | string | undefined;
  /**
   * With `false`, a single node runs in the caller's thread, and syncs there while the disk is fast. A lone call is
   * then faster, but a hanging disk blocks the application. A member of a larger cluster keeps its own thread.
   *
   * The node runs on real time, also under fake timers. If fake timers have replaced `process.nextTick` before `open`,
   * the node gets its own thread, because sockets need that function.
   * @default true
   */
  readonly thread?: boolean | undefined;
  /**
   * How many milliseconds to wait for another process to leave `data`, or with `shared` to answer, before `open` fails
   * with `DataInUse`.
   *
   * NFS keeps the lock of a vanished host for a while, so allow more time there.
   * @default 15_000
   */
  readonly dataWaitMs?: number | undefined;
  /** Receives the node's events. Default: warnings and refused peers go to the console. */
  readonly observer?: ((event: ReplicaEvent) => void) | undefined;
}

/** The node that `open` runs in this process. */
export interface AppNode extends Pick<Replica, "id" | "stopped" | "status"> {
  /** The address that the node listens at, or `undefined` if it has no port. */
  readonly url: string | undefined;
}
