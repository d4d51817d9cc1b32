/**
 * The nodes of this process, by directory. A node stops when its last handle closes.
 * @module
 */
import { isDeepStrictEqual } from "node:util";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import type { NodeSettings, RunningNode } from "./contract.ts";
import { processWide } from "./process-wide.ts";

interface Shared {
  readonly settings: NodeSettings;
  readonly started: Promise<RunningNode | undefined>;
  /** Resolves once the node is gone from the table. */
  readonly removed: Promise<void>;
  /** 0 while the node stops. */
  handles: number;
}

export interface NodeShare {
  readonly node: RunningNode;
  /** Returns whether this was the last share. The caller then stops the node. */
  release(): boolean;
}

const MUST_AGREE = ["cluster", "id", "listen", "advertise", "origins", "machines", "replica"] as const;

export async function shareNode(
  settings: NodeSettings,
  start: () => Promise<RunningNode | undefined>,
): Promise<NodeShare | undefined> {
  const { data } = settings;
  const nodes = table();
  while (nodes.get(data)?.handles === 0) await nodes.get(data)?.removed;
  const shared = nodes.get(data) ?? add(settings, start());
  const differing = MUST_AGREE.find((name) => !isDeepStrictEqual(settings[name], shared.settings[name]));
  if (differing !== undefined) {
    const what = differing === "replica" ? "another secret or tuning" : `another value of ${differing}`;
    const text = `${data} is already open in this process, with ${what}: close that handle, or restart the process`;
    throw new ViewstampError("DataInUse", text, { data: { directory: data } });
  }
  shared.handles++;
  const node = await shared.started;
  return node && { node, release: () => --shared.handles === 0 };
}

/** Whether a handle of this process runs the directory's node, or is starting it. */
export function hasNode(directory: string): boolean {
  return (table().get(directory)?.handles ?? 0) > 0;
}

function add(settings: NodeSettings, started: Shared["started"]): Shared {
  const remove = (): void => void table().delete(settings.data);
  // These callbacks come before the application's, which may open the directory again at once.
  const removed = started.then((node) => (node === undefined ? remove() : node.stopped.then(remove)), remove);
  const shared = { settings, started, removed, handles: 0 };
  table().set(settings.data, shared);
  return shared;
}

function table(): Map<string, Shared> {
  return processWide("nodes", () => new Map());
}
