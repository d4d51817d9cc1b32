/**
 * Computes how many connections a node accepts. Every connection takes a file descriptor, and a node that runs out of
 * them can neither reach its peers nor write its log.
 * @module
 */
import type { HandshakeLimits } from "../../protocol/transport.ts";

/** The limits that depend on file descriptors. */
export interface ConnectionLimits {
  readonly maxClients: number;
  readonly maxPendingHandshakes: number;
  /** The process's limit on open files. Present only if it has lowered `maxClients`. */
  readonly maxOpenFiles?: number | undefined;
}

/** Enough for a connection's first message (`hello`) with the longest credential or the longest address. */
const MAX_HANDSHAKE_BYTES = 16 * 1024;

/** File descriptors reserved for the runtime, the data directory, and operators' connections beyond `maxClients`. */
const RESERVED_FILES = 80;
/** File descriptors for each peer: one connection each way, and two more while those are being replaced. */
const FILES_PER_NODE = 4;
/** The fraction of the remaining descriptors that is reserved for pending handshakes. */
const PENDING_SHARE = 1 / 8;
const MIN_PENDING = 8;

/**
 * Lowers the limits so that clients and pending handshakes leave enough descriptors for `nodes` nodes and the storage.
 */
export function withinOpenFiles(
  wanted: ConnectionLimits,
  maxOpenFiles: number | undefined,
  nodes: number,
): ConnectionLimits {
  if (maxOpenFiles === undefined) return wanted;
  const free = maxOpenFiles - RESERVED_FILES - FILES_PER_NODE * nodes;
  const maxClients = Math.min(
    wanted.maxClients,
    Math.max(1, Math.floor(free - Math.max(MIN_PENDING, free * PENDING_SHARE))),
  );
  const maxPendingHandshakes = Math.min(wanted.maxPendingHandshakes, Math.max(MIN_PENDING, free - maxClients));
  return { maxClients, maxPendingHandshakes, maxOpenFiles: maxClients < wanted.maxClients ? maxOpenFiles : undefined };
}

/** Returns the listener's limits for connections that have not finished their handshake. */
export function handshakeLimits(limits: {
  readonly helloMs: number;
  readonly maxPendingHandshakes: number;
}): HandshakeLimits {
  return { maxBytes: MAX_HANDSHAKE_BYTES, timeoutMs: limits.helloMs, maxPending: limits.maxPendingHandshakes };
}
