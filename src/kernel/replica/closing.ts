/**
 * Shuts a node down within a deadline, because the disk or the network may hang. It closes the connections and then the
 * listener, and closes the storage at the same time.
 * @module
 */
import type { Environment } from "../protocol/environment.ts";
import type { Done } from "../protocol/storage.ts";
import type { Listener } from "../protocol/transport.ts";

export interface Closing {
  readonly environment: Environment;
  /** Ends the connections; calls back when all have ended. */
  readonly leave: (left: () => void) => void;
  readonly listener: Listener | undefined;
  /** Closes or quarantines the storage. */
  readonly store: (done: Done) => void;
  /** Wait for the storage beyond the deadline, because the node restarts on the same storage. */
  readonly waitsForStore: boolean;
}

/** How long connections have to deliver their queued messages before the listener is closed. */
const LEAVE_MS = 1_000;
/** The deadline for the whole shutdown. */
const CLOSE_MS = 3_000;

/** Shuts the node down. Calling the returned function cancels `waitsForStore`, so that the deadline applies again. */
export function closeDown({ environment, leave, listener, store, waitsForStore }: Closing, done: Done): () => void {
  let failure: Error | undefined;
  let mustWait = waitsForStore;
  let isStored = false;
  let isGone = false;
  let isLate = false;
  let isOver = false;
  const maybeFinish = (): void => {
    if (isOver || !(isStored ? isGone || isLate : isLate && !mustWait)) return;
    isOver = true;
    deadline.cancel();
    done(failure);
  };
  const deadline = environment.setTimer(CLOSE_MS, () => {
    isLate = true;
    maybeFinish();
  });
  store((error) => {
    failure = error;
    isStored = true;
    maybeFinish();
  });
  const closed = (): void => {
    isGone = true;
    maybeFinish();
  };
  let left = false;
  const closeListener = (): void => {
    if (left) return;
    left = true;
    leaveTimer.cancel();
    // A listener that fails to close does not delay the shutdown.
    if (listener === undefined) closed();
    else listener.close().then(closed, closed);
  };
  const leaveTimer = environment.setTimer(LEAVE_MS, closeListener);
  leave(closeListener);
  return () => {
    mustWait = false;
    maybeFinish();
  };
}
