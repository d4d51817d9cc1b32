/**
 * Takes slow members out of the view, because every write waits for them (docs/internals/view-change.md). `verdicts.ts`
 * decides which nodes are slow. A slow primary first hands over, and its successor then removes it.
 * @module
 */
import type { SlowNode } from "../../protocol/client-messages.ts";
import type { Identity, NodeId } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import type { LedView } from "./led-view.ts";

type Dependencies = Uses<"readiness">;

export class Demotion {
  readonly #node: Dependencies;
  readonly #led: LedView;
  /** The backup that this primary has chosen to hand over to. */
  #successor: Identity | undefined;

  constructor(node: Dependencies, led: LedView) {
    this.#node = node;
    this.#led = led;
  }

  /** Call on every tick of an active view, with the members that are slow. */
  tick(slow: readonly NodeId[], now: number): void {
    const { config } = this.#node;
    const { paces, self } = config;
    const leaving = this.#leaving(slow, now);
    const own = leaving.includes(self.id) ? paces.of(self).slow : undefined;
    config.campaigns.demote(own === undefined ? leaving : []);
    this.#handOver(own, leaving);
  }

  /** The slow members that the view can do without. */
  #leaving(slow: readonly NodeId[], now: number): NodeId[] {
    const { suspicions } = this.#node.config;
    const { members } = this.#led.view;
    if (slow.length === 0 || members.some((member) => suspicions.reason(member, now) !== undefined)) return [];
    // Remove no node during a rolling upgrade: removing the last member with an older build would trigger the switch.
    const areBuildsKnown = this.#led.backups.every(({ connection }) => connection.supported !== undefined);
    if (!areBuildsKnown || this.hasOtherBuild()) return [];
    return slow.slice(0, Math.max(0, members.length - suspicions.minMembers));
  }

  /** `own` is set if this primary has found itself slow and should leave the view. */
  #handOver(own: SlowNode | undefined, leaving: readonly NodeId[]): void {
    const { config, output } = this.#node;
    const [fastest] = this.#led.backups
      .filter(({ peer, isDiverged }) => own !== undefined && isDiverged !== true && !leaving.includes(peer.id))
      .map(({ peer }) => peer)
      .sort((a, b) => config.paces.of(a).lastMeanMs - config.paces.of(b).lastMeanMs);
    if (fastest === this.#successor) return;
    this.#successor = fastest;
    config.campaigns.passOn(fastest?.id);
    if (own === undefined || fastest === undefined) return;
    output.path("slowPrimaryHandedOver");
    // Without this message the successor would need seconds to reach the same verdict.
    const { ackMs, majorityMs } = own;
    this.#led.send(fastest.id, { type: "slow", vid: this.#led.view.vid, ackMs, majorityMs });
  }

  /** Whether a backup offers different machine versions from this node, as during a rolling upgrade. */
  hasOtherBuild(): boolean {
    const own = JSON.stringify(this.#node.readiness.hold.allowed);
    return this.#led.backups.some(
      ({ connection: { supported } }) => supported !== undefined && JSON.stringify(supported) !== own,
    );
  }
}
