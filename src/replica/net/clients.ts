/**
 * Clients of this node: their questions go to the core, its answers and news to them.
 * @module
 */
import type {
  Answer,
  AskStatus,
  ClientMessage,
  Declined,
  News,
  Query,
  Reply,
  RequestRefused,
  ServerMessage,
} from "../../protocol/client-messages.ts";
import { decodeClientFrame, encodeServerFrames } from "../../protocol/codec/wire.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { Rejection } from "../../protocol/hello.ts";
import type { Connection } from "../../protocol/transport.ts";
import type { CoreEvent } from "../../rsm/events.ts";
import type { Guest, Seat } from "./inbound.ts";
import { Outbox, type Outgoing, type Sink } from "./outbox.ts";

export interface ClientsOptions {
  readonly outgoing: Outgoing;
  readonly maxClients: number;
  readonly maxBodyBytes: number;
  readonly maxFrameMessages: number;
  readonly maxQueuedBytes: number;
  /** What is known when the core wakes. */
  readonly news: News;
  readonly accept: (event: CoreEvent) => void;
}

/** Shorter answers always find room: whoever asks for many at once is bounded in how many. */
const SHORT_BYTES = 4 * 1024;

/** A status counts as so much, whatever it is: it has long lists of nodes at worst, and nobody needs many at once. */
const STATUS_BYTES = 64 * 1024;

/** What all clients may leave unread together, in equal parts; but for a first answer, which each may have. */
const SHARED_BYTES = 512 * 1024 * 1024;

/** So many operators find room where clients find none: to see what is wrong, to add a node, to save a copy. */
const VISITORS = 16;

/** This process itself asks as this client. */
export const OWN_CLIENT = 0;

export class Clients {
  readonly #options: ClientsOptions;
  readonly #sinks: Map<number, Sink<ServerMessage>> = new Map();
  readonly #connected: Set<Client> = new Set();
  #numbered = OWN_CLIENT;
  #news: News;

  constructor(options: ClientsOptions, own: Sink<ServerMessage>) {
    this.#options = options;
    this.#news = options.news;
    this.#sinks.set(OWN_CLIENT, own);
  }

  /** Every connected client, as one receiver of news. */
  readonly everyone: Sink<News> = {
    push: (news) => {
      this.#news = news;
      for (const client of this.#connected) client.outbox.push(news);
    },
  };

  get count(): number {
    return this.#connected.size;
  }

  sinkTo(client: number): Sink<ServerMessage> | undefined {
    return this.#sinks.get(client);
  }

  /** Why no more clients are taken, or `undefined`. `isVisitor`: it calls no machine, as an operator's commands do. */
  full(isVisitor: boolean): Rejection | undefined {
    const { maxClients } = this.#options;
    if (this.#connected.size < maxClients + (isVisitor ? VISITORS : 0)) return undefined;
    return { accepted: false, code: "Overloaded", text: `this node has ${maxClients} clients: ask another one` };
  }

  admit(connection: Connection, seat: Seat): Guest {
    const client = new Client(++this.#numbered, connection, seat, this, this.#options);
    this.#sinks.set(client.number, client);
    this.#connected.add(client);
    client.outbox.push(this.#news);
    return client;
  }

  forget(client: Client): void {
    this.#sinks.delete(client.number);
    this.#connected.delete(client);
    this.#options.accept({ type: "clientGone", client: client.number });
  }
}

class Client implements Guest, Sink<ServerMessage> {
  readonly name: string;
  readonly number: number;
  readonly outbox: Outbox<ServerMessage>;
  readonly #clients: Clients;
  readonly #options: ClientsOptions;

  constructor(number: number, connection: Connection, seat: Seat, clients: Clients, options: ClientsOptions) {
    this.name = `client ${number}`;
    this.number = number;
    this.#clients = clients;
    this.#options = options;
    this.outbox = new Outbox({
      connection,
      outgoing: options.outgoing,
      encode: encodeServerFrames,
      cutOff: (reason) => seat.cutOff(reason),
    });
  }

  received(frame: Uint8Array): void {
    const { accept, maxBodyBytes, maxFrameMessages } = this.#options;
    const messages = decodeClientFrame(frame);
    if (messages.length > maxFrameMessages)
      throw new ViewstampError("BadMessage", `${messages.length} messages in one frame; at most ${maxFrameMessages}`);
    for (const message of messages) {
      if (message.type === "authenticate" || message.type === "sessionTicket") continue;
      const bytes = bodyBytesOf(message);
      if (bytes > maxBodyBytes) this.#refuse(message, `a body of ${bytes} bytes; at most ${maxBodyBytes}`);
      else if ((message.type === "query" || message.type === "askStatus") && !this.#hasRoom(0))
        this.outbox.push(this.#overloaded(message));
      else accept({ type: "client", client: this.number, message });
    }
  }

  /**
   * Answers. A client that asks for more at once than it may leave unread must not be cut off for that: it would ask for the
   * same again. A long answer for which there is no room is refused, and given when it is asked for again.
   */
  push(message: ServerMessage): void {
    if (message.type === "status") return this.outbox.push(message, STATUS_BYTES);
    const bytes = message.type === "reply" || message.type === "answer" ? message.body.length : 0;
    if (bytes > SHORT_BYTES && !this.#hasRoom(bytes)) this.outbox.push(this.#overloaded(message as Reply | Answer));
    else this.outbox.push(message, bytes);
  }

  get isClosed(): boolean {
    return this.outbox.isClosed;
  }

  cutOff(reason: string): void {
    this.outbox.cutOff(reason);
  }

  left(): void {
    this.outbox.close();
    this.#clients.forget(this);
  }

  /** Half of what makes it be cut off is for what cannot be refused. */
  #hasRoom(bytes: number): boolean {
    const { queuedBytes } = this.outbox;
    const most = Math.min(this.#options.maxQueuedBytes / 2, SHARED_BYTES / this.#clients.count);
    return queuedBytes === 0 || queuedBytes + bytes <= most;
  }

  #overloaded(of: Reply | Answer | Query | AskStatus): RequestRefused | Declined {
    const refusal = { code: "OVERLOADED", text: "too much is unread on this connection" } as const;
    if (of.type !== "reply") return { type: "declined", xid: of.xid, outcomeUnknown: false, ...refusal };
    const { session, number } = of;
    return { type: "requestRefused", session, number, outcomeUnknown: true, ...refusal };
  }

  #refuse(message: ClientMessage, text: string): void {
    const refusal = { code: "INVALID", outcomeUnknown: false, text } as const;
    this.outbox.push(
      message.type === "request"
        ? { type: "requestRefused", session: message.session, number: message.number, ...refusal }
        : { type: "declined", xid: message.xid, ...refusal },
    );
  }
}

function bodyBytesOf(message: ClientMessage): number {
  return message.type === "request" || message.type === "query" ? message.body.length : 0;
}
