/**
 * A node's thread, as the application's thread sees it.
 * @module
 */

import type { MessagePort, Worker } from "node:worker_threads";
import type { TlsOptions } from "../../../transports/websocket.ts";
import type { NodeStatus } from "../../kernel/protocol/client-messages.ts";
import type { Timer } from "../../kernel/protocol/environment.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { CORE_DEFAULTS } from "../../kernel/protocol/options.ts";
import type { ReplicaEvent } from "../../kernel/replica/contract.ts";
import type { KernelLock } from "../../kernel/storage/file/kernel-lock.ts";
import { removeLocksOfThread } from "../../kernel/storage/file/lock.ts";
import { systemEnvironment } from "../../kernel/time/environment.ts";
import { BUNDLED } from "./advice.ts";
import { Channel } from "./channel.ts";
import type { FromThread, NodeSettings, RunningNode, ToThread } from "./contract.ts";
import { claim } from "./directory.ts";
import { type ThreadFlags, threadFlags } from "./thread-flags.ts";
import type { Thread, Threads } from "./threads.ts";

const TLS_REFRESH_MS = 1000;
/** A thread that takes this much longer than it should is stuck, in a machine's code or on its disk. */
const STUCK_MS = 5000;

export interface ThreadOptions {
  readonly threads: Threads;
  readonly settings: NodeSettings;
  readonly tls: (() => TlsOptions) | undefined;
  readonly observer: (event: ReplicaEvent) => void;
}

/** No thread can run the node, so the main thread must. The message says why. */
export class NoThread extends Error {
  /** As they were after the directory was claimed, with the rest of `dataWaitMs`. */
  readonly settings: NodeSettings;

  constructor(reason: string, settings: NodeSettings) {
    super(reason);
    this.settings = settings;
  }
}

/** Resolves to `undefined` if the data shows that this process is only a client. */
type Starting = Promise<RunningNode | undefined>;

/** Starts a thread in the place of one that broke for that reason. `url` is where that one's node listened. */
type Replace = (reason: string, settings: NodeSettings, url: string | undefined) => Starting;

/** @throws {NoThread} */
export async function startInOwnThread(options: ThreadOptions): Starting {
  const { threads, settings, observer } = options;
  const program = threads.programFor(settings.modules);
  if (program === undefined) throw new NoThread(BUNDLED, settings);
  // Machines may need the application's preloads. But one that opens a port, say, cannot run twice in a process.
  const [flags, withoutPreloads] = threadFlags(settings.modules.length > 0 || program.endsWith(".ts"));
  if (withoutPreloads === undefined) return claimAndSpawn(program, flags, options);
  return claimAndSpawn(program, flags, options, async (reason, claimed, url) => {
    // The application may have published the port that the system chose.
    const listen = settings.listen === undefined ? undefined : (url ?? settings.listen);
    const node = await claimAndSpawn(program, withoutPreloads, { ...options, settings: { ...claimed, listen } });
    const text =
      `the node's thread failed (${reason}), and was started again without ${flags.preloads.join(" ")}. ` +
      "Preloads also run in that thread: check isMainThread of node:worker_threads before doing what must happen once";
    if (node !== undefined) observer({ event: "warning", text });
    return node;
  });
}

async function claimAndSpawn(program: string, flags: ThreadFlags, options: ThreadOptions, replace?: Replace): Starting {
  const tls = options.tls?.();
  const warn = (text: string): void => options.observer({ event: "warning", text });
  const { held: kernel, settings } = await claim(options.settings, warn);
  let thread: Thread;
  try {
    thread = options.threads.spawn(program, flags, { settings, kernelScope: kernel.scope, tls });
  } catch (error) {
    kernel.release();
    throw new NoThread((error as Error).message, settings);
  }
  const claimed = { ...options, settings };
  return new Promise((resolve, reject) => new NodeThread(thread, claimed, { resolve, reject, replace, kernel }));
}

