/**
 * What a machine costs the cluster, and which versions the nodes offer, from the nodes' statuses.
 * @module
 */
import type { NodeStatus } from "../../../../kernel/protocol/client-messages.ts";
import type { CallCosts, IndexCosts, MachineCosts, QueryCosts } from "../../../../kernel/protocol/costs.ts";

export interface ClusterIndex extends Omit<IndexCosts, "built"> {
  /** For an index of a coming version: each node that builds it. */
  readonly builds: readonly { readonly node: string; readonly built: number }[];
}

export interface ClusterCosts extends Pick<MachineCosts, "commands" | "queries"> {
  readonly indexes: readonly ClusterIndex[];
}

/**
 * Every replica runs each command, so those runs are the primary's, or else the first node's. A query runs, and a call
 * is denied, on one node, so those are added up. `undefined` if no node shows the machine's costs to this caller.
 */
export function clusterCosts(statuses: readonly NodeStatus[], machine: string): ClusterCosts | undefined {
  const nodes = statuses
    .flatMap(({ id, role, active, costs = [] }) =>
      costs.flatMap((one) => (one.machine === machine ? { ...one, id, leads: role === "primary" && active } : [])),
    )
    .toSorted((a, b) => Number(b.leads) - Number(a.leads));
  const [first] = nodes;
  if (first === undefined) return undefined;
  const [commands, queries] = [nodes.flatMap((node) => node.commands), nodes.flatMap((node) => node.queries)];
  const drafts = nodes.flatMap(({ id, indexes }) =>
    indexes.flatMap(({ built, ...index }) => (built === undefined ? [] : { ...index, build: { node: id, built } })),
  );
  const coming = [...Map.groupBy(drafts, ({ table, name }) => JSON.stringify([table, name])).values()].map((same) => {
    const { build: _, ...furthest } = same.toSorted((a, b) => b.build.built - a.build.built)[0]!;
    return { ...furthest, builds: same.map(({ build }) => build) };
  });
  const running = first.indexes.flatMap(({ built, ...index }) => (built === undefined ? { ...index, builds: [] } : []));
  return {
    commands: first.commands.map((one) => summed(one, commands, ["denials"])),
    queries: first.queries.map((one) => summed(one, queries, QUERY_FIGURES)),
    indexes: [...running, ...coming],
  };
}

const QUERY_FIGURES: readonly Figure<QueryCosts>[] = [
  "runs",
  "refusals",
  "denials",
  "ms",
  "watchers",
  "reruns",
  "unchangedReruns",
];

type Figure<Costs> = Exclude<keyof Costs, "name">;

function summed<Costs extends CallCosts>(own: Costs, all: readonly Costs[], figures: readonly Figure<Costs>[]): Costs {
  const same = all.filter(({ name }) => name === own.name);
  const sums = figures.map((figure) => [figure, same.reduce((sum, one) => sum + Number(one[figure]), 0)]);
  return { ...own, ...Object.fromEntries(sums) };
}

export interface Offer {
  /** The newest version that these nodes can run. */
  readonly version: number;
  /** Whether they hold that version back, so that a rollback stays possible. */
  readonly isHeld: boolean;
  readonly nodes: readonly string[];
}

/** Oldest first. */
export function offersOf(statuses: readonly NodeStatus[], machine: string): Offer[] {
  const each = statuses.flatMap(({ id, machines, hold }) => {
    const version = machines.find(({ name }) => name === machine)?.able.at(-1);
    const isHeld = hold?.machines.some(({ name }) => name === machine) ?? false;
    return version === undefined ? [] : { id, version, isHeld };
  });
  return [...Map.groupBy(each, ({ version, isHeld }) => `${version} ${isHeld}`).values()]
    .map((same) => ({ version: same[0]!.version, isHeld: same[0]!.isHeld, nodes: same.map(({ id }) => id) }))
    .toSorted((a, b) => a.version - b.version);
}
