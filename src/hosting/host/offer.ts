/**
 * Decides whether a process of a shared directory should have the node instead of its owner. Each move gains a port, a
 * secret or quota. It gives up at most quota, and that only for a port or its secret. So the node never moves back.
 * @module
 */

import type { NodeStatus } from "../../kernel/protocol/client-messages.ts";
import type { MachineVersion } from "../../kernel/protocol/machine.ts";
import { coreMemoryDefaults } from "../../kernel/replica/setup/memory-defaults.ts";
import type { Guard } from "../../kernel/storage/file/secured.ts";
import { THRESHOLDS } from "../../services/assembly/use-texts.ts";
import type { NodeSettings } from "./contract.ts";
import { guardOf, keeps } from "./guard.ts";
import { listenAddress } from "./placement.ts";

/** What a process gives the node that it runs. Other releases read it as JSON, so fields may only be added. */
export interface Offer {
  readonly listen: string | undefined;
  readonly cluster: string | undefined;
  readonly guard: Guard | undefined;
  readonly quotaBytes: number;
  /** The quota is a limit that the user has set. */
  readonly isLimit: boolean;
  readonly machines: readonly MachineVersion[];
  readonly modules: readonly string[];
}

interface CurrentNode {
  readonly url: string | undefined;
  readonly guard: Guard | undefined;
  readonly offer: Offer;
  readonly shared?: boolean;
  readonly isShortOfRoom?: boolean | undefined;
}

export interface Comparison {
  /** What this process has and the node lacks, in words. */
  readonly needs: readonly string[];
  /** Why the node stays where it is. `undefined` if it should move. */
  readonly obstacle: string | undefined;
}

/** Quotas within this factor count as equal, because the versions of a runtime report slightly different heaps. */
const QUOTA_TOLERANCE = 1.1;

/** The share of a threshold from which free quota is short. The rest is for the writes until the node has moved. */
const SHORT_FROM = 0.7;

export function lacksQuota({ gauges = [] }: NodeStatus): boolean {
  const ofQuota = gauges.filter(({ name }) => THRESHOLDS.some(([gauge]) => gauge === name));
  return ofQuota.some(({ value, limit = Infinity }) => value >= SHORT_FROM * limit);
}

export function offerOf({ listen, cluster, replica, heapBytes, machines, modules }: NodeSettings): Offer {
  return {
    listen: listen === undefined ? undefined : listenAddress(listen),
    cluster: cluster
      ?.map(({ id, url }) => `${id}=${url}`)
      .sort()
      .join(),
    guard: guardOf(replica),
    isLimit: replica.maxStateBytes !== undefined,
    quotaBytes: replica.maxStateBytes ?? coreMemoryDefaults(heapBytes).maxStateBytes!,
    machines: machines.map(({ name, version }) => ({ name, version })),
    modules,
  };
}

export function compare(given: Offer, { url, guard, offer: theirs, shared, isShortOfRoom }: CurrentNode): Comparison {
  const own = url !== undefined && given.listen === url ? { ...given, listen: theirs.listen } : given;
  const needs = beyond(own, theirs);
  // A process may name its machines only by their module.
  const hasSameModule = own.machines.length === 0 && own.modules.length > 0 && `${own.modules}` === `${theirs.modules}`;
  const hasPort = (theirs.listen ?? theirs.cluster) !== undefined;
  const isExposed = hasPort && needs.includes("secret");
  const waived = [
    (isExposed || (!hasPort && !theirs.isLimit && needs.includes("port"))) && "larger quota",
    // Which secrets an owner without a port lists makes no difference.
    !hasPort && "list of secrets",
  ];
  const losses = beyond(hasSameModule ? { ...theirs, machines: [] } : theirs, own).filter(
    (loss) => !waived.includes(loss),
  );
  const stays = (obstacle: string): Comparison => ({ needs, obstacle });
  const mayListen = own.guard !== undefined || guard === undefined;
  // A script may have a larger heap or a secret by chance, which must not disturb a server.
  const gainsQuota = needs.includes("larger quota") && (own.isLimit || (isShortOfRoom === true && !theirs.isLimit));
  const isGain = ((needs.includes("port") || isExposed) && mayListen) || gainsQuota;
  if (losses.length > 0) return stays(`this process lacks the owner's ${losses.join(", ")}`);
  if (!isGain && !mayListen) return stays("this process lacks the secret that the node had");
  if (!isGain && needs.includes("larger quota"))
    return stays(theirs.isLimit ? "the owner sets maxStateBytes" : "the owner has not reported a shortage of room");
  if (!isGain || own.cluster !== theirs.cluster || (hasPort && needs.includes("list of secrets")))
    return stays("such a change waits until the owner leaves");
  if (shared !== true) return stays("the owner does not pass shared: true");
  return { needs, obstacle: undefined };
}

/** What `one` has that `other` lacks. */
function beyond(one: Offer, other: Offer): string[] {
  const has = {
    port: one.listen !== undefined && one.listen !== other.listen,
    secret: !keeps(other.guard, one.guard),
    // It may be one that the owner has revoked.
    "list of secrets": other.guard && one.guard?.secrets.some((secret) => !other.guard?.secrets.includes(secret)),
    "larger quota": one.quotaBytes > other.quotaBytes * QUOTA_TOLERANCE,
    "cluster list": one.cluster !== undefined && one.cluster !== other.cluster,
  };
  const machines = one.machines
    .filter(({ name, version }) => !other.machines.some((its) => its.name === name && its.version >= version))
    .map(({ name, version }) => `version ${version} of the machine "${name}"`);
  return [...Object.entries(has).flatMap(([what, isSo]) => (isSo ? [what] : [])), ...machines];
}
