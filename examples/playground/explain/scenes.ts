/**
 * The guided scenes. A step acts on the cluster, and then waits for a state. Its texts are functions of the present
 * state, so they stay true whatever the visitor does meanwhile.
 * @module
 */
import type { View } from "viewstamp/kernel";
import type { Client } from "../cluster/clients.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { CLIENTS, MAJORITY, NODES, SESSION_TTL_MS } from "../cluster/settings.ts";
import { membersOf } from "../cluster/views.ts";
import type { ClusterAction } from "../protocol.ts";
import { isReuse } from "./cards.ts";
import { absenceOf, outlookOf } from "./outlook.ts";
import { ballotName, sentences, tokenName } from "./words.ts";

/** The newest view and token when the visitor made the scene's first step. */
export interface Start {
  readonly view: View;
  readonly token: number;
}

type Maybe = string | false | undefined;

export interface Goal {
  /** Completes "Waiting for …". */
  readonly awaited: string;
  /** Why the goal cannot be reached until the visitor acts. Completes "The scene cannot go on, because …". */
  readonly obstacle: (cluster: Cluster, start: Start) => Maybe;
  /** What the visitor can see, once the goal is reached and for as long as it holds. */
  readonly result: (cluster: Cluster, start: Start) => Maybe;
}

export interface Step extends Goal {
  readonly button: string;
  readonly actions: (start: Start) => readonly ClusterAction[];
  /** Whether the visitor's own actions have done what the button would. */
  readonly isMade: (cluster: Cluster, start: Start) => boolean;
}

export interface Scene {
  readonly title: string;
  /** The clients that want the lock. Default: all. */
  readonly working?: readonly string[];
  readonly showsBallots?: boolean;
  /** There is no `Start` yet. */
  readonly opening: Omit<Goal, "obstacle" | "result"> & Record<"obstacle" | "result", (cluster: Cluster) => Maybe>;
  readonly steps: readonly Step[];
}

function noMajority(cluster: Cluster): Maybe {
  const { label, text } = outlookOf(cluster);
  return label === "Stopped" && text.charAt(0).toLowerCase() + text.slice(1, -1);
}

const absent = (cluster: Cluster, id: string): Maybe => !cluster.isWithMajority(id) && absenceOf(cluster, id);

const notRunning = (cluster: Cluster, id: string): Maybe =>
  cluster.node(id).condition !== "running" && absenceOf(cluster, id);

function noService(cluster: Cluster): Maybe {
  const isReached = cluster.largestGroup.some((id) => cluster.network.canReach("clients", id));
  return noMajority(cluster) || (!isReached && "the clients cannot reach the majority");
}

function notWorking({ name, isPaused, wantsLock }: Client): Maybe {
  return isPaused ? `${name} is paused` : !wantsLock && `${name} is stopped`;
}

/** Describes the newest view, if it can commit. */
function inWorkingView(cluster: Cluster, describe: (view: View) => Maybe): Maybe {
  return ["Serving", "Out of reach"].includes(outlookOf(cluster).label) && describe(cluster.views.newest!);
}

function workingView(describe: (view: View) => string): Scene["opening"] {
  return {
    awaited: "a view that can commit",
    obstacle: noMajority,
    result: (cluster) => inWorkingView(cluster, describe),
  };
}

const failover: Scene = {
  title: "A failover",
  opening: workingView(({ vid, primary }) =>
    sentences(
      `Node ${primary} leads view ${vid}.`,
      "A primary gives each request a viewstamp, and replies once every member has logged it.",
    ),
  ),
  steps: [
    {
      button: "Kill the primary",
      actions: ({ view }) => [{ type: "kill", id: view.primary }],
      isMade: (cluster, { view }) => cluster.node(view.primary).condition === "dead",
      awaited: "a view with another primary",
      obstacle: (cluster, { view }) =>
        noMajority(cluster) ||
        inWorkingView(cluster, ({ primary }) => primary === view.primary && `node ${primary} is the primary again`),
      result: (cluster, { view }) =>
        inWorkingView(cluster, ({ vid, primary }) =>
          sentences(
            `Node ${primary} leads view ${vid} in place of node ${view.primary}.`,
            "Every member has every committed entry, so a failover loses neither the lock's holder nor its queue.",
          ),
        ),
    },
    {
      button: "Restart the old primary",
      actions: ({ view }) => [{ type: "restart", id: view.primary }],
      isMade: (cluster, { view }) => cluster.node(view.primary).condition === "running",
      awaited: "the old primary to catch up and be admitted",
      obstacle: (cluster, { view }) => noMajority(cluster) || absent(cluster, view.primary),
      result: (cluster, { view: { primary: old } }) =>
        inWorkingView(
          cluster,
          (view) => membersOf(view).includes(old) && `Node ${old} is a member of view ${view.vid}.`,
        ),
    },
  ],
};

