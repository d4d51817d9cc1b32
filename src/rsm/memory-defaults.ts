/**
 * The defaults of the options that depend on how much memory a node has.
 * @module
 */

/** A learner that loads a snapshot, and a migration dry run, each hold a second copy of the state. */
const STATE_SHARE = 1 / 4;

const REPLY_SHARE = 1 / 16;
const MAX_REPLY_BYTES = 64 * 1024 * 1024;

/**
 * A log entry takes about 400 bytes of heap besides its encoding, and the log retains two snapshot intervals. This
 * keeps the log near a tenth of the heap.
 */
const HEAP_BYTES_PER_ENTRY = 8192;

export interface MemoryDefaults {
  readonly maxStateBytes: number;
  readonly maxRetainedReplyBytes: number;
  readonly snapshotEveryEntries: number;
}

/** `heapBytes` is the heap limit for long-lived objects, without the young generation. */
export function memoryDefaults(heapBytes: number): MemoryDefaults {
  return {
    maxStateBytes: Math.floor(heapBytes * STATE_SHARE),
    maxRetainedReplyBytes: Math.min(MAX_REPLY_BYTES, Math.floor(heapBytes * REPLY_SHARE)),
    snapshotEveryEntries: Math.ceil(heapBytes / HEAP_BYTES_PER_ENTRY),
  };
}
