/**
 * Ends a run by starting a new cluster, either from one of its backups or by a forced recovery of one node's disk.
 * @module
 */

import {
  type ChunkList,
  clusterFromBackup,
  clusterFromSalvage,
  DEFAULT_SKIP,
  type NewCluster,
} from "../../../../src/cli/offline/new-cluster.ts";
import { salvage } from "../../../../src/cli/offline/salvage.ts";
import type { DownloadedState } from "../../../../src/kernel/client/admin/backup.ts";
import type { ReplicatedMachine } from "../../../../src/kernel/protocol/machine.ts";
import type { Member } from "../../../../src/kernel/protocol/view.ts";
import { viewstampOfState } from "../../../../src/kernel/rsm/state/state-chunks.ts";
import type { DiskReader } from "../../../../src/kernel/storage/disk.ts";
import { call, run, type Steps } from "../../../../src/kernel/storage/steps.ts";
import type { ObservedState } from "../../../../src/testing/simulator/oracle/observed.ts";
import { askState } from "../../../../src/testing/simulator/oracle/replay.ts";
import type { Plan } from "../../../../src/testing/simulator/plan.ts";
import type { ClusterParts, SimCluster } from "../../../../src/testing/simulator/world/cluster.ts";
import type { SimNode } from "../../../../src/testing/simulator/world/node.ts";
import type { Random } from "../../../../src/testing/simulator/world/random.ts";
import type { Question } from "../workloads/load.ts";

import { MEMBERS, RestoredCluster, type RestoredData } from "./restored-cluster.ts";

export interface BackupFile extends Pick<DownloadedState, "at" | "machines"> {
  readonly chunks: readonly Uint8Array[];
}

/** A backup, and the state that it restores to. */
export interface KnownBackup {
  readonly copy: BackupFile;
  readonly state: ObservedState;
}

const CLUSTER_ID = "cafecafecafecafe";
const READ_MS = 10_000;

export class RestoreCheck {
  readonly #cluster: SimCluster;
  readonly #plan: Plan;
  readonly #parts: ClusterParts;
  readonly #random: Random;
  readonly #questions: readonly Question[];

  constructor(cluster: SimCluster, plan: Plan, parts: ClusterParts, questions: readonly Question[]) {
    this.#cluster = cluster;
    this.#plan = plan;
    this.#parts = parts;
    this.#random = cluster.world.random.fork("afterlife");
    this.#questions = questions;
  }

  async begin(copies: readonly KnownBackup[]): Promise<void> {
    const { world } = this.#cluster;
    const { trace } = world;
    const machine = this.#parts.replay?.();
    const data =
      machine === undefined || this.#random.chance(0.5)
        ? this.#fromBackup(this.#random.pick(copies))
        : await this.#fromNode(this.#random.pick(this.#cluster.nodes), machine);
    if (data === undefined) return;
    trace.log("", "-- a new cluster begins");
    const seed = this.#random.bits();
    const restored = new RestoredCluster(seed, this.#plan, this.#parts, trace.enabled, this.#cluster.violated);
    await restored.live(data);
    trace.lines.push(...restored.world.trace.lines);
    trace.fold(restored.world.steps);
  }

  #fromBackup({ copy, state }: KnownBackup): RestoredData {
    const { at, machines, chunks } = copy;
    this.#cluster.world.trace.count("restored from a copy");
    const members = MEMBERS.slice(0, this.#random.integer(1, 2));
    return {
      cluster: clusterFromBackup(CLUSTER_ID, { at, machines, ...inMemory(chunks) }, members, DEFAULT_SKIP),
      known: this.#questions.map((question) => [question, askState(state, ...question)]),
      usedThrough: this.#cluster.oracle.facts.committedThrough,
    };
  }

  /** Every node is a member by now, so each one durably holds everything committed. */
  async #fromNode(node: SimNode, machine: ReplicatedMachine): Promise<RestoredData | undefined> {
    const { oracle, world, violated } = this.#cluster;
    node.autoRestart = false;
    node.die(this.#random.chance(0.5) ? "power" : "kill");
    let read: { readonly error: Error | undefined; readonly cluster: NewCluster | undefined } | undefined;
    node.host.start((proc) =>
      run(readRemains(node.disk.for(proc), machine), (error, cluster) => {
        read = { error, cluster };
      }),
    );
    await world.run(world.now + READ_MS);
    node.host.die("kill");
    if (read?.cluster === undefined) {
      violated(11, `the data of ${node.id} cannot be recovered by force: ${String(read?.error)}`);
      return undefined;
    }
    world.trace.count("recovered by force");
    return {
      cluster: read.cluster,
      known: this.#questions.map((question) => [question, oracle.ask(...question)]),
      usedThrough: oracle.facts.committedThrough,
    };
  }
}

/** What `viewstamp recover --force` makes of an intact disk. */
function* readRemains(disk: DiskReader, machine: ReplicatedMachine): Steps<NewCluster> {
  const found = yield* salvage(disk, viewstampOfState);
  if (found.corruption !== undefined) throw new Error(found.corruption);
  const member = MEMBERS[0] as Member;
  const cluster = yield* clusterFromSalvage({ clusterId: CLUSTER_ID, found, member, skip: DEFAULT_SKIP, machine });
  const { snapshot } = cluster;
  if (snapshot === undefined) return cluster;
  // All chunks are read now, because the disk is gone when they are needed.
  const chunks: Uint8Array[] = [];
  for (let index = 0; index < snapshot.count; index++) chunks.push(yield* snapshot.chunk(index));
  return { ...cluster, snapshot: { at: snapshot.at, ...inMemory(chunks) } };
}

function inMemory(chunks: readonly Uint8Array[]): ChunkList {
  return { count: chunks.length, chunk: (index) => call((done) => done(undefined, chunks[index])) };
}
