/**
 * Campaigns on several processes: the simulator is bundled once, and each worker is given the next seed when it is done with one.
 */

import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { rmSync } from "node:fs";
import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { RuntimeName } from "../runtimes.ts";
import { bundleSimulator } from "./build.ts";
import { addTotals, noTotals, type Totals } from "./campaign.ts";
import type { Patch } from "./mutants/patch.ts";
import { overrideArguments } from "./options.ts";
import type { CampaignOverrides } from "./plan.ts";
import { workerCommand } from "./worker-runtime.ts";

/** What a worker is asked for. */
export interface Run {
  readonly seed: number;
  readonly overrides: CampaignOverrides;
}

export interface RunOptions {
  /** How many processes share the runs; 1 by default. */
  readonly workers?: number;
  /** Else none is begun after the first that has failed. */
  readonly keepGoing?: boolean;
  /** Is told what each came to. */
  readonly done?: (seed: number, totals: Totals) => void;
}

export interface ProgramOptions {
  /** Planted while it is bundled. */
  readonly patches?: readonly Patch[];
  /** A seed that takes longer is ended, and has failed. */
  readonly limitMs?: number;
  /** On which it runs; the fastest that is here by default. */
  readonly runtime?: RuntimeName | undefined;
}

const MOST_COMPLAINT = 2000;

/** No seed takes nearly as long, on whatever machine. */
const SEED_LIMIT_MS = 300_000;

/** A worker was ended because a seed had come to no end in its time. */
export class WorkerHangs extends Error {
  readonly seed: number;

  constructor(seed: number, text: string) {
    super(text);
    this.seed = seed;
  }
}

/** So many seeds, one after another. */
export function* runsFrom(firstSeed: number, seeds: number, overrides: CampaignOverrides): Generator<Run> {
  for (let index = 0; index < seeds; index++) yield { seed: firstSeed + index, overrides };
}

/** What shows a seed again, typed by a person. */
export function replayOf(seed: number, overrides: CampaignOverrides): string {
  const quoted = overrideArguments(overrides).map((one) => (one.includes(" ") ? `"${one}"` : one));
  return ["npm run sim --", `--seed=${seed}`, "--trace", ...quoted].join(" ");
}

/** A bundled worker, for as long as it is needed. */
export class WorkerProgram {
  readonly #folder: string;
  readonly #file: string;
  readonly #command: readonly string[];
  readonly #limitMs: number;

  private constructor(folder: string, command: readonly string[], limitMs: number) {
    this.#folder = folder;
    this.#file = join(folder, "worker.mjs");
    this.#command = command;
    this.#limitMs = limitMs;
    process.once("exit", this.remove);
  }

  static async build({ patches = [], limitMs = SEED_LIMIT_MS, runtime }: ProgramOptions = {}): Promise<WorkerProgram> {
    const command = workerCommand(runtime);
    const program = new WorkerProgram(await mkdtemp(join(tmpdir(), "viewstamp-sim-")), command, limitMs);
    await bundleSimulator({ entry: "test/simulation/worker.ts", outfile: program.#file, patches });
    return program;
  }

  /** @throws if a worker ends by itself, with what it complained of; {@link WorkerHangs} if it had to be ended */
  async run(runs: Iterable<Run>, { workers = 1, keepGoing = false, done }: RunOptions = {}): Promise<Totals> {
    const all = noTotals();
    const waiting = runs[Symbol.iterator]();
    let isOver = false;
    const work = async (): Promise<void> => {
      let worker: Worker | undefined;
      try {
        for (let next = waiting.next(); next.done !== true && !isOver; next = waiting.next()) {
          worker ??= new Worker([...this.#command, this.#file], this.#limitMs);
          const totals = await worker.run(next.value);
          addTotals(all, totals);
          done?.(next.value.seed, totals);
          if (totals.failures.length > 0 && !keepGoing) break;
        }
      } finally {
        isOver = true;
        await worker?.end();
      }
    };
    await Promise.all(Array.from({ length: workers }, work));
    return all;
  }

  /** Whoever ends before that leaves nothing either. */
  readonly remove = (): void => {
    process.off("exit", this.remove);
    rmSync(this.#folder, { recursive: true, force: true });
  };
}

/**
 * A process that runs one seed at a time. It is ended with this process; if that is killed it ends with its input, unless its seed
 * spins.
 */
class Worker {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #lines: AsyncIterator<string>;
  /** With its exit code or signal, or why it could not be started. */
  readonly #ended: Promise<string>;
  readonly #limitMs: number;
  #complaint = "";

  constructor([binary = "", ...args]: readonly string[], limitMs: number) {
    const child = spawn(binary, args);
    this.#child = child;
    this.#limitMs = limitMs;
    this.#lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    this.#ended = once(child, "close").then(([code, signal]) => String(signal ?? code), String);
    process.once("exit", this.#kill);
    // It may have ended in this moment.
    child.stdin.on("error", () => {});
    child.stderr.on("data", (chunk) => (this.#complaint = `${this.#complaint}${chunk}`.slice(0, MOST_COMPLAINT)));
  }

  async run({ seed, overrides }: Run): Promise<Totals> {
    this.#child.stdin.write(`${JSON.stringify({ seed, overrides } satisfies Run)}\n`);
    const patience = setTimeout(this.#kill, this.#limitMs);
    const line = await this.#lines.next();
    clearTimeout(patience);
    if (line.done !== true) return JSON.parse(line.value) as Totals;
    const how = await this.#ended;
    const isStuck = this.#child.killed;
    const what = isStuck ? `comes to no end in ${this.#limitMs / 1000} s` : `ends its process (${how})`;
    const text = `seed ${seed} ${what}; replay: ${replayOf(seed, overrides)}\n${this.#complaint}`;
    throw isStuck ? new WorkerHangs(seed, text) : new Error(text);
  }

  async end(): Promise<void> {
    process.off("exit", this.#kill);
    this.#kill();
    await this.#ended;
  }

  readonly #kill = (): void => void this.#child.kill("SIGKILL");
}
