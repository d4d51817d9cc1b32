/**
 * Creates the threads for one call of `open`. A thread loads its program, and then waits for its `ThreadStart`.
 * @module
 */
import process from "node:process";
import { MessageChannel, type MessagePort, Worker } from "node:worker_threads";
import { VERSION } from "../../kernel/protocol/release.ts";
import type { ThreadData, ThreadStart } from "./contract.ts";
import { isNode, type ThreadFlags, threadFlags } from "./thread-flags.ts";

/**
 * V8 would add a second young generation of up to 192 MiB. A runtime may ignore this; the node's own limits still hold.
 */
const RESOURCE_LIMITS = { maxYoungGenerationSizeMb: 12 };

export interface Thread {
  readonly worker: Worker;
  readonly port: MessagePort;
}

export class Threads {
  /** The URL of the program that can run the machines of these modules. `undefined` in a bundle. */
  readonly programFor: (modules: readonly string[]) => string | undefined;
  #spare: Thread | undefined;

  constructor(programFor: Threads["programFor"]) {
    this.programFor = programFor;
  }

  /** Starts a thread for the built-in machines before it is known to be needed. It runs none of the user's code. */
  spawnSpare(): void {
    try {
      const program = this.programFor([]);
      const [flags] = threadFlags(false);
      if (!program?.endsWith(".js") || flags.preloads.length > 0) return;
      this.#spare = newThread(program, [], flags);
      this.#spare.worker.on("error", () => this.dropSpare()).on("exit", () => this.dropSpare());
    } catch {
      // `spawn` meets the same failure, and its caller reports it.
    }
  }

  /** On Node, a thread whose port is closed ends by itself. */
  dropSpare(): void {
    this.#spare?.port.close();
    this.#spare = undefined;
  }

  /** Throws if the runtime refuses a thread, or cannot copy `start` to it. */
  spawn(program: string, flags: ThreadFlags, start: ThreadStart): Thread {
    const { modules } = start.settings;
    if (modules.length > 0) this.dropSpare();
    const { worker, port } = this.#spare ?? newThread(program, modules, flags);
    this.#spare = undefined;
    try {
      port.postMessage(start);
    } catch (error) {
      port.close();
      void worker.terminate();
      throw error;
    }
    return { worker, port };
  }
}

function newThread(program: string, modules: readonly string[], flags: ThreadFlags): Thread {
  const { port1, port2 } = new MessageChannel();
  const workerData: ThreadData = { viewstampRelease: VERSION, port: port2 };
  try {
    // A file could not be the entry under an inherited `--input-type`.
    const worker = new Worker(bootstrapOf(program, modules, flags), {
      eval: true,
      workerData,
      transferList: [port2],
      name: "viewstamp",
      resourceLimits: RESOURCE_LIMITS,
      ...flags.options,
    });
    return { worker, port: port1 };
  } catch (error) {
    port1.close();
    throw error;
  }
}

function bootstrapOf(program: string, modules: readonly string[], { preloads }: ThreadFlags): string {
  // Node may skip `--import` in a worker that evaluates a script. If it did not, the modules are cached.
  const imported = preloads.flatMap((flag) => /^--import=(.*)/.exec(flag)?.[1] ?? []);
  const loads = [...imported, program].map((url) => `.then(() => import(${JSON.stringify(url)}))`).join("");
  const hasTypeScript = [program, ...imported, ...modules].some((url) => /\.[cm]?tsx?$/.test(url));
  const needsTsx = isNode() && hasTypeScript && /\btsx\b/.test(`${process.execArgv} ${process.env["NODE_OPTIONS"]}`);
  // tsx registers itself only in the main thread.
  const first = needsTsx ? 'import("tsx/esm/api").then((tsx) => void tsx.register(), () => {})' : "Promise.resolve()";
  return first + loads;
}
