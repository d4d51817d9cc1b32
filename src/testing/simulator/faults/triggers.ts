/**
 * Fires a fault just as a node is about to send a given message. That makes rare timings common, such as a proposer
 * that dies between its promises and its accept. It can also drop single messages from a frame.
 * @module
 */
import type { PeerMessage } from "../../../kernel/protocol/messages.ts";
import type { SimNode } from "../world/node.ts";
import type { Host } from "../world/process.ts";

export type MessageType = PeerMessage["type"];

/** A message on its way. */
export interface Transmission<Message extends PeerMessage = PeerMessage> {
  readonly from: SimNode;
  readonly to: SimNode;
  readonly message: Message;
}

export interface Trigger {
  /** Whether this is a message that the trigger waits for. */
  readonly matches: (transmission: Transmission) => boolean;
  /** How many matching messages pass before the trigger fires. */
  readonly skip: number;
  /** Returns whether the frame is still sent, provided that the node survives. */
  readonly fire: (transmission: Transmission) => boolean;
}

type MessageFilter = (transmission: Transmission) => boolean;

/** One pending action per client, which runs once when its event occurs. */
class ClientTrigger {
  readonly #actions: Map<Host, () => void> = new Map();

  set(client: Host, fire: () => void): void {
    this.#actions.set(client, fire);
  }

  awaits(client: Host): boolean {
    return this.#actions.size > 0 && this.#actions.has(client);
  }

  met(client: Host): void {
    const fire = this.#actions.get(client);
    this.#actions.delete(client);
    if (fire !== undefined) client.world.after(0, fire);
  }

  disarm(): void {
    this.#actions.clear();
  }
}

export class Triggers {
  #armed: { readonly trigger: Trigger; skip: number }[] = [];
  #filters: MessageFilter[] = [];
  /** Fires just after the client has sent its next keep-alive. */
  readonly keepAlive: ClientTrigger = new ClientTrigger();
  /** Fires when the next notification for the client is in flight. */
  readonly notice: ClientTrigger = new ClientTrigger();

  get isEmpty(): boolean {
    return this.#armed.length === 0;
  }

  get losesNothing(): boolean {
    return this.#filters.length === 0;
  }

  arm(trigger: Trigger): void {
    this.#armed.push({ trigger, skip: trigger.skip });
  }

  /** Drops matching messages until the returned function is called. */
  lose(isLost: MessageFilter): () => void {
    this.#filters.push(isLost);
    return () => {
      this.#filters = this.#filters.filter((one) => one !== isLost);
    };
  }

  disarm(): void {
    this.#armed = [];
    this.#filters = [];
    this.keepAlive.disarm();
    this.notice.disarm();
  }

  /** Whether the message leaves. */
  mayLeave(transmission: Transmission): boolean {
    const next = this.#armed.find(({ trigger }) => trigger.matches(transmission));
    if (next === undefined || next.skip-- > 0) return true;
    this.#armed = this.#armed.filter((one) => one !== next);
    return next.trigger.fire(transmission);
  }

  isLost(transmission: Transmission): boolean {
    return this.#filters.some((isLost) => isLost(transmission));
  }
}
