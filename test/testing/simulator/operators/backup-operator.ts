/**
 * An operator that requests backups during the fault phase, and one more afterwards.
 * @module
 */

import { downloadState } from "../../../../src/kernel/client/admin/backup.ts";
import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import type { Operator } from "../../../../src/testing/simulator/simulation.ts";
import type { SimCluster } from "../../../../src/testing/simulator/world/cluster.ts";
import { Host, type SimProcess } from "../../../../src/testing/simulator/world/process.ts";
import type { Random } from "../../../../src/testing/simulator/world/random.ts";
import { sleeper } from "../../../../src/testing/simulator/world/sim-client.ts";
import type { CampaignPlan } from "../plan.ts";
import type { BackupFile, KnownBackup, RestoreCheck } from "./restore-check.ts";

const RETRY_MS = 200;
/** The chance that the operator's process dies during a backup. */
const ABORT_CHANCE = 0.1;
const MAX_ABORT_DELAY_MS = 300;

export class BackupOperator implements Operator {
  readonly #cluster: SimCluster;
  readonly #plan: CampaignPlan;
  readonly #restoreCheck: RestoreCheck;
  readonly #backups: KnownBackup[] = [];
  readonly #host: Host;
  readonly #random: Random;
  #isHealed = false;

  constructor(cluster: SimCluster, plan: CampaignPlan, restoreCheck: RestoreCheck) {
    this.#cluster = cluster;
    this.#plan = plan;
    this.#restoreCheck = restoreCheck;
    const { world } = cluster;
    this.#host = new Host(world, "operator", { promises: true });
    this.#random = world.random.fork("copies");
  }

  start(): void {
    const { world } = this.#cluster;
    const { copies, startMs, faultPhaseMs } = this.#plan;
    for (let copy = 0; copy < copies; copy++) {
      world.after(this.#random.between(startMs, faultPhaseMs), () => {
        if (this.#host.proc !== undefined || this.#isHealed) return;
        const proc = this.#start(() => this.#host.die("kill"));
        const abort = (): void => {
          if (this.#host.proc === proc) this.#host.die("kill");
        };
        if (this.#random.chance(ABORT_CHANCE)) world.after(this.#random.between(0, MAX_ABORT_DELAY_MS), abort);
      });
    }
  }

  /** Retries until one more backup succeeds. */
  async finish(until: (condition: () => boolean) => Promise<boolean>): Promise<void> {
    this.#isHealed = true;
    let isTaken = false;
    const ask = (): void => {
      this.#host.die("kill");
      this.#start((copy) => {
        isTaken = copy !== undefined;
        if (!isTaken) this.#cluster.world.after(RETRY_MS, ask);
      });
    };
    ask();
    if (!(await until(() => isTaken))) this.#cluster.violated(15, "no backup succeeds after the faults have ended");
    this.#host.die("kill");
  }

  async conclude(): Promise<void> {
    if (this.#backups.length > 0) await this.#restoreCheck.begin(this.#backups);
  }

  #start(done: (copy: BackupFile | undefined) => void): SimProcess {
    return this.#host.start((proc) => {
      const pace = { timeoutMs: this.#random.pick([500, 5000]), slowMs: this.#random.pick([0, 5, 50, 300]) };
      this.#take(proc, pace).then(done);
    });
  }

  async #take(proc: SimProcess, pace: { timeoutMs: number; slowMs: number }): Promise<BackupFile | undefined> {
    const { network, nodes, oracle, violated } = this.#cluster;
    const urls = nodes.map(({ url }) => url);
    const { trace } = network.world;
    const askedThrough = oracle.facts.committedThrough;
    const chunks: Uint8Array[] = [];
    const sleep = sleeper(proc);
    const take = (chunk: Uint8Array): Promise<void> => {
      chunks.push(chunk.slice());
      return sleep(this.#random.between(0, pace.slowMs));
    };
    try {
      const transport = network.transport(proc);
      const { timeoutMs } = pace;
      const { at, machines } = await downloadState({ cluster: urls, environment: proc, transport, timeoutMs, take });
      trace.count("copy taken");
      trace.log("operator", `has a copy of the state at ${at.vid}.${at.seqno}`);
      const copy = { at, machines, chunks };
      const state = oracle.copied(copy, askedThrough);
      if (state !== undefined) this.#backups.push({ copy, state });
      return copy;
    } catch (error) {
      trace.count(chunks.length > 0 ? "copy interrupted" : "copy refused");
      trace.log("operator", `gets no copy: ${String(error)}`);
      if (!isExpected(error)) violated(8, `a request for a backup gets ${String(error)}`);
      return undefined;
    }
  }
}

/** `InvalidInput` means that the primary was replaced and has dropped the backup. */
const EXPECTED: readonly string[] = ["NoQuorum", "Timeout", "Busy", "InvalidInput"];

function isExpected(error: unknown): boolean {
  return error instanceof ViewstampError && EXPECTED.includes(error.code);
}
