/**
 * A node's thread, as the application's thread sees it.
 * @module
 */
import process from "node:process";
import { Worker, type WorkerOptions } from "node:worker_threads";
import type { TlsOptions } from "../../transports/websocket.ts";
import { systemEnvironment } from "../entry/environment.ts";
import type { NodeStatus } from "../protocol/client-messages.ts";
import type { Timer } from "../protocol/environment.ts";
import { ViewstampError } from "../protocol/errors.ts";
import { CORE_DEFAULTS } from "../protocol/options.ts";
import { VERSION } from "../protocol/release.ts";
import type { ReplicaEvent } from "../replica/contract.ts";
import { removeLocksOfThread } from "../storage/file/lock.ts";
import { Channel } from "./channel.ts";
import type { FromThread, NodeSettings, RunningNode, ThreadStart, ToThread } from "./contract.ts";

const TLS_REFRESH_MS = 1000;
/** A thread that takes this much longer than it should is stuck, in a machine's code or on its disk. */
const STUCK_MS = 5000;
/** V8 would add a second young generation of up to 192 MiB. A runtime may ignore this; the node's own limits still hold. */
const RESOURCE_LIMITS = { maxYoungGenerationSizeMb: 12 };

export interface ThreadOptions {
  /** The URL of the thread's program. */
  readonly program: string;
  readonly settings: NodeSettings;
  readonly tls: (() => TlsOptions) | undefined;
  readonly observer: (event: ReplicaEvent) => void;
}

/** The node, `undefined` for a client, or the reason why no thread can run the node. */
type Start = RunningNode | undefined | string;

export async function startThread(options: ThreadOptions): Promise<Start> {
  const workerData: ThreadStart = { viewstampRelease: VERSION, settings: options.settings, tls: options.tls?.() };
  let worker: Worker;
  try {
    // A file could not be the entry under an inherited `--input-type`.
    worker = new Worker(bootstrapOf(options), {
      eval: true,
      workerData,
      name: "viewstamp",
      resourceLimits: RESOURCE_LIMITS,
      ...flagsOf(options),
    });
  } catch (error) {
    return (error as Error).message;
  }
  return new Promise((resolve, reject) => new NodeThread(worker, options, { resolve, reject }));
}

/**
 * The application's preloads would run again, and one that opens a port would end the thread. So the thread inherits flags
 * only if it may need a loader from them, or if they restrict its permissions.
 */
function flagsOf({ program, settings }: ThreadOptions): WorkerOptions {
  const mayNeedLoader = settings.modules.length > 0 || program.endsWith(".ts") || "pnp" in process.versions;
  return mayNeedLoader || Object.hasOwn(process, "permission")
    ? {}
    : { execArgv: [], env: { ...process.env, NODE_OPTIONS: "" } };
}

function bootstrapOf({ program, settings }: ThreadOptions): string {
  const load = `import(${JSON.stringify(program)})`;
  const hasTypeScript = [program, ...settings.modules].some((url) => /\.[cm]?tsx?$/.test(url));
  const isNode = process.versions["deno"] === undefined && process.versions["bun"] === undefined;
  if (!isNode || !hasTypeScript || !/\btsx\b/.test(`${process.execArgv} ${process.env["NODE_OPTIONS"]}`)) return load;
  // tsx registers itself only in the main thread.
  return `import("tsx/esm/api").then((tsx) => void tsx.register(), () => {}).then(() => ${load})`;
}

class NodeThread {
  readonly #worker: Worker;
  /** The worker forgets its id when it exits. */
  readonly #threadId: number;
  readonly #options: ThreadOptions;
  readonly #start: { resolve(start: Start): void; reject(error: ViewstampError): void };
  readonly #channel: Channel = new Channel((message) => this.#post(message));
  readonly #asked: Map<number, (answer: NodeStatus | ViewstampError) => void> = new Map();
  #resolveStopped: (error: ViewstampError | undefined) => void = () => {};
  readonly #stopped: Promise<ViewstampError | undefined> = new Promise((resolve) => {
    this.#resolveStopped = resolve;
  });
  #phase: "loading" | "loaded" | "ended" = "loading";
  #lastAsked = 0;
  #tlsTimer: Timer | undefined;

  constructor(
    worker: Worker,
    options: ThreadOptions,
    start: { resolve(start: Start): void; reject(error: ViewstampError): void },
  ) {
    this.#worker = worker;
    this.#threadId = worker.threadId;
    this.#options = options;
    this.#start = start;
    worker.on("message", (message: FromThread) => this.#receive(message));
    worker.on("error", (error) => this.#failed(String(error?.message ?? error), error));
    worker.on("exit", (code) => this.#failed(`it exited with code ${code}`));
  }

  #post(message: ToThread): void {
    if (this.#phase !== "ended") this.#worker.postMessage(message);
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
        this.#refreshTls();
        return this.#start.resolve({
          ...message.address,
          stopped: this.#stopped,
          dial: (handler) => this.#channel.dial(handler),
          status: () => this.#status(),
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
    if (this.#phase === "ended") throw notRunning();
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
    const { suspectMs = CORE_DEFAULTS.suspectMs } = this.#options.settings.replica;
    const timer = this.#whenStuck(2 * suspectMs, () => this.#failed("it did not stop in time"));
    this.#post({ type: "stop" });
    await this.#stopped;
    timer.cancel();
  }

  /** If this thread was the one that blocked, the answer is waiting, and is read first. */
  #whenStuck(expectedMs: number, stuck: () => void): Timer {
    return systemEnvironment.setTimer(expectedMs + STUCK_MS, () => systemEnvironment.afterIteration(stuck));
  }

  #failed(reason: string, cause?: unknown): void {
    if (this.#phase === "ended") return;
    const error = new ViewstampError("Internal", `the node's thread failed: ${reason}`, { cause });
    if (this.#phase === "loading") this.#start.resolve(`the thread could not load its code: ${reason}`);
    else this.#options.observer({ event: "stopped", error: { code: error.code, text: error.message } });
    void this.#end(error);
  }

  async #end(error: ViewstampError | undefined): Promise<void> {
    this.#phase = "ended";
    this.#tlsTimer?.cancel();
    this.#channel.close(error);
    for (const answer of this.#asked.values()) answer(notRunning());
    await new Promise<void>((resolve) => {
      // A thread in a call to a hanging disk cannot be ended. It keeps its lock, because that write may still happen.
      const timer = this.#whenStuck(0, resolve);
      void Promise.resolve(this.#worker.terminate()).then(() => {
        removeLocksOfThread(this.#options.settings.data, this.#threadId);
        timer.cancel();
        resolve();
      });
    });
    if (error === undefined) this.#start.resolve(undefined);
    else this.#start.reject(error);
    this.#resolveStopped(error);
  }
}

function notRunning(): ViewstampError {
  return new ViewstampError("Closed", "this process's node is not running");
}