function notLeftBehind(cluster: Cluster, id: string): Maybe {
  const { view } = cluster.node(id);
  if (cluster.isWithMajority(id)) return `node ${id} is in touch with a majority`;
  const isCurrent = view?.vid === cluster.views.newest!.vid;
  return isCurrent && !membersOf(view).includes(id) && `node ${id} has already heard of view ${view.vid}`;
}

const partition: Scene = {
  title: "A partition",
  opening: workingView(({ vid, primary }) =>
    sentences(
      `Node ${primary} leads view ${vid}.`,
      `A new view needs ${MAJORITY} of the ${NODES.length} nodes, and at most one side of a partition has that many.`,
    ),
  ),
  steps: [
    {
      button: "Split off the primary and one backup",
      actions: ({ view }) => [{ type: "partition", farSide: [view.primary, backupsOf(view).at(-1)!] }],
      isMade: ({ network: { farSide } }, { view }) =>
        NODES.filter((id) => farSide.has(id) === farSide.has(view.primary)).length < MAJORITY,
      awaited: "the majority to choose a view of its own",
      obstacle: (cluster, { view: { primary: old } }) =>
        noMajority(cluster) || notRunning(cluster, old) || notLeftBehind(cluster, old),
      result: (cluster, { view: { primary: old } }) =>
        inWorkingView(cluster, ({ vid, primary }) =>
          sentences(
            `Node ${primary} leads view ${vid} in place of node ${old}.`,
            `Node ${old} is still in view ${cluster.node(old).view!.vid}, where it can neither commit nor answer a read.`,
          ),
        ),
    },
    {
      button: "Heal the partition",
      actions: () => [{ type: "partition", farSide: [] }],
      isMade: ({ network: { farSide } }) => new Set(NODES.map((id) => farSide.has(id))).size === 1,
      awaited: "all nodes to be members again",
      obstacle: (cluster) => noMajority(cluster) || NODES.map((id) => absent(cluster, id)).find(Boolean),
      result: (cluster) =>
        inWorkingView(
          cluster,
          ({ vid, members }) =>
            members.length === NODES.length &&
            `All nodes are members of view ${vid}. A returning node first drops any entry that the primary's log lacks.`,
        ),
    },
  ],
};

const backupsOf = (view: View): string[] => membersOf(view).filter((id) => id !== view.primary);
const rivalsOf = (view: View): string[] => backupsOf(view).slice(0, 2);
const bystandersOf = (view: View): string[] => NODES.filter((id) => !rivalsOf(view).includes(id));

const duel: Scene = {
  title: "Two proposers",
  showsBallots: true,
  opening: workingView(({ vid, primary }) =>
    sentences(
      `Node ${primary} leads view ${vid}.`,
      "Any backup that suspects the primary may propose the next view, so two can do that at once.",
    ),
  ),
  steps: [
    {
      button: "Leave two backups alive, and apart",
      actions: ({ view }) => [
        ...bystandersOf(view).map((id) => ({ type: "kill", id }) as const),
        { type: "cutOff", id: rivalsOf(view)[1]! },
      ],
      isMade: (cluster, { view }) =>
        bystandersOf(view).every((id) => cluster.node(id).condition === "dead") &&
        rivalsOf(view).every((id) => cluster.groupOf(id).length === 1),
      awaited: "both backups to send prepare",
      obstacle: (cluster, { view }) =>
        (cluster.views.newest!.vid > view.vid && `view ${view.vid + 1} is already decided`) ||
        (cluster.node(view.primary).condition === "running" && `node ${view.primary} is running again`) ||
        rivalsOf(view)
          .map((id) => notRunning(cluster, id))
          .find(Boolean),
      result: (cluster, { view }) => {
        const ballots = cluster.views.instance(view.vid + 1)?.ballots ?? [];
        const [one, other] = rivalsOf(view).map((id) => ballots.findLast(({ ballot }) => ballot.node === id)?.ballot);
        if (one === undefined || other === undefined) return undefined;
        return sentences(
          `Ballots ${ballotName(one)} and ${ballotName(other)} compete for view ${view.vid + 1}.`,
          `Each needs ${MAJORITY} promises, and a promise shuts out all lower ballots.`,
        );
      },
    },
    {
      button: "Bring back the voters",
      actions: ({ view }) => [
        ...bystandersOf(view).flatMap((id) => (id === view.primary ? [] : ({ type: "restart", id } as const))),
        { type: "reconnect", id: rivalsOf(view)[1]! },
      ],
      isMade: ({ largestGroup }) => largestGroup.length >= MAJORITY,
      awaited: "one ballot to win",
      obstacle: noMajority,
      result: (cluster, { view }) => {
        const winner = cluster.views.instance(view.vid + 1)?.winner;
        if (winner === undefined) return undefined;
        return sentences(
          `Ballot ${ballotName(winner.ballot)} decided view ${view.vid + 1}.`,
          "A proposer that is shut out waits for a random time, which lets its rival finish.",
        );
      },
    },
  ],
};

