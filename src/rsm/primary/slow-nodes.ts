/**
 * Takes slow members out of the view, because every write waits for them (docs/internals/view-change.md). `config/pace.ts`
 * decides which nodes are slow. A slow primary first hands over, and its successor then removes it.
 * @module
 */
import type { SlowNode } from "../../protocol/client-messages.ts";
import type { Identity, NodeId, View } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import type { Progress } from "./progress.ts";

type Dependencies = Uses<"log" | "state" | "snapshots" | "versions">;

/** The least speed that a healthy member is expected to have under load. */
const ENTRIES_PER_MS = 20;
const BYTES_PER_MS = 10_000;

export class SlowNodes {
  readonly #node: Dependencies;
  readonly #view: View;
  readonly #progress: ReadonlyMap<NodeId, Progress>;
  /** The backup that this primary has chosen to hand over to. */
  #successor: Identity | undefined;

  constructor(node: Dependencies, view: View, progress: ReadonlyMap<NodeId, Progress>) {
    this.#node = node;
    this.#view = view;
    this.#progress = progress;
  }

  /** Whether the learner must stay out of a view that can commit without it. */
  excludes({ peer }: Progress): boolean {
    return this.#node.config.paces.of(peer).slow !== undefined && !this.#hasOtherBuild();
  }

  /** Called only in an active view. */
  tick(now: number): void {
    const { config, log, snapshots, output } = this.#node;
    const { paces, self, suspicions } = config;
    const { members } = this.#view;
    const { minMembers } = suspicions;
    const inFlightBytes = Math.max(0, ...this.#backups().map(({ inFlight }) => inFlight.bytes));
    const backlogMs = (log.end - log.commit) / ENTRIES_PER_MS + inFlightBytes / BYTES_PER_MS;
    const load = { self, members, minMembers, backlogMs, isSavingSnapshot: snapshots.policy.isSaving };
    for (const slow of paces.tick(load, now)) output.happened({ event: "warning", text: slowText(slow) });
    const leaving = this.#leaving(now);
    const own = leaving.includes(self.id) ? paces.of(self).slow : undefined;
    config.demote(own === undefined ? leaving : []);
    this.#handOver(own, leaving);
  }

  /** The slow members that the view can do without. */
  #leaving(now: number): NodeId[] {
    const { config, versions, log } = this.#node;
    const { paces, suspicions } = config;
    const { members } = this.#view;
    const slow = members.filter((member) => paces.of(member).slow !== undefined && paces.of(member).isLagging);
    if (slow.length === 0 || members.some((member) => suspicions.reason(member, now) !== undefined)) return [];
    // If the slow member were the last one with an older build, its removal would trigger the upgrade.
    const areBuildsKnown = this.#backups().every(({ connection }) => connection.supported !== undefined);
    if (!areBuildsKnown || this.#hasOtherBuild() || !versions.hasFeatureAt(log.commit, "handOver")) return [];
    return slow.slice(0, Math.max(0, members.length - suspicions.minMembers)).map(({ id }) => id);
  }

  /** `own` is set if this primary has found itself slow and should leave the view. */
  #handOver(own: SlowNode | undefined, leaving: readonly NodeId[]): void {
    const { config, output } = this.#node;
    const [fastest] = this.#backups()
      .filter(({ peer, differs }) => own !== undefined && differs !== true && !leaving.includes(peer.id))
      .map(({ peer }) => peer)
      .sort((a, b) => config.paces.of(a).lastMeanMs - config.paces.of(b).lastMeanMs);
    if (fastest === this.#successor) return;
    this.#successor = fastest;
    config.passOn(fastest?.id);
    if (own === undefined || fastest === undefined) return;
    output.path("slowPrimaryHandedOver");
    // Without this message the successor would need seconds to reach the same verdict.
    const { ackMs, majorityMs } = own;
    output.send(fastest.id, { type: "slow", vid: this.#view.vid, ackMs, majorityMs }, config.viewWrite);
  }

  /** Whether a backup supports other machine versions than this node, as during a rolling upgrade. */
  #hasOtherBuild(): boolean {
    const own = JSON.stringify(this.#node.state.machine.supported);
    return this.#backups().some(
      ({ connection: { supported } }) => supported !== undefined && JSON.stringify(supported) !== own,
    );
  }

  #backups(): Progress[] {
    return [...this.#progress.values()].filter(({ isLearner }) => !isLearner);
  }
}

function slowText({ id, ackMs, majorityMs }: SlowNode): string {
  return (
    `node "${id}" is slow: it takes ${ackMs} ms to make a write durable, and a majority ${majorityMs} ms. It leaves the view ` +
    "until it keeps pace, unless the view needs it or an upgrade is under way. Check its disk and network"
  );
}
