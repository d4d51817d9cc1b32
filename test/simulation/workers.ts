/**
 * Campaigns on several processes: the simulator is bundled once, and each worker takes every n-th seed.
 */
import { spawn } from "node:child_process";
import { rmSync } from "node:fs";
import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { addTotals, type Failure, noTotals, type Totals } from "../../src/simulator/campaign.ts";
import type { PlanWishes } from "../../src/simulator/plan.ts";
import type { RuntimeName } from "../runtimes.ts";
import { bundleSimulator, type Patch } from "./build.ts";
import { type SimOptions, wishArguments } from "./options.ts";
import { workerCommand } from "./worker-runtime.ts";

export type Share = Pick<SimOptions, "firstSeed" | "seeds" | "stride" | "wishes" | "keepGoing">;

/** What a worker says, as a line of JSON: a failure when it is found, that a seed is done, and last the totals. */
export type Line = { readonly failure: Failure } | { readonly done: number } | { readonly totals: Totals };

/** Is told of a campaign while it runs. */
export interface Watcher {
  found?(failure: Failure): void;
  done?(seed: number): void;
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

/** What shows a seed again, typed by a person. */
export function replayOf(seed: number, wishes: PlanWishes): string {
  const quoted = wishArguments(wishes).map((one) => (one.includes(" ") ? `"${one}"` : one));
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

  /**
   * `enough`: it ends after the seed that it is at.
   * @throws if the worker ends without totals, with what it complained of
   */
  run(share: Share, watcher: Watcher = {}, enough?: AbortSignal): Promise<Totals> {
    const { firstSeed, seeds, stride, wishes, keepGoing } = share;
    const own = [
      `--seed=${firstSeed}`,
      `--seeds=${seeds}`,
      `--stride=${stride}`,
      ...(keepGoing ? ["--keep-going"] : []),
    ];
    const [binary, ...flags] = this.#command as [string, ...string[]];
    return new Promise((resolve, reject) => {
      const child = spawn(binary, [...flags, this.#file, ...own, ...wishArguments(wishes)], {
        // Its input ends with this process, however that ends, and so does the worker.
        stdio: ["pipe", "pipe", "pipe"],
      });
      // It may have ended in this moment.
      child.stdin.on("error", () => {});
      const end = (): unknown => child.stdin.write("enough\n");
      enough?.addEventListener("abort", end);
      // Seeds come one after another: it is at the one after the last that is done.
      let seed = firstSeed;
      let isStuck = false;
      const stuck = (): void => {
        isStuck = true;
        child.kill("SIGKILL");
      };
      let patience = setTimeout(stuck, this.#limitMs);
      let totals: Totals | undefined;
      let complaint = "";
      createInterface({ input: child.stdout }).on("line", (text) => {
        const line = JSON.parse(text) as Line;
        if ("failure" in line) watcher.found?.(line.failure);
        else if ("done" in line) {
          seed = line.done + stride;
          clearTimeout(patience);
          patience = setTimeout(stuck, this.#limitMs);
          watcher.done?.(line.done);
        } else totals = line.totals;
      });
      child.stderr.on("data", (chunk) => (complaint = `${complaint}${String(chunk)}`.slice(0, MOST_COMPLAINT)));
      child.on("error", reject);
      child.on("close", (code, signal) => {
        clearTimeout(patience);
        enough?.removeEventListener("abort", end);
        if (totals !== undefined) resolve(totals);
        else {
          const what = isStuck
            ? `comes to no end in ${this.#limitMs / 1000} s`
            : `ends its process (${signal ?? code})`;
          const text = `seed ${seed} ${what}; replay: ${replayOf(seed, wishes)}\n${complaint}`;
          reject(isStuck ? new WorkerHangs(seed, text) : new Error(text));
        }
      });
    });
  }

  /** Shares the seeds among so many processes; where one failure is enough, they end with the first. */
  async runTogether(share: Share, workers: number, watcher?: Watcher): Promise<Totals> {
    const totals = noTotals();
    const enough = new AbortController();
    const running = Array.from({ length: Math.min(workers, share.seeds) }, async (_, i) => {
      const own = {
        ...share,
        firstSeed: share.firstSeed + i * share.stride,
        seeds: Math.ceil((share.seeds - i) / workers),
        stride: share.stride * workers,
      };
      const part = await this.run(own, watcher, enough.signal);
      if (part.failures.length > 0 && !share.keepGoing) enough.abort();
      return part;
    });
    for (const part of await Promise.all(running)) addTotals(totals, part);
    return totals;
  }

  /** Whoever ends before that leaves nothing either. */
  readonly remove = (): void => {
    process.off("exit", this.remove);
    rmSync(this.#folder, { recursive: true, force: true });
  };
}
