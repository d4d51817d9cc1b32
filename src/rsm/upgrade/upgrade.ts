/**
 * How the primary switches the cluster to newer machine versions and adds machines. Once every member can run them, it asks
 * each for a durable promise; with all promises it appends the `upgrade` entry (docs/internals/machine-upgrades.md).
 * @module
 */
import type { MachineAbility, MachineVersion } from "../../protocol/machine.ts";
import { isOlder, newestCommon, sameVersions } from "../../protocol/machine-versions.ts";

import type { NodeId } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import type { Progress } from "../primary/progress.ts";

type Dependencies = Uses<"log" | "durability" | "state" | "readiness" | "machinesRecord">;

interface Attempt {
  readonly to: readonly MachineVersion[];
  /** The write of this node's own promise. */
  readonly ownWrite: number;
  askedAt: number;
}

export class Upgrade {
  readonly #node: Dependencies;
  readonly #vid: number;
  /** Everyone whom the view's primary speaks to. */
  readonly #progress: ReadonlyMap<NodeId, Progress>;
  #attempt: Attempt | undefined;
  /** The cluster runs the newest versions that this program has. That stays so, because versions never fall. */
  #runsNewest = false;

  constructor(node: Dependencies, vid: number, progress: ReadonlyMap<NodeId, Progress>) {
    this.#node = node;
    this.#vid = vid;
    this.#progress = progress;
  }

  /** The versions that may be stamped now: every member can run them, and has promised to. */
  get due(): readonly MachineVersion[] | undefined {
    const attempt = this.#attempt;
    if (attempt === undefined) return undefined;
    const to = this.#wanted();
    if (to === undefined || !sameVersions(attempt.to, to)) return undefined;
    if (this.#node.durability.write < attempt.ownWrite) return undefined;
    return this.#members().every((member) => hasPromised(member, to)) ? to : undefined;
  }

  /** The entry is executed. */
  executed(): void {
    this.#attempt = undefined;
  }

  /** In an active view: asks for promises as long as one is missing. */
  tick(now: number): void {
    const to = this.#wanted();
    if (to === undefined) return;
    if (this.#attempt === undefined || !sameVersions(this.#attempt.to, to)) {
      if (!this.#node.readiness.canPromise(to, this.#node.log.commit)) return;
      const ownWrite = this.#node.machinesRecord.promise(to);
      this.#attempt = { to, ownWrite, askedAt: Number.NEGATIVE_INFINITY };
    }
    const attempt = this.#attempt;
    const { options, output, config } = this.#node;
    if (now - attempt.askedAt < options.heartbeatMs) return;
    attempt.askedAt = now;
    for (const member of this.#members()) {
      if (hasPromised(member, to)) continue;
      output.send(member.peer.id, { type: "ready", vid: this.#vid, versions: to }, config.viewWrite);
    }
  }

  /** Newer versions than those of the log that every member is to run, as it has said on this connection. */
  #wanted(): readonly MachineVersion[] | undefined {
    const { readiness, log, state } = this.#node;
    // Asked at every tick, and nearly always this program knows nothing newer.
    if (this.#runsNewest) return undefined;
    const { willing } = readiness;
    // One at a time: an entry that is stamped and not executed may still be lost.
    if (log.upgrades.firstAfter(state.appliedSeqno) !== undefined) return undefined;
    const programs = this.#members().map((member) => (member.isReplicating ? member.connection.supported : undefined));
    if (programs.includes(undefined)) return undefined;
    const to = newestCommon([willing, ...(programs as (readonly MachineAbility[])[])]);
    if (to === undefined) return undefined;
    if (sameVersions(to, state.versions)) {
      this.#runsNewest = sameVersions(to, newestCommon([state.machine.able]) ?? []);
      return undefined;
    }
    // Who is on the way to the upgrade once more, after a restart, says less than what the cluster runs by now.
    return isOlder(to, state.versions) ? undefined : to;
  }

  #members(): Progress[] {
    return [...this.#progress.values()].filter(({ isLearner }) => !isLearner);
  }
}

function hasPromised({ connection: { promised } }: Progress, to: readonly MachineVersion[]): boolean {
  return promised !== undefined && sameVersions(promised, to);
}
