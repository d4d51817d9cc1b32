/**
 * Lets the cluster drop the answers that this client has received. The acknowledgements travel with the next command,
 * so they cost no request, and a client that makes no further call leaves its last answers to expire.
 * @module
 */

/** The most acknowledgements that a node accepts in one request. */
const MAX_PER_REQUEST = 64;
const MAX_PENDING = 4096;

export interface Ack {
  readonly key: string;
  /** If several attempts were sent, one may still arrive, and the cluster must remember the key to refuse it. */
  readonly isOnlyAttempt: boolean;
}

export class PendingAcks {
  #acks: Ack[] = [];

  /** Removes the acknowledgements for one request. The caller adds them again unless a node confirms them. */
  take(): Ack[] {
    return this.#acks.splice(0, MAX_PER_REQUEST);
  }

  add(acks: readonly Ack[]): void {
    if (this.#acks.length < MAX_PENDING) this.#acks.push(...acks);
  }
}

export function ackHeader(acks: readonly Ack[]): Record<string, string> {
  const items = acks.map(({ key, isOnlyAttempt }) => (isOnlyAttempt ? `${key};only-attempt` : key));
  return items.length === 0 ? {} : { "idempotency-ack": items.join(",") };
}
