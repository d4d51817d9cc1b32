/**
 * Creates the first view of a new cluster (docs/internals/view-change.md#bootstrap). Each node without data sends
 * `fresh` to the node with the smallest id, the *bootstrapper*. When all have done so, the bootstrapper creates view 1
 * and the cluster id.
 *
 * The list of nodes is fixed, and not discovered by DNS. Empty nodes cannot tell a first start from a partition, so two
 * groups could otherwise each create a cluster.
 *
 * The bootstrapper may lose its disk and create a second view 1. `mayTake` keeps nodes from joining the lost view.
 * @module
 */
import { ViewstampError } from "../protocol/errors.ts";
import type { MachineVersion, SupportedVersions } from "../protocol/machine.ts";
import { lacksServices, newestCommon, supportedVersionsText, withOneSystem } from "../protocol/machine-versions.ts";
import type { Genesis } from "../protocol/messages.ts";
import {
  compareIds,
  type Identity,
  type Incarnation,
  type Invitation,
  includesIdentity,
  type Member,
  type NodeId,
  sortById,
  type View,
} from "../protocol/view.ts";

export class Bootstrap {
  readonly #self: Member;
  readonly #cluster: readonly Invitation[];
  readonly bootstrapper: NodeId;
  /** The nodes that reported `fresh` over connections that are still open. */
  readonly #fresh: Map<
    NodeId,
    { readonly incarnation: Incarnation; readonly supported: readonly SupportedVersions[] }
  > = new Map();
  /** The bootstrapper's incarnation, while the outbound link is up. Inbound messages may be from an older process. */
  #linked: Incarnation | undefined;
  /** The incarnation of the bootstrapper that this node last sent `fresh` to. */
  #sentFreshTo: Incarnation | undefined;

  constructor(self: Member, cluster: readonly Invitation[]) {
    this.#self = self;
    this.#cluster = cluster;
    this.bootstrapper = cluster.map((node) => node.id).sort(compareIds)[0] ?? self.id;
  }

  get isBootstrapper(): boolean {
    return this.bootstrapper === this.#self.id;
  }

  linkUp({ id, incarnation }: Identity): void {
    if (id === this.bootstrapper) this.#linked = incarnation;
  }

  linkDown(id: NodeId): void {
    if (id === this.bootstrapper) this.#linked = undefined;
    this.forget(id);
  }

  get isLinked(): boolean {
    return this.#linked !== undefined;
  }

  /** Records that `fresh` was sent over the current link. */
  sentFresh(): void {
    this.#sentFreshTo = this.#linked;
  }

  onFresh(from: Identity, supported: readonly SupportedVersions[]): void {
    this.#fresh.set(from.id, { incarnation: from.incarnation, supported });
  }

  /** Drops the node's `fresh` report, because a disconnected node may come back with different data. */
  forget(id: NodeId): void {
    this.#fresh.delete(id);
  }

  /** View 1, once every node of the cluster has reported that it is fresh. */
  firstView(): View | undefined {
    const members: Member[] = [];
    for (const { id, url } of this.#cluster) {
      const incarnation = id === this.#self.id ? this.#self.incarnation : this.#fresh.get(id)?.incarnation;
      if (incarnation === undefined) return undefined;
      members.push({ id, incarnation, url: id === this.#self.id ? this.#self.url : url });
    }
    const sorted = sortById(members);
    return { vid: 1, members: sorted, acceptors: sorted, barred: [], invited: [], primary: this.bootstrapper };
  }

  /**
   * Returns the cluster's initial machines: those that all nodes have, in the newest versions that all nodes support.
   * @throws {ViewstampError} `WrongMachine` if there are none
   */
  origin(own: readonly SupportedVersions[]): MachineVersion[] {
    const others = this.#cluster.flatMap(({ id }) =>
      id === this.#self.id ? [] : [this.#fresh.get(id)?.supported ?? []],
    );
    const common = newestCommon([own, ...others]);
    if (common !== undefined && [own, ...others].some((build) => lacksServices(build, common))) {
      const text =
        "one node uses viewstamp/kernel, which the release of another lacks: start all nodes with one release";
      throw new ViewstampError("WrongMachine", text);
    }
    if (common !== undefined) return withOneSystem(common);
    const theirs = others.map(supportedVersionsText).join("; ");
    const text = `the nodes have no machine version in common: this node can run ${supportedVersionsText(own)}, the others ${theirs}`;
    throw new ViewstampError("WrongMachine", `${text}: start all nodes with the same machines`);
  }

  /**
   * Whether a fresh node may accept this `genesis`. It must not join a view 1 that the bootstrapper has lost. So a view
   * 1 must list this node's incarnation. The sender must be another member, or the same incarnation of the bootstrapper
   * that this node sent `fresh` to.
   */
  mayTake(genesis: Genesis, from: Identity): boolean {
    const { view } = genesis;
    if (view.vid > 1) return true;
    if (!includesIdentity(view.members, this.#self)) return false;
    const isFromBootstrapper = from.id === this.bootstrapper && from.incarnation === this.#sentFreshTo;
    return isFromBootstrapper || (from.id !== this.bootstrapper && includesIdentity(view.members, from));
  }
}