/** A client whose token is lower than one that the ledger has accepted. */
const staleHolder = ({ clients, ledger }: Cluster): Client | undefined =>
  clients.find(({ token }) => token !== undefined && token < (ledger.lastAccepted?.token ?? 0));

const isHolderPaused = ({ clients }: Cluster): boolean =>
  clients.some(({ isPaused, token }) => isPaused && token !== undefined);

const noWorker = (cluster: Cluster): Maybe =>
  noService(cluster) || (cluster.clients.every(notWorking) && "every client is paused or stopped");

const pausedHolder: Scene = {
  title: "A paused lock holder",
  opening: {
    awaited: "a client to get the lock",
    obstacle: noWorker,
    result: ({ highestToken }) =>
      highestToken > 0 &&
      "Each grant of the lock has a higher fencing token. The ledger refuses a token below the highest that it has seen.",
  },
  steps: [
    {
      button: "Pause the holder",
      actions: () => [{ type: "pauseHolder" }],
      isMade: isHolderPaused,
      awaited: `the holder's session to expire, after ${SESSION_TTL_MS / 1000} s, and for the next holder to write`,
      obstacle: (cluster) =>
        noWorker(cluster) || (!isHolderPaused(cluster) && !cluster.pausesNextHolder && "no holder is paused"),
      result: (cluster) => {
        const stale = staleHolder(cluster);
        return (
          stale &&
          `The lock has moved on, but ${stale.name} still has ${tokenName(stale.token!)}, and is about to write.`
        );
      },
    },
    {
      button: "Resume the old holder",
      actions: () => CLIENTS.map((id) => ({ type: "resume", id })),
      isMade: (cluster) => staleHolder(cluster)?.isPaused === false,
      awaited: "the old holder to write",
      obstacle: (cluster) => staleHolder(cluster)?.isPaused && `${staleHolder(cluster)!.name} is paused`,
      result: (cluster) => {
        const refused = staleHolder(cluster) ? undefined : cluster.ledger.lastRefused;
        if (refused === undefined) return undefined;
        return `The ledger refused ${tokenName(refused.token)} of ${refused.by}. No lock can stop a paused process, but a fence can.`;
      },
    },
  ],
};

const cachedLock: Scene = {
  title: "A cached lock",
  working: ["ann"],
  opening: {
    awaited: "ann to reuse the lock",
    obstacle: (cluster) => {
      const other = cluster.clients.find(({ name, wantsLock }) => name !== "ann" && wantsLock);
      return noService(cluster) || notWorking(cluster.client("ann")) || (other && `${other.name} wants the lock too`);
    },
    result: (cluster) =>
      isReuse(cluster.highestToken) &&
      cluster.client("ann").lastToken === cluster.highestToken &&
      "Only ann wants the lock, and takes it from its cache. A reuse needs no message, and adds nothing to the logs.",
  },
  steps: [
    {
      button: "Let bob ask for the lock",
      actions: () => [{ type: "start", id: "bob" }],
      isMade: (cluster) => cluster.client("bob").wantsLock,
      awaited: "bob to get the lock",
      obstacle: (cluster) => noService(cluster) || notWorking(cluster.client("bob")),
      result: (cluster, { token }) =>
        cluster.client("bob").lastToken > token &&
        sentences(
          "The lock has passed to bob.",
          cluster.revocation.shown?.holder === "ann" &&
            "First the primary had to revoke the cached lock of ann, in the steps that are listed below.",
        ),
    },
  ],
};

export const SCENES: readonly Scene[] = [failover, partition, duel, pausedHolder, cachedLock];