interface Starter {
  resolve(node: Awaited<Starting> | Starting): void;
  reject(error: ViewstampError): void;
  readonly replace: Replace | undefined;
  /** Released when the thread has ended. */
  readonly kernel: KernelLock;
}

class NodeThread {
  readonly #worker: Worker;
  readonly #port: MessagePort;
  /** The worker forgets its id when it exits. */
  readonly #threadId: number;
  readonly #options: ThreadOptions;
  readonly #start: Starter;
  readonly #channel: Channel = new Channel((message) => this.#post(message));
  readonly #asked: Map<number, (answer: NodeStatus | ViewstampError) => void> = new Map();
  readonly #stopped: PromiseWithResolvers<ViewstampError | undefined> = Promise.withResolvers();
  #phase: "loading" | "loaded" | "running" | "stopping" | "ended" = "loading";
  #url: string | undefined;
  /**
   * Set once this thread has broken while its node ran. The application's `RunningNode` then stands for the new one.
   */
  #successor: { readonly starting: Starting; node?: RunningNode | undefined } | undefined;
  #isPinned = false;
  #lastAsked = 0;
  #tlsTimer: Timer | undefined;

  constructor({ worker, port }: Thread, options: ThreadOptions, start: Starter) {
    this.#worker = worker;
    this.#port = port;
    this.#threadId = worker.threadId;
    this.#options = options;
    this.#start = start;
    port.on("message", (message: FromThread) => this.#receive(message));
    worker.on("error", (error: Error | undefined) => this.#failed(String(error?.message ?? error), error));
    worker.on("exit", (code) => this.#failed(`it exited with code ${code}`));
  }

  #post(message: ToThread): void {
    if (this.#phase !== "ended") this.#port.postMessage(message);
  }

  #receive(message: FromThread): void {
    if (this.#phase === "ended") return;
    if (!("type" in message)) return this.#channel.receive(message);
    switch (message.type) {
      case "loaded":
        this.#phase = "loaded";
        return;
      case "unusable":
        return this.#failed(message.reason);
      case "started":
        this.#phase = "running";
        this.#url = message.address.url;
        this.#refreshTls();
        return this.#start.resolve({
          ...message.address,
          stopped: this.#stopped.promise,
          dial: (handler) => (this.#successor?.node ?? this.#channel).dial(handler),
          status: () => this.#status(),
          pin: () => this.#pin(),
          stop: () => this.#stop(),
        });
      case "event":
        return this.#options.observer(message.event);
      case "status":
        return this.#asked.get(message.xid)?.(message.status ?? notRunning());
      case "ended": {
        const { error } = message;
        return void this.#end(error && new ViewstampError(error.code, error.message, { data: error.data }));
      }
      default:
        return this.#channel.receive(message);
    }
  }

  #pin(): void {
    this.#isPinned = true;
    this.#post({ type: "pin" });
    this.#successor?.node?.pin();
  }

  /** A function cannot cross to the thread, so its results do. */
  #refreshTls(): void {
    const { tls, observer } = this.#options;
    if (tls === undefined) return;
    let delayMs = TLS_REFRESH_MS;
    try {
      this.#post({ type: "tls", tls: tls() });
    } catch (error) {
      observer({ event: "warning", text: `the previous TLS options stay in use: ${error}` });
      delayMs *= 60;
    }
    this.#tlsTimer = systemEnvironment.setTimer(delayMs, () => this.#refreshTls(), true);
  }

  async #status(): Promise<NodeStatus> {
    if (this.#phase === "ended") return (await this.#successor?.starting)?.status() ?? Promise.reject(notRunning());
    const xid = ++this.#lastAsked;
    const timer = this.#whenStuck(0, () =>
      this.#asked.get(xid)?.(new ViewstampError("Timeout", "the node's thread does not answer")),
    );
    this.#post({ type: "askStatus", xid });
    const answer = await new Promise<NodeStatus | ViewstampError>((resolve) => this.#asked.set(xid, resolve));
    timer.cancel();
    this.#asked.delete(xid);
    if (answer instanceof ViewstampError) throw answer;
    return answer;
  }

