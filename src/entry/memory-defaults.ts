/**
 * The defaults that depend on how much memory a node has (docs/reference/limits.md). Everything that a node holds for clients
 * gets a share of the heap limit for long-lived objects.
 * @module
 */
import { CORE_DEFAULTS, type CoreOptions } from "../protocol/options.ts";
import { DRIVER_LIMITS, type DriverLimits } from "../replica/contract.ts";

const KIB = 1024;

/** A learner that loads a snapshot, and a migration dry run, each hold a second copy of the state. */
const STATE_SHARE = 1 / 4;

/**
 * A log entry takes about 400 bytes of heap besides its encoding, and the log retains two snapshot intervals. This
 * keeps the log near a tenth of the heap.
 */
const HEAP_BYTES_PER_ENTRY = 8 * KIB;

/** Upper estimates of the memory of one item of each kind. */
const CONNECTION_BYTES = 12 * KIB;
const HANDSHAKE_BYTES = 24 * KIB;
const SESSION_BYTES = KIB;
const SUBSCRIPTION_BYTES = 2 * KIB;
const PENDING_CALL_BYTES = KIB;

export function coreMemoryDefaults(heapBytes: number): Partial<CoreOptions> {
  const { maxRetainedReplyBytes, maxSessions, maxSubscriptions, maxPendingEntries, maxPendingBytes } = CORE_DEFAULTS;
  return {
    maxStateBytes: Math.floor(heapBytes * STATE_SHARE),
    snapshotEveryEntries: Math.ceil(heapBytes / HEAP_BYTES_PER_ENTRY),
    maxRetainedReplyBytes: atMost(maxRetainedReplyBytes!, heapBytes / 16),
    maxSessions: atMost(maxSessions, heapBytes / 8 / SESSION_BYTES),
    maxSubscriptions: atMost(maxSubscriptions!, heapBytes / 8 / SUBSCRIPTION_BYTES),
    // These two limits must stay above the amount that is being replicated at one time.
    maxPendingEntries: Math.max(
      2 * DRIVER_LIMITS.maxBacklog,
      atMost(maxPendingEntries, heapBytes / 16 / PENDING_CALL_BYTES),
    ),
    maxPendingBytes: Math.max(CORE_DEFAULTS.maxInFlightBytes, atMost(maxPendingBytes, heapBytes / 32)),
  };
}

export function driverMemoryDefaults(
  heapBytes: number,
): Pick<DriverLimits, "maxClients" | "maxPendingHandshakes" | "maxUnreadBytes"> {
  const { maxClients, maxPendingHandshakes, maxUnreadBytes, maxQueuedBytes } = DRIVER_LIMITS;
  return {
    maxClients: atMost(maxClients, heapBytes / 8 / CONNECTION_BYTES),
    maxPendingHandshakes: atMost(maxPendingHandshakes, heapBytes / 8 / HANDSHAKE_BYTES),
    maxUnreadBytes: Math.max(maxQueuedBytes, atMost(maxUnreadBytes, heapBytes / 8)),
  };
}

function atMost(limit: number, value: number): number {
  return Math.min(limit, Math.floor(value));
}
