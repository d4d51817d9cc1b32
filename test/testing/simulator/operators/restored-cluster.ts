/**
 * A new cluster from old data, in its own world without faults. All nodes must become equal members, give the old
 * state's answers, and reuse no log index.
 * @module
 */

import { type NewCluster, writeNewData } from "../../../../src/cli/offline/new-cluster.ts";
import type { ClientCore } from "../../../../src/kernel/client/contract.ts";
import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import type { DurableState } from "../../../../src/kernel/protocol/storage.ts";
import type { Member } from "../../../../src/kernel/protocol/view.ts";
import { DRIVER_LIMITS } from "../../../../src/kernel/replica/contract.ts";
import { logStorage } from "../../../../src/kernel/storage/log-storage.ts";
import { run } from "../../../../src/kernel/storage/steps.ts";
import { Oracle } from "../../../../src/testing/simulator/oracle/oracle.ts";
import type { ClusterOptions, ClusterParts } from "../../../../src/testing/simulator/world/cluster.ts";
import { Network } from "../../../../src/testing/simulator/world/network.ts";
import { SimNode } from "../../../../src/testing/simulator/world/node.ts";
import { Host, type SimProcess } from "../../../../src/testing/simulator/world/process.ts";
import { sleeper } from "../../../../src/testing/simulator/world/sim-client.ts";
import { World } from "../../../../src/testing/simulator/world/world.ts";
import type { Question } from "../workloads/load.ts";

export interface RestoredData {
  /** Its members are the first of `MEMBERS`; the others are new nodes. */
  readonly cluster: NewCluster;
  /** Queries, with the old state's results. */
  readonly known: readonly (readonly [question: Question, answer: unknown])[];
  /** No log index up to this one may be reused. */
  readonly usedThrough: number;
}

const IDS = ["a", "b", "c"];

/** The nodes that can start with the data. */
export const MEMBERS: readonly Member[] = IDS.map((id, index) => ({
  ...{ id, url: `memory://${id}` },
  incarnation: `${index}`.padStart(16, "0"),
}));

const STEP_MS = 50;
const LIMIT_MS = 60_000;
const RETRY_MS = 50;

/** Checks nothing, because the oracle cannot follow a history that began in another cluster. */
class NoOracle extends Oracle {
  override recovered(): void {}
  override written(): void {}
  override durable(): void {}
  override snapshotBegun(): void {}
  override snapshotDurable(): void {}
  override quarantined(): void {}
  override stepped(): void {}
  override sent(): void {}
}

export class RestoredCluster {
  readonly world: World;
  readonly #network: Network;
  readonly #nodes: readonly SimNode[];
  readonly #options: ClusterOptions;
  readonly #parts: ClusterParts;
  readonly #violated: (rule: number, text: string) => void;
  #isBroken = false;

  constructor(
    seed: number,
    options: ClusterOptions,
    parts: ClusterParts,
    tracing: boolean,
    violated: (rule: number, text: string) => void,
  ) {
    this.world = new World(seed, { tracing });
    this.#network = new Network(this.world);
    this.#options = options;
    this.#parts = parts;
    this.#violated = (rule, text) => {
      if (!this.#isBroken) violated(rule, `a new cluster from old data: ${text}`);
      this.#isBroken = true;
      this.world.stop();
    };
    this.#nodes = this.#makeNodes();
  }

