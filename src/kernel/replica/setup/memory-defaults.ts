/**
 * Derives a node's default limits from the size of its heap (docs/reference/limits.md). The state, the log, the
 * sessions and each kind of buffer get a fixed share, so that together they cannot exhaust the memory.
 * @module
 */
import { HEAP_SHARES } from "../../protocol/heap-shares.ts";
import { CORE_DEFAULTS, type CoreOptions } from "../../protocol/options.ts";
import { DRIVER_LIMITS, type DriverLimits } from "../contract.ts";

const KIB = 1024;

const { lasting, bursts, buffers } = HEAP_SHARES;

/** A log entry takes about 0.4 KiB of heap besides its bytes, and the log spans two snapshot intervals. */
const HEAP_BYTES_PER_ENTRY = (2 * 0.4 * KIB) / lasting.log;

/** `maxPendingBytes` applies separately to queued commands, appended commands, reads, local reads and subscriptions. */
const PENDING_KINDS = 5;

/** Upper estimates of the memory of one item of each kind. */
const CONNECTION_BYTES = 12 * KIB;
const HANDSHAKE_BYTES = 24 * KIB;
const SESSION_BYTES = KIB;
const SUBSCRIPTION_BYTES = 2 * KIB;
const PENDING_CALL_BYTES = KIB;

export function coreMemoryDefaults(heapBytes: number): Partial<CoreOptions> {
  const { maxRetainedReplyBytes, maxSessions, maxSubscriptions, maxPendingEntries, maxPendingBytes } = CORE_DEFAULTS;
  return {
    maxStateBytes: Math.floor(heapBytes * lasting.state),
    snapshotEveryEntries: Math.ceil(heapBytes / HEAP_BYTES_PER_ENTRY),
    maxRetainedReplyBytes: atMost(maxRetainedReplyBytes!, heapBytes * buffers.retainedReplies),
    maxSessions: atMost(maxSessions, (heapBytes * lasting.sessions) / SESSION_BYTES),
    maxSubscriptions: atMost(maxSubscriptions!, (heapBytes * lasting.subscriptions) / SUBSCRIPTION_BYTES),
    // These two limits must exceed what can be in flight to the backups at one time.
    maxPendingEntries: Math.max(
      2 * DRIVER_LIMITS.maxBacklog,
      atMost(maxPendingEntries, (heapBytes * lasting.pendingCalls) / PENDING_CALL_BYTES),
    ),
    maxPendingBytes: Math.max(
      CORE_DEFAULTS.maxInFlightBytes,
      atMost(maxPendingBytes, (heapBytes * buffers.pendingBodies) / PENDING_KINDS),
    ),
  };
}

export function driverMemoryDefaults(
  heapBytes: number,
): Pick<DriverLimits, "maxClients" | "maxPendingHandshakes" | "maxUnreadBytes"> {
  const { maxClients, maxPendingHandshakes, maxUnreadBytes, maxQueuedBytes } = DRIVER_LIMITS;
  return {
    maxClients: atMost(maxClients, (heapBytes * lasting.connections) / CONNECTION_BYTES),
    maxPendingHandshakes: atMost(maxPendingHandshakes, (heapBytes * bursts.handshakes) / HANDSHAKE_BYTES),
    maxUnreadBytes: Math.max(maxQueuedBytes, atMost(maxUnreadBytes, heapBytes * buffers.unreadData)),
  };
}

function atMost(limit: number, value: number): number {
  return Math.min(limit, Math.floor(value));
}
