/**
 * Keeps a stopping node up while other instances drain, so that their last requests and jobs still find a majority.
 * Every stopping node waits: two that each saw a node to spare would end the majority together.
 * @module
 */

import { hasCode } from "../../kernel/protocol/errors.ts";
import { systemClock } from "../../kernel/time/clock.ts";
import type { App } from "../../services/app/app.ts";
import { DRAINING_LOCK } from "../../services/app/shutdown.ts";
import type { RunningNode } from "./contract.ts";

/** Instances that are stopped together get their signals, and ask for the lock, within this time. */
const SKEW_MS = 500;
const POLL_MS = 50;
/** A cluster that is silent for this many times `suspectMs` may have lost its majority. */
const SILENT_TIMEOUTS = 3;

export interface Stop {
  readonly graceMs: number;
  /** Whether a signal has caused the stop, so that the other instances may be getting theirs. */
  readonly isSignalled?: boolean | undefined;
  /** Whether other processes may use the node through its directory. */
  readonly isShared?: boolean | undefined;
}

export async function waitForDrainingInstances(
  node: Pick<RunningNode, "url" | "status">,
  connect: () => App,
  { graceMs, isSignalled = false, isShared = false }: Stop,
  suspectMs: number,
  clock: typeof systemClock = systemClock,
): Promise<void> {
  if (graceMs < 1) return;
  const began = clock.now();
  // They could take the node over, but that may take longer than their `close` waits for a reply.
  const hasSiblings = isSignalled && isShared && (await hasClients(node));
  if (node.url === undefined && !hasSiblings) return;
  const leftMs = (): number => began + graceMs - clock.now();
  const app = connect();
  /** The end of the log after `SKEW_MS`. A query overtakes requests for the lock that still wait for a slow disk. */
  let lastRequest = Infinity;
  let servingSince = began;
  try {
    while (leftMs() >= 1) {
      const polledAt = clock.now();
      const haveAllAsked = polledAt - servingSince >= SKEW_MS;
      const { sessions, viewstamp, applied, acceptors } = await node.status();
      // An instance that drains has a session, but a backup may not have executed its opening yet. An instance that has
      // only read so far opens its session when it gets its signal.
      const mayOpenSessions = (hasSiblings || (isSignalled && acceptors.length > 1)) && !haveAllAsked;
      if (sessions === 0 && applied === viewstamp.seqno && !mayOpenSessions) return;
      if (haveAllAsked) lastRequest = Math.min(lastRequest, viewstamp.seqno);
      const timeoutMs = Math.max(1, Math.min(leftMs(), SILENT_TIMEOUTS * suspectMs));
      const answer = await app.locks
        .query({ names: [DRAINING_LOCK], showsKept: true, timeoutMs })
        .catch((error: unknown) => {
          // On slow disks a view change takes longer than the timeout.
          if (!hasCode(error, "Timeout") || 2 * Object(error).data.missing.length >= acceptors.length) throw error;
        });
      // Whatever held up the query has also held up the requests for the lock.
      if (clock.now() - polledAt > SKEW_MS) [servingSince, lastRequest] = [clock.now(), Infinity];
      const isDone = answer?.held.length === 0 && applied >= lastRequest;
      // The last pause lets the other stopping nodes get the same answer.
      const pauseMs = Math.max(0, Math.min(leftMs(), isDone ? 2 * POLL_MS : POLL_MS));
      await new Promise<void>((resolve) => clock.setTimer(pauseMs, resolve));
      if (isDone) return;
    }
  } catch {
    // The node or its cluster is gone.
  } finally {
    await app.close({ graceMs: 0 });
  }
}

/** Whether the node has entries that it can execute without another node, or is too busy to say so. */
export async function isBusy(node: Pick<RunningNode, "status"> | undefined): Promise<boolean> {
  if (node === undefined) return false;
  try {
    const { applied, commit, viewstamp, acceptors } = await node.status();
    // A single node needs only its disk to commit.
    return applied < (acceptors.length === 1 ? viewstamp.seqno : commit);
  } catch (error) {
    return hasCode(error, "Timeout");
  }
}

async function hasClients(node: Pick<RunningNode, "status">): Promise<boolean> {
  const status = await node.status().catch(() => undefined);
  return status?.gauges?.some(({ name, value }) => name === "clients" && value > 0) === true;
}
