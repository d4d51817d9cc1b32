// A real node with kv and locks on an in-process network, and a client that speaks the wire protocol directly.

import { issueCredential } from "../../../src/hosting/setup/issue-credential.ts";
import { loadPlatform } from "../../../src/hosting/setup/platform.ts";
import { resolveSetup } from "../../../src/hosting/setup/replica-setup.ts";
import { decodeReply, encodeCall } from "../../../src/kernel/protocol/calls.ts";
import type {
  ClientMessage,
  ConnectionMessage,
  ServerMessage,
  SessionTicket,
} from "../../../src/kernel/protocol/client-messages.ts";
import { decodeHelloReply, encodeHello } from "../../../src/kernel/protocol/codec/hello-codec.ts";
import { decodeServerFrame, encodeClientFrame } from "../../../src/kernel/protocol/codec/wire.ts";
import type { Hello, HelloReply } from "../../../src/kernel/protocol/hello.ts";
import type { Connection, Transport } from "../../../src/kernel/protocol/transport.ts";
import type { Viewstamp } from "../../../src/kernel/protocol/view.ts";
import type { ReplicaDriver } from "../../../src/kernel/replica/replica.ts";
import type { ReplicaOptions } from "../../../src/kernel/replica/setup/options.ts";
import { startDriver } from "../../../src/kernel/replica/start.ts";
import { memoryStorage } from "../../../src/kernel/storage/memory.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { locks } from "../../../src/services/locks/machine/machine.ts";
import { memory, memoryNetwork } from "../../../transports/memory.ts";
import { PATIENT_NODE } from "../../harness/patient.ts";
import { until } from "../../harness/until.ts";
import { within } from "../../harness/within.ts";

export const SECRET = "the secret of the cluster under test";
export const OTHER_SECRET = "a secret that the cluster does not have";
export const URL_OF_NODE = "memory://a";
export const HOUR_MS = 3_600_000;
/** The longest that a node allows. A `WireClient` sends no keep-alive by itself. */
export const SESSION_TTL_MS = 600_000;

export function credential(subject: string, rights: string[], secret = SECRET, ttlMs = HOUR_MS): Promise<string> {
  return issueCredential({ secret, subject, rights, ttlMs });
}

export function clientHello(presented: string | undefined, newest = 3): Hello {
  return {
    protocol: { least: 1, newest },
    role: "client",
    clusterId: undefined,
    node: undefined,
    machines: [],
    options: undefined,
    authentication: presented === undefined ? undefined : new TextEncoder().encode(presented),
  };
}

/** A cluster of one node. Its data survives `restart`. */
export class TestNode {
  readonly network = memoryNetwork();
  readonly #storage = memoryStorage();
  #writtenSeqno = 0;
  /** The entries that the node appends by itself: at a start, at a deadline, and after a change of `skewMs`. */
  readonly #ticks: Viewstamp[] = [];
  /** Added to the node's wall clock. */
  skewMs = 0;
  replica!: ReplicaDriver;

  constructor() {
    const write = this.#storage.write.bind(this.#storage);
    this.#storage.write = (records, done) => {
      for (const { kind, vid, seqno } of records.flatMap((record) => ("entries" in record ? record.entries : []))) {
        this.#writtenSeqno = seqno;
        if (kind === "tick") this.#ticks.push({ vid, seqno });
      }
      write(records, done);
    };
  }

  static async start(options: Partial<ReplicaOptions> = { secret: SECRET }): Promise<TestNode> {
    const node = new TestNode();
    await node.restart(options);
    return node;
  }

  async restart(options: Partial<ReplicaOptions>): Promise<void> {
    await this.replica?.kill();
    const active = Promise.withResolvers<void>();
    const all: ReplicaOptions = {
      id: "a",
      cluster: { a: URL_OF_NODE },
      machines: [kv, locks],
      storage: this.#storage,
      transport: memory(this.network),
      observer: ({ event }) => event === "active" && active.resolve(),
      ...PATIENT_NODE,
      ...options,
    };
    const setup = resolveSetup(all, await loadPlatform(all));
    const environment = { ...setup.environment, wallNow: () => Date.now() + this.skewMs };
    // With an uptime, each change of the skew would add a tick to the log, which the tests expect to stay as it is.
    this.replica = await startDriver({ ...setup, environment, uptime: undefined });
    await within("the node becomes active", active.promise);
  }

  async connect(presented: string | undefined, newest = 3): Promise<WireClient> {
    const client = new WireClient(memory(this.network));
    await client.greet(encodeHello(clientHello(presented, newest)));
    return client;
  }

  /** Connects as `subject` and opens a session. */
  async login(subject: string, rights: string[], ttlMs = HOUR_MS): Promise<WireClient> {
    const client = await this.connect(await credential(subject, rights, SECRET, ttlMs));
    await client.open();
    return client;
  }

  async ticksThrough(last: number): Promise<Viewstamp[]> {
    await until("the log is written", () => this.#writtenSeqno >= last);
    return this.#ticks.filter(({ seqno }) => seqno <= last);
  }

  /** Changes with every entry of the log, except a tick. */
  async position(): Promise<unknown> {
    const { viewstamp, barred, invited } = await this.replica.status();
    const ticks = await this.ticksThrough(viewstamp.seqno);
    return { vid: viewstamp.vid, entries: viewstamp.seqno - ticks.length, barred, invited };
  }
}