  async #stop(): Promise<void> {
    if (this.#phase === "ended") await (await this.#successor?.starting)?.stop();
    else this.#phase = "stopping";
    const { suspectMs = CORE_DEFAULTS.suspectMs } = this.#options.settings.replica;
    // A node that saves its last snapshot still answers, and bounds that wait itself.
    const check = async (): Promise<void> => {
      const isAnswering = await this.#status().then(Boolean, () => false);
      if (this.#phase !== "ended")
        timer = this.#whenStuck(0, isAnswering ? check : () => this.#failed("it did not stop in time"));
    };
    let timer = this.#whenStuck(2 * suspectMs, check);
    this.#post({ type: "stop" });
    await this.#stopped.promise;
    timer.cancel();
  }

  /** If this thread was the one that blocked, the answer is waiting, and is read first. */
  #whenStuck(expectedMs: number, stuck: () => void): Timer {
    return systemEnvironment.setTimer(expectedMs + STUCK_MS, () => systemEnvironment.afterIteration(stuck));
  }

  #failed(reason: string, cause?: unknown): void {
    if (this.#phase === "ended") return;
    const { settings } = this.#options;
    const unusable = (): Starting =>
      Promise.reject(new NoThread(`the thread could not load its code: ${reason}`, settings));
    const isOutOfMemory = (cause as NodeJS.ErrnoException | undefined)?.code === "ERR_WORKER_OUT_OF_MEMORY";
    const advice = isOutOfMemory ? ". If the data has outgrown this process's heap, raise --max-old-space-size" : "";
    const error = new ViewstampError("Internal", `the node's thread failed: ${reason}${advice}`, { cause });
    const { replace } = this.#start;
    if (replace !== undefined && this.#phase !== "stopping" && !isOutOfMemory) {
      const wasRunning = this.#phase === "running";
      const next = this.#terminate(error).then(() => replace(reason, settings, this.#url));
      if (wasRunning) return void this.#handOver(next, error);
      return this.#start.resolve(next.catch((again) => (again instanceof NoThread ? unusable() : next)));
    }
    if (this.#phase === "loading") return this.#start.resolve(this.#terminate(error).then(unusable));
    this.#report(error);
    void this.#end(error);
  }

  async #handOver(next: Starting, error: ViewstampError): Promise<void> {
    // If the second thread fails too, the first failure is the one to fix.
    const starting = next.catch(() => undefined);
    this.#successor = { starting };
    const node = await starting;
    this.#successor.node = node;
    if (this.#isPinned) node?.pin();
    if (node === undefined) this.#report(error);
    this.#stopped.resolve(node === undefined ? error : await node.stopped);
  }

  #report({ code, message }: ViewstampError): void {
    this.#options.observer({ event: "stopped", error: { code, text: message } });
  }

  async #end(error: ViewstampError | undefined): Promise<void> {
    await this.#terminate(error);
    if (error === undefined) this.#start.resolve(undefined);
    else this.#start.reject(error);
    this.#stopped.resolve(error);
  }

  async #terminate(error: ViewstampError | undefined): Promise<void> {
    this.#phase = "ended";
    this.#port.close();
    this.#tlsTimer?.cancel();
    this.#channel.close(error);
    for (const answer of this.#asked.values()) answer(notRunning());
    await new Promise<void>((resolve) => {
      // A thread in a call to a hanging disk cannot be ended. It keeps its lock, because that write may still happen.
      const timer = this.#whenStuck(0, resolve);
      void Promise.resolve(this.#worker.terminate()).then(() => {
        removeLocksOfThread(this.#options.settings.data, this.#threadId);
        this.#start.kernel.release();
        timer.cancel();
        resolve();
      });
    });
  }
}

function notRunning(): ViewstampError {
  return new ViewstampError("Closed", "this process's node is not running");
}
