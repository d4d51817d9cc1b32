// Generated lists of addresses, and the plain rule of which cluster such a list names.
import type { SeededRandom } from "../../../src/kernel/util/random.ts";

/** What is behind one address of a list. */
export interface Site {
  /** Empty for a node that has no cluster yet. */
  readonly cluster: string;
  /** The addresses that its cluster has for its nodes, as positions in the list. A negative one is not in the list. */
  readonly lists: readonly number[];
  readonly state: "up" | "down" | "hangs";
}

const CLUSTERS = ["00000000000000aa", "00000000000000aa", "00000000000000bb", "00000000000000cc", ""];

/** A cluster is behind proxies, or has its own addresses and perhaps one that it has lost to another cluster. */
export function generatedList(random: SeededRandom): Site[] {
  const pick = <T>(all: readonly T[]): T => all[Math.floor(random.next() * all.length)] as T;
  const owners = Array.from({ length: pick([1, 2, 3, 3, 4, 5]) }, () => pick(CLUSTERS));
  const positions = [...owners.keys()];
  const lists = new Map<string, number[]>();
  for (const [index, id] of CLUSTERS.entries()) {
    const own = positions.filter((at) => owners[at] === id);
    lists.set(id, id === "" ? [] : pick([own, [...new Set([...own, pick(positions)])], [-1 - index]]));
  }
  const states = ["up", "up", "up", "up", "down", "hangs"] as const;
  return owners.map((cluster) => ({ cluster, lists: lists.get(cluster) as number[], state: pick(states) }));
}

/**
 * The clusters that a client may use. It takes the word of a node whose cluster lists most of the addresses. Otherwise
 * it uses the one that most of the addresses belong to.
 */
export function allowedClusters(sites: readonly Site[]): string[] {
  const up = sites.filter(({ state }) => state === "up");
  const ranked = up.map(({ cluster, lists }) => ({
    cluster,
    owned: sites.filter((site, at) => (site.state === "up" ? site.cluster === cluster : lists.includes(at))).length,
    listed: lists.filter((at) => at >= 0).length,
  }));
  const allowed = ranked.filter(
    (one) =>
      2 * one.listed > sites.length ||
      ranked.every(
        ({ cluster, owned, listed }) =>
          cluster === one.cluster || owned < one.owned || (owned === one.owned && listed < one.listed),
      ),
  );
  return [...new Set(allowed.map(({ cluster }) => cluster))].filter((cluster) => cluster !== "");
}