  async live({ cluster, known, usedThrough }: RestoredData): Promise<void> {
    for (const [index, { incarnation }] of cluster.view.members.entries())
      await this.#fill(this.#nodes[index] as SimNode, cluster, incarnation);
    if (this.#isBroken) return;
    for (const node of this.#nodes) {
      node.autoRestart = true;
      node.start();
    }
    if (!(await this.#until(() => this.#isComplete)))
      return this.#violated(15, "its nodes do not become equal members");
    const applied = this.#nodes[0]?.core?.applied ?? 0;
    if (applied <= usedThrough)
      this.#violated(
        13,
        `it continues at ${applied}: log indexes through ${usedThrough} were used before, and tokens with them`,
      );
    if (!(await this.#isAnswered(known))) this.#violated(15, "a client has no answer");
  }

  get #isComplete(): boolean {
    const [first, ...others] = this.#nodes.map(({ core }) => core);
    if (first?.view?.members.length !== IDS.length || first.applied !== first.commit) return false;
    return others.every(
      (core) =>
        core?.view?.vid === first.view?.vid && core?.applied === first.applied && core.state.hash === first.state.hash,
    );
  }

  #makeNodes(): SimNode[] {
    const { options, iterationMs, segmentBytes, newestBuild = 1 } = this.#options;
    const cluster = IDS.map((id) => ({ id, url: `memory://${id}` }));
    const setup = {
      network: this.#network,
      oracle: new NoOracle(() => {}, { rules: [] }),
      cluster,
      machine: (id: string, build: number) => this.#parts.machine(this.#violated, id, build),
      makeCoreFactory: this.#parts.makeCoreFactory,
      options: { ...options, minCopies: 2 },
      limits: { ...DRIVER_LIMITS, sliceMs: 0 },
      segmentBytes,
      framed: () => {},
      broken: (node: SimNode, code: string, text: string) => this.#violated(0, `${node.id} stops: ${code}: ${text}`),
    };
    return IDS.map((id) => {
      const node = new SimNode(id, setup, new Host(this.world, id, { iterationMs }));
      node.build = newestBuild;
      return node;
    });
  }

  /** Writes a node's data as the CLI does, and then cuts the power to test that it is durable. */
  async #fill({ id, host, disk }: SimNode, cluster: NewCluster, incarnation: string): Promise<void> {
    let isDone = false;
    const fail = (error: Error): void => this.#violated(0, `the data of ${id} cannot be made: ${String(error)}`);
    host.start((proc) => {
      const storage = logStorage({
        disk: disk.for(proc),
        randomId: () => proc.randomId(),
        defer: (callback) => void this.world.after(0, () => proc.enter(callback)),
        segmentBytes: this.#options.segmentBytes,
      });
      storage.open((error: Error | undefined, state: DurableState | undefined) => {
        if (state === undefined) return fail(error as Error);
        run(writeNewData(storage, cluster, incarnation), (failure) => {
          if (failure !== undefined) return fail(failure);
          storage.close(() => {
            isDone = true;
          });
        });
      });
    });
    if (!(await this.#until(() => isDone))) fail(new Error("it takes for ever"));
    host.die("power");
  }

  /** Checks that a client of the new cluster gets the old state's results. */
  async #isAnswered(known: RestoredData["known"]): Promise<boolean> {
    let isOver = false;
    const host = new Host(this.world, "client", { promises: true });
    host.start((proc) => {
      const core = this.#parts.connect(
        this.#network.transport(proc),
        proc,
        this.#nodes.map(({ url }) => url),
      );
      this.#ask(core, proc, known).then(
        () => {
          isOver = true;
        },
        (error: unknown) => this.#violated(0, `a client is given ${String(error)}`),
      );
    });
    return await this.#until(() => isOver);
  }

  async #ask(core: ClientCore, proc: SimProcess, known: RestoredData["known"]): Promise<void> {
    const sleep = sleeper(proc);
    for (const [[machine, query, input], answer] of known) {
      const actual = await retrying(() => core.ask(machine, query, input), sleep);
      if (JSON.stringify(actual) === JSON.stringify(answer)) continue;
      const asked = `${machine}.${query}(${JSON.stringify(input)})`;
      this.#violated(7, `${asked} is ${JSON.stringify(actual)}, and was ${JSON.stringify(answer)}`);
    }
    await core.close();
  }

  async #until(condition: () => boolean): Promise<boolean> {
    const end = this.world.now + LIMIT_MS;
    while (this.world.now < end && !this.#isBroken) {
      if (condition()) return true;
      await this.world.run(Math.min(end, this.world.now + STEP_MS));
    }
    return this.#isBroken || condition();
  }
}

/** A client that is newer than its cluster waits for the upgrade. */
async function retrying(ask: () => Promise<unknown>, sleep: (ms: number) => Promise<void>): Promise<unknown> {
  for (;;) {
    try {
      return await ask();
    } catch (error) {
      if (!(error instanceof ViewstampError)) throw error;
      await sleep(RETRY_MS);
    }
  }
}