type Sent = ClientMessage | ConnectionMessage;

export class WireClient {
  readonly connection: Connection;
  readonly received: ServerMessage[] = [];
  reply: HelloReply | undefined;
  session: Viewstamp = { vid: 0, seqno: 0 };
  isOpen = false;
  isClosed = false;
  #ticket: SessionTicket | undefined;
  #number = 0;
  #xid = 1000;
  #changed = (): void => {};

  constructor(transport: Transport) {
    this.connection = transport.dial(URL_OF_NODE, {
      opened: () => {
        this.isOpen = true;
        this.#changed();
      },
      received: (frame) => {
        if (this.reply === undefined) this.reply = decodeHelloReply(frame);
        else this.received.push(...decodeServerFrame(frame));
        this.#ticket = this.received.findLast((message) => message.type === "sessionTicket") ?? this.#ticket;
        this.#changed();
      },
      closed: () => {
        this.isClosed = true;
        this.#changed();
      },
    });
  }

  /** The code of the handshake's rejection. */
  get rejection(): string | undefined {
    return this.reply?.accepted === false ? this.reply.code : undefined;
  }

  get ticket(): SessionTicket | undefined {
    return this.#ticket;
  }

  async greet(hello: Uint8Array): Promise<void> {
    await this.until(() => this.isOpen);
    this.connection.send(hello);
    await this.until(() => this.received.some(({ type }) => type === "news"));
  }

  /** Also ends when the connection does. */
  async until(holds: () => boolean): Promise<void> {
    while (!holds() && !this.isClosed) {
      const changed = new Promise<void>((resolve) => {
        this.#changed = resolve;
      });
      await within("the node answers", changed);
    }
  }

  send(...messages: Sent[]): void {
    this.connection.send(encodeClientFrame(messages));
  }

  /** Sends a message and gives its answer, or `undefined` if the connection ends first. */
  async exchange(message: Sent): Promise<ServerMessage | undefined> {
    const since = this.received.length;
    const answers = (one: ServerMessage): boolean =>
      "xid" in message ? "xid" in one && one.xid === message.xid : "number" in one;
    const answer = (): ServerMessage | undefined => this.received.slice(since).find(answers);
    this.send(message);
    await this.until(() => answer() !== undefined);
    return answer();
  }

  /** Like `exchange`, for a message with an `xid`, which is filled in. */
  ask(message: object): Promise<ServerMessage | undefined> {
    return this.exchange({ ...message, xid: ++this.#xid } as Sent);
  }

  async open(ttlMs = SESSION_TTL_MS): Promise<void> {
    const answer = await this.ask({ type: "open", ttlMs });
    if (answer?.type !== "opened") throw new Error(`no session: ${JSON.stringify(answer ?? this.reply)}`);
    this.session = answer.session;
  }

  /** Continues the session of `other` on this connection, with its ticket if it has one. */
  resume(other: WireClient): this {
    this.session = other.session;
    this.#number = other.#number;
    this.#ticket = other.ticket;
    if (other.ticket !== undefined) this.send(other.ticket);
    return this;
  }

  keepAlive(): Promise<ServerMessage | undefined> {
    return this.ask({ type: "keepAlive", session: this.session });
  }

  /** `call` is `MACHINE.NAME`. A refused command does not use up its number. */
  async command(call: string, input: unknown, skip = false): Promise<ServerMessage | undefined> {
    const { session } = this;
    const request = { session, number: this.#number + 1, acknowledgedThrough: 0, skip, body: bodyOf(call, input) };
    const answer = await this.exchange({ type: "request", ...request });
    if (answer?.type === "reply") this.#number++;
    return answer;
  }

  query(call: string, input: unknown, consistency = "linearizable"): Promise<ServerMessage | undefined> {
    return this.ask({ type: "query", consistency, body: bodyOf(call, input) });
  }
}

export function bodyOf(call: string, input: unknown): Uint8Array {
  const [machine, name] = call.split(".") as [string, string];
  return encodeCall(machine, name, input);
}

/** The code of a refusal, or else the type of the message. */
export function outcome(message: ServerMessage | undefined): string {
  if (message === undefined) return "closed";
  return "code" in message ? message.code : message.type;
}

/** What a call returned. Throws if it was refused or failed. */
export function resultOf<Value>(message: ServerMessage | undefined): Value {
  const reply =
    message?.type === "reply" || message?.type === "answer" || message?.type === "published"
      ? decodeReply(message.body)
      : undefined;
  if (reply?.type !== "ok") throw new Error(`the call failed: ${JSON.stringify(reply ?? message)}`);
  return reply.value as Value;
}

export function textOf(message: ServerMessage | HelloReply | undefined): string {
  return message !== undefined && "text" in message ? message.text : "";
}

export function acquisition(name: string, more: object = {}): object {
  return { name, xid: 1, mode: "exclusive", owner: "test", keep: false, ageMs: 0, how: "wait", ...more };
}
