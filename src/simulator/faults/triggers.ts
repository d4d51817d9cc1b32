/**
 * Faults that wait for a message: at the moment in which a node is about to send one of a kind, something happens to it.
 * What is rare by chance, such as a proposer that dies between its promises and its accept, is made common so. And messages
 * that are lost one by one, while all else gets through.
 * @module
 */
import type { PeerMessage } from "../../protocol/messages.ts";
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
  /** What it waits for. */
  readonly matches: (transmission: Transmission) => boolean;
  /** So many such messages leave before it strikes. */
  readonly skip: number;
  /** Whether the frame with the message that it waited for still leaves (if the node lives). */
  readonly fire: (transmission: Transmission) => boolean;
}

type MessageFilter = (transmission: Transmission) => boolean;

/** What follows, once, when something befalls a client. */
export class ClientTrigger {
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
  /** Upon the next keep-alive that a client sends: nothing that it sends after it. */
  readonly keepAlive: ClientTrigger = new ClientTrigger();
  /** When the next notice is on its way to a client: nobody knows when it will be heard. */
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

  /** Such messages are lost until the function that it gives is called. */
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
