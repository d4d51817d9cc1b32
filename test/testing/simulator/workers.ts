/**
 * Runs a campaign on several processes. The simulator is bundled once, and each worker gets the next seed when it is
 * free.
 */

import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { rmSync } from "node:fs";
import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { RuntimeName } from "../../runtimes.ts";
import { bundleSimulator } from "./build.ts";
import { addTotals, noTotals, type Totals } from "./campaign.ts";
import type { Patch } from "./mutants/patch.ts";
import { overrideArguments } from "./options.ts";
import type { CampaignOverrides } from "./plan.ts";
import { workerCommand } from "./worker-runtime.ts";

export interface Run {
  readonly seed: number;
  readonly overrides: CampaignOverrides;
}

export interface RunOptions {
  /** How many processes share the runs; 1 by default. */
  readonly workers?: number;
  /** By default no seed is started after a failure. */
  readonly keepGoing?: boolean;
  /** Called with each seed's outcome. */
  readonly done?: (seed: number, totals: Totals) => void;
}

export interface ProgramOptions {
  /** Applied during bundling. */
  readonly patches?: readonly Patch[];
  /** A seed that takes longer is killed and counts as failed. */
  readonly limitMs?: number;
  /** Defaults to the fastest installed runtime. */
  readonly runtime?: RuntimeName | undefined;
}

const MAX_STDERR_LENGTH = 2000;

/** Far more than any seed needs, even on a slow machine. */
const SEED_LIMIT_MS = 900_000;

/** A worker was killed because its seed exceeded the time limit. */
export class WorkerHangs extends Error {
  readonly seed: number;

  constructor(seed: number, text: string) {
    super(text);
    this.seed = seed;
  }
}

export function* runsFrom(firstSeed: number, seeds: number, overrides: CampaignOverrides): Generator<Run> {
  for (let index = 0; index < seeds; index++) yield { seed: firstSeed + index, overrides };
}

/** The command that replays a seed. */
export function replayOf(seed: number, overrides: CampaignOverrides): string {
  const quoted = overrideArguments(overrides).map((one) => (one.includes(" ") ? `"${one}"` : one));
  return ["npm run sim --", `--seed=${seed}`, "--trace", ...quoted].join(" ");
}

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
    await bundleSimulator({ entry: "test/testing/simulator/worker.ts", outfile: program.#file, patches });
    return program;
  }

  /** @throws if a worker exits, with its stderr; {@link WorkerHangs} if it had to be killed */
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

  /** Removes the bundle. This also runs when the process exits. */
  readonly remove = (): void => {
    process.off("exit", this.remove);
    rmSync(this.#folder, { recursive: true, force: true });
  };
}

/**
 * A process that runs one seed at a time. It is killed when this process exits. If this process is killed instead, the
 * worker exits when its input closes, unless its seed spins.
 */
class Worker {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #lines: AsyncIterator<string>;
  /** Resolves with the exit code, the signal, or why the worker could not be started. */
  readonly #ended: Promise<string>;
  readonly #limitMs: number;
  #stderr = "";

  constructor([binary = "", ...args]: readonly string[], limitMs: number) {
    const child = spawn(binary, args);
    this.#child = child;
    this.#limitMs = limitMs;
    this.#lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    this.#ended = once(child, "close").then(([code, signal]) => String(signal ?? code), String);
    process.once("exit", this.#kill);
    // The worker may just have exited.
    child.stdin.on("error", () => {});
    child.stderr.on("data", (chunk) => (this.#stderr = `${this.#stderr}${chunk}`.slice(0, MAX_STDERR_LENGTH)));
  }

  async run({ seed, overrides }: Run): Promise<Totals> {
    this.#child.stdin.write(`${JSON.stringify({ seed, overrides } satisfies Run)}\n`);
    const timer = setTimeout(this.#kill, this.#limitMs);
    const line = await this.#lines.next();
    clearTimeout(timer);
    if (line.done !== true) return JSON.parse(line.value) as Totals;
    const how = await this.#ended;
    const isStuck = this.#child.killed;
    const what = isStuck ? `comes to no end in ${this.#limitMs / 1000} s` : `ends its process (${how})`;
    const text = `seed ${seed} ${what}; replay: ${replayOf(seed, overrides)}\n${this.#stderr}`;
    throw isStuck ? new WorkerHangs(seed, text) : new Error(text);
  }

  async end(): Promise<void> {
    process.off("exit", this.#kill);
    this.#kill();
    await this.#ended;
  }

  readonly #kill = (): void => void this.#child.kill("SIGKILL");
}
