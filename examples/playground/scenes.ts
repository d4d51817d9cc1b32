/**
 * The guided scenes. A step acts on the cluster, and waits until the cluster shows what the step's text says.
 * @module
 */
import type { Action, ClusterState, NodeState } from "./protocol.ts";

export interface Step {
  /** The label of the button that starts the step. */
  readonly button: string;
  /** `start` is the state when the button was pressed. */
  readonly actions: (start: ClusterState) => readonly Action[];
  readonly waiting: string;
  readonly isDone: (now: ClusterState, start: ClusterState) => boolean;
  readonly result: (now: ClusterState, start: ClusterState) => string;
}

export interface Scene {
  readonly title: string;
  readonly steps: readonly Step[];
}

const primaryOf = ({ views }: ClusterState): string => views[0]?.primary ?? "";
const vidOf = ({ views }: ClusterState): number => views[0]?.vid ?? 0;
const isServing = (node: NodeState, state: ClusterState): boolean =>
  node.condition === "running" && node.isActive && node.vid === vidOf(state);
const isWhole = (state: ClusterState): boolean =>
  state.views[0]?.members.length === state.nodes.length && state.nodes.every((node) => isServing(node, state));

function hasFailedOver(now: ClusterState, start: ClusterState): boolean {
  const primary = now.nodes.find(({ id }) => id === primaryOf(now));
  const commitBefore = Math.max(...start.nodes.map(({ commit }) => commit));
  return (
    primary !== undefined &&
    primary.id !== primaryOf(start) &&
    isServing(primary, now) &&
    primary.commit > commitBefore + 1
  );
}

function repair(button: string, waiting: string, result: Step["result"]): Step {
  return { button, actions: () => [{ type: "repairAll" }], waiting, isDone: isWhole, result };
}

const begin = (result: Step["result"]): Step => repair("", "Waiting until all five nodes are members…", result);

const minorityOf = (state: ClusterState): string[] => [
  primaryOf(state),
  state.nodes.findLast(({ id }) => id !== primaryOf(state))!.id,
];

const pausedHolder = ({ clients }: ClusterState): ClusterState["clients"][number] | undefined =>
  clients.find(({ isPaused, token }) => isPaused && token !== undefined);

export const SCENES: readonly Scene[] = [
  {
    title: "A failover",
    steps: [
      begin(
        (now) =>
          `Node ${primaryOf(now)} is the primary. It gives each request a viewstamp, and answers when every member has logged it.`,
      ),
      {
        button: "Kill the primary",
        actions: (start) => [{ type: "kill", id: primaryOf(start) }],
        waiting: "The others notice, and agree on a new view by Paxos…",
        isDone: hasFailedOver,
        result: (now) =>
          `Node ${primaryOf(now)} leads view ${vidOf(now)}. It had every acknowledged entry, so the lock kept its holder and its queue.`,
      },
      repair(
        "Restart it",
        "The node is a learner until it has caught up…",
        (now) => `It has fetched the entries that it missed, and is a backup in view ${vidOf(now)}.`,
      ),
    ],
  },
  {
    title: "A partition",
    steps: [
      begin(() => "A new view needs a majority: three of the five nodes. At most one side of a partition has that."),
      {
        button: "Cut off the primary and one backup",
        actions: (start) => minorityOf(start).map((id) => ({ type: "cutOff", id })),
        waiting: "Nothing commits, because a write waits for every member. The three others stop hearing heartbeats…",
        isDone: hasFailedOver,
        result: (now, start) =>
          `The majority serves in view ${vidOf(now)}. Node ${primaryOf(start)} is still in view ${vidOf(start)}, where it can neither commit nor answer a read.`,
      },
      repair(
        "Heal the network",
        "The two nodes learn of the newer view…",
        () => "They have dropped any entry that was never committed, caught up and rejoined. All logs agree.",
      ),
    ],
  },
  {
    title: "A paused lock holder",
    steps: [
      begin(
        () =>
          "Each grant of the lock has a higher fencing token. The ledger refuses a token below the highest it has seen.",
      ),
      {
        button: "Pause the next holder",
        actions: () => [{ type: "pauseNextHolder" }],
        waiting: "The holder stops, as in a long garbage collection. Its session expires after six seconds…",
        isDone: (now) => (now.writes[0]?.token ?? 0) > (pausedHolder(now)?.token ?? Number.POSITIVE_INFINITY),
        result: (now) =>
          `The lock has moved on, but ${pausedHolder(now)?.name} still believes in token ${pausedHolder(now)?.token?.toLocaleString("en")} and is about to write.`,
      },
      {
        button: "Resume it",
        actions: () => [{ type: "repairAll" }],
        waiting: "The old holder wakes up and writes…",
        isDone: (now, start) => now.writes.some(({ token }) => token === pausedHolder(start)?.token),
        result: (_, start) =>
          `The ledger refused token ${pausedHolder(start)?.token?.toLocaleString("en")}. No lock can stop a paused process; a fence can.`,
      },
    ],
  },
];
