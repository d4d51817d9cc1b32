/**
 * Decides from the options and the stored data whether this process is a node, and which one. The argument for renaming
 * a single node is in docs/internals/view-change.md#bootstrap.
 * @module
 */

import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { invalidOption } from "../../kernel/protocol/option-checks.ts";
import type { DurableState } from "../../kernel/protocol/storage.ts";
import { findById, type Member, type View } from "../../kernel/protocol/view.ts";
import { shellWord } from "../../kernel/util/shell-word.ts";
import type { NodeSettings } from "./contract.ts";

/** The address of a node without a port. */
export const NO_ADDRESS = "local://this-process";
/** The id of a single node that was given none. */
export const SINGLE_ID = "single";

export interface Placement {
  readonly id: string;
  readonly cluster: Readonly<Record<string, string>>;
  readonly listen: string;
  /** The view that gives a single node its new id. It must be durable before the node starts. */
  readonly renaming: View | undefined;
}

type Given = Pick<NodeSettings, "data" | "cluster" | "id" | "hostId" | "listen">;
type Stored = Pick<DurableState, "identity" | "view" | "accepted" | "setAside">;

/**
 * `undefined` if this process is only a client.
 * @throws {ViewstampError} `InvalidOptions`, `StorageFailed`
 */
export function placementOf(given: Given, stored: Stored): Placement | undefined {
  return given.cluster === undefined ? alone(given, stored) : inCluster(given, namedNodes(given), stored);
}

function alone({ data, id: givenId, listen }: Given, stored: Stored): Placement {
  const { identity, view, accepted, setAside } = stored;
  if (setAside !== undefined)
    throw new ViewstampError(
      "StorageFailed",
      `the data in ${data} was quarantined (${setAside.reason}), and a single node has no other copy: ` +
        `restore a backup, or see what is left with "viewstamp recover ${shellWord(data)}"`,
    );
  const single = singleNodeOf(stored);
  // A crash during a first start can leave the node's own cluster id without a view.
  const isNew = view === undefined && [undefined, `c${identity?.incarnation}`].includes(identity?.clusterId);
  if (single === undefined && !isNew) {
    const nodes = (accepted?.value ?? view)?.acceptors.map(({ id }) => id).join(", ") ?? "several nodes";
    throw invalidOption(
      "cluster",
      `${data} belongs to a cluster (${nodes}), and alone it could lack acknowledged writes: ` +
        "pass cluster or set VIEWSTAMP_CLUSTER. To go back to one node, follow docs/operations/deploying.md: " +
        `"viewstamp members remove" until two are left, and then "viewstamp recover ${shellWord(data)}"`,
    );
  }
  const id = givenId ?? single?.id ?? SINGLE_ID;
  const url = listen === undefined ? NO_ADDRESS : listenAddress(listen);
  return { id, cluster: { [id]: url }, listen: url, renaming: renamed(stored, id, url) };
}

function inCluster(given: Given, listed: ReadonlyMap<string, string>, stored: Stored): Placement | undefined {
  const { view, setAside } = stored;
  const single = singleNodeOf(stored);
  const owner = ownerOf(stored);
  const storedId = single === undefined || listed.has(single.id) ? owner?.id : undefined;
  const id = given.id ?? storedId ?? given.hostId;
  // A node that was added by an operator, or taken off the list too early, has its address in the view.
  const inView = owner ?? findById([...(view?.acceptors ?? []), ...(view?.invited ?? [])], id);
  const url = listed.get(id) ?? (single === undefined ? inView?.url : undefined);
  if (url !== undefined) {
    const cluster = Object.fromEntries([...listed, [id, url]]);
    return { id, cluster, listen: listenAddress(given.listen ?? url, url), renaming: renamed(stored, id, url) };
  }
  if (single === undefined && setAside === undefined) return undefined;
  throw invalidOption(
    "id",
    `${given.data} holds a node's data, but "${id}" is not in cluster (${[...listed.keys()].join(", ")}), so the ` +
      "data would be left behind: pass one of those as id, or set VIEWSTAMP_ID. To run a single node alone, leave out cluster",
  );
}

function namedNodes({ cluster = [] }: Given): Map<string, string> {
  return new Map(
    cluster.map(({ id, url }) => {
      if (id === undefined) throw invalidOption("cluster", `a node needs the id of each address, as in a=${url}`);
      return [id, url];
    }),
  );
}

export function listenAddress(listen: string | number, own = "ws://127.0.0.1"): string {
  return typeof listen === "string" ? listen : own.replace(/^(.*?\/\/[^/]*?)(:\d+)?(?=\/|$)/, `$1:${listen}`);
}

function ownerOf({ view, identity }: Stored): Member | undefined {
  return view?.acceptors.find(({ incarnation }) => incarnation === identity?.incarnation);
}

/** The owner, if no other node has a vote. A value that the only acceptor has accepted is already chosen. */
function singleNodeOf(stored: Stored): Member | undefined {
  const views = [stored.view, stored.accepted?.value ?? stored.view];
  return views.every((view) => view?.acceptors.length === 1) ? ownerOf(stored) : undefined;
}

function renamed(stored: Stored, id: string, url: string): View | undefined {
  const single = singleNodeOf(stored);
  if (single === undefined || single.id === id) return undefined;
  const { vid, barred, invited } = stored.accepted?.value ?? (stored.view as View);
  if (barred.includes(id)) throw invalidOption("id", `"${id}" was removed from this cluster: choose another id`);
  const members = [{ ...single, id, url }];
  const others = invited.filter((one) => one.id !== id);
  return { vid: vid + 1, members, acceptors: members, primary: id, barred, invited: others };
}
