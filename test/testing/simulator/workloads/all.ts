/**
 * The workloads of a campaign, combined into one.
 * @module
 */

import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import type { AskState, ClientProcess, Workload } from "../../../../src/testing/simulator/workload/contract.ts";
import { Random } from "../../../../src/testing/simulator/world/random.ts";
import type { Inside } from "../rules/client-beliefs.ts";
import { addedMachineLoad } from "./added-machine.ts";
import { agentLoad } from "./agents.ts";
import { commitLoad } from "./commits.ts";
import { drainLoad } from "./drain.ts";
import { jobFamilyLoad } from "./job-families.ts";
import { jobLoad } from "./jobs.ts";
import type { Load, LoadContext, LoadFactory, Question } from "./load.ts";
import { lockLoad } from "./locks/load.ts";
import { mirrorLoad } from "./mirroring.ts";
import { registerLoad } from "./registers.ts";
import { watchLoad } from "./watching.ts";

/** The name selects the workload's random streams, so a new workload does not change the plans of the others. */
const LOADS: Readonly<Record<string, LoadFactory>> = {
  registers: registerLoad,
  locks: lockLoad,
  addedMachine: addedMachineLoad,
  jobs: jobLoad,
  families: jobFamilyLoad,
  agents: agentLoad,
  watches: watchLoad,
  mirrors: mirrorLoad,
  commits: commitLoad,
};

const PROBE_RETRY_MS = 50;

export class CampaignWorkload implements Workload {
  readonly counts: ReadonlyMap<string, number>;
  readonly #loads: Map<string, Load> = new Map();
  #probes = 0;

  constructor(context: Omit<LoadContext, "random">, counts: ReadonlyMap<string, number>) {
    this.counts = counts;
    const random = new Random(context.plan.seed).fork("workloads");
    for (const [name, factory] of Object.entries(context.plan.work === "quota" ? { drain: drainLoad } : LOADS)) {
      const load = factory({ ...context, random: random.fork(name) });
      if (load !== undefined) this.#loads.set(name, load);
    }
  }

  get answered(): number {
    return this.#sum("answered");
  }

  get extraMs(): number {
    return this.#sum("extraMs");
  }

  get isDone(): boolean {
    return this.#sum("left") === 0;
  }

  get questions(): Question[] {
    return [...this.#loads.values()].flatMap(({ questions = [] }) => questions);
  }

  begin(client: ClientProcess): Promise<void>[] {
    return [...this.#loads].flatMap(([name, load]) => load.begin({ ...client, random: client.random.fork(name) }));
  }

  async probe({ number, core, sleep }: ClientProcess): Promise<void> {
    for (;;) {
      try {
        await core.execute("tester", "put", { op: -++this.#probes, key: `probe ${number}`, value: "" });
        await core.ask("tester", "get", `probe ${number}`);
        return;
      } catch (error) {
        // The client may only now learn that its session ended during the faults.
        if (!(error instanceof ViewstampError)) throw error;
        await sleep(PROBE_RETRY_MS);
      }
    }
  }

  died(client: number): void {
    for (const load of this.#loads.values()) load.died?.(client);
  }

  open(): string {
    const left = [...this.#loads].map(([name, { left = 0 }]) => `${name} ${left}`);
    return `the clients do not finish (calls not yet made: ${left.join(", ")})`;
  }

  believed(name: string, inside: Inside): bigint[] {
    return [...this.#loads.values()].flatMap((load) => load.believed?.(name, inside) ?? []);
  }

  judge(ask: AskState): void {
    for (const load of this.#loads.values()) load.judge?.(ask);
  }

  #sum(field: "answered" | "extraMs" | "left"): number {
    let sum = 0;
    for (const load of this.#loads.values()) sum += load[field] ?? 0;
    return sum;
  }
}
