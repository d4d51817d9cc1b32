/**
 * Divides a node's memory between the state, the log, connections and buffers (docs/internals/resources.md). Every
 * default limit that depends on the memory is computed from these shares, so that the limits fit together.
 * @module
 */

type Shares<Name extends string> = Readonly<Record<Name, number>>;

/** Fractions of the container's memory. */
export const MEMORY_SHARES: Shares<"outsideState" | "log"> = {
  /** The state, if all of it lies outside the heap. */
  outsideState: 5 / 16,
  log: 1 / 16,
};

/** Fractions of the heap limit. */
export const HEAP_SHARES: {
  readonly lasting: Shares<
    "state" | "reserves" | "log" | "connections" | "sessions" | "subscriptions" | "pendingCalls"
  >;
  readonly uncounted: number;
  readonly bursts: Shares<"handshakes" | "idleSockets" | "httpRequests" | "httpEvents">;
  readonly buffers: Shares<"retainedReplies" | "pendingBodies" | "unreadData" | "socketBuffers">;
} = {
  /** These add up to 0.85, and can all be full at once. */
  lasting: {
    state: 1 / 4,
    reserves: 1 / 16,
    log: 1 / 10,
    connections: 1 / 8,
    sessions: 1 / 8,
    subscriptions: 1 / 8,
    pendingCalls: 1 / 16,
  },
  /**
   * The memory beyond `state` and `reserves` that a worst-case state takes, such as one of only very short keys. The
   * quota omits it, because states that fitted in earlier releases must still fit. Such a state uses up the headroom
   * for `bursts`, and a third of one of the shares `connections`, `sessions` and `subscriptions`.
   */
  uncounted: 3 / 16,
  /** These add up to 0.44. Any one fits beside `lasting`. Several fit only if `lasting` is not fully used. */
  bursts: {
    handshakes: 1 / 8,
    /** Sockets before their upgrade, and idle HTTP connections. The listener derives this from `socketBuffers`. */
    idleSockets: 1 / 8,
    httpRequests: 1 / 8,
    httpEvents: 1 / 16,
  },
  /**
   * These add up to 0.47, and can be full beside all others: they lie outside the heap, and the heap limit is at most
   * half of the memory.
   */
  buffers: {
    retainedReplies: 1 / 16,
    pendingBodies: 5 / 32,
    unreadData: 1 / 8,
    socketBuffers: 1 / 8,
  },
};
