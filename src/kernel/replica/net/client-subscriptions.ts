/**
 * Keeps the subscriptions of one connection within its rights. Rights are checked when a subscription arrives, but it
 * may wait for longer than they last. So when the credential expires or its rights change, all subscriptions are
 * withdrawn and refused. The client sends them again, and they are checked again.
 * @module
 */
import type { ClientMessage, ServerMessage } from "../../protocol/client-messages.ts";

export interface SubscribedConnection {
  toCore(message: ClientMessage): void;
  toClient(message: ServerMessage): void;
}

export class ConnectionSubscriptions {
  readonly #connection: SubscribedConnection;
  /** The xids of the subscriptions that the core has not answered. */
  readonly #waiting: Set<number> = new Set();

  constructor(connection: SubscribedConnection) {
    this.#connection = connection;
  }

  /** A message is passed to the core. */
  passed(message: ClientMessage): void {
    if (message.type === "subscribe") this.#waiting.add(message.xid);
    else if (message.type === "unsubscribe") this.#waiting.delete(message.xid);
  }

  /** Returns whether the subscription was still waiting. */
  answered(xid: number): boolean {
    return this.#waiting.delete(xid);
  }

  revoke(text: string): void {
    const xids = [...this.#waiting];
    this.#waiting.clear();
    for (const xid of xids) {
      this.#connection.toCore({ type: "unsubscribe", xid });
      this.#connection.toClient({ type: "declined", xid, code: "BUSY", outcomeUnknown: false, text });
    }
  }
}
