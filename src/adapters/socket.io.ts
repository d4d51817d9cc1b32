/**
 * An adapter for Socket.IO, so that a broadcast reaches the sockets of every server.
 * ```ts
 * import { Server } from "socket.io";
 * import { open } from "viewstamp";
 * import { createAdapter } from "viewstamp/adapters/socket.io";
 * const app = await open({ data: "./data" });
 * new Server(3000, { adapter: createAdapter(app.kv) });
 * ```
 * @module
 */
import type { BroadcastOptions, ClusterMessage, ClusterResponse } from "socket.io-adapter";
import { Adapter, ClusterAdapterWithHeartbeat, MessageType } from "socket.io-adapter";
import { createChannels } from "../channels/channels.ts";
import { guarded } from "../channels/subscribe.ts";
import type { ChannelStore } from "../channels/types.ts";
import { checkNumber, checkOption, MAX_TIMEOUT_MS, refuseUnknown } from "../protocol/option-checks.ts";
import { assembler, type Part, partsOf } from "./socket.io/parts.ts";

const CLOSE_WAIT_MS = 3000;

/** Options of `createAdapter`. */
export interface SocketIoAdapterOptions {
  /** Precedes every key. Default `"socket.io/"`. */
  readonly prefix?: string | undefined;
  /** Called when this server may have missed broadcasts of others in a namespace. Default: logs a warning. */
  readonly onGap?: ((namespace: string) => unknown) | undefined;
  /** Called when a message cannot be sent or handled, or a subscription has ended. Default: logs the error. */
  readonly onError?: ((error: unknown) => unknown) | undefined;
  /** The milliseconds between the heartbeats of an idle server. Default 5000. */
  readonly heartbeatInterval?: number | undefined;
  /** A server that is silent for this many milliseconds counts as gone. Default: twice `heartbeatInterval`. */
  readonly heartbeatTimeout?: number | undefined;
}

/** Returns the argument of `io.adapter`. It does not offer connection state recovery. */
// biome-ignore lint/suspicious/noExplicitAny: Socket.IO's own types need Node's, and our declarations must stand alone
export function createAdapter(store: ChannelStore, options: SocketIoAdapterOptions = {}): any {
  refuseUnknown(options, ["prefix", "onGap", "onError", "heartbeatInterval", "heartbeatTimeout"], "createAdapter");
  const { prefix = "socket.io/", heartbeatInterval = 5000, heartbeatTimeout = 2 * heartbeatInterval } = options;
  const { onGap = (name) => console.warn("viewstamp: Socket.IO may have missed broadcasts in %j", name) } = options;
  const { onError = (error) => console.error("viewstamp: an error in the Socket.IO adapter:", error) } = options;
  checkOption(typeof onGap === "function", "onGap", "a function", onGap);
  checkOption(typeof onError === "function", "onError", "a function", onError);
  checkNumber("heartbeatInterval", heartbeatInterval, 1, MAX_TIMEOUT_MS);
  checkNumber("heartbeatTimeout", heartbeatTimeout, heartbeatInterval, Number.POSITIVE_INFINITY);
  const channels = createChannels<Record<string, Part>>(store, { prefix });
  const report = (error: unknown): void => void guarded(() => onError(error), console.error);
  const local = Adapter.prototype;

  return class ViewstampAdapter extends ClusterAdapterWithHeartbeat {
    readonly #channel = encodeURIComponent(this.nsp.name);
    readonly #closing = new AbortController();
    #lastSent: Promise<void> | undefined;

    constructor(namespace: Adapter["nsp"]) {
      const recovery = namespace.server.opts?.connectionStateRecovery;
      checkOption(!recovery, "connectionStateRecovery", "unset with viewstamp's adapter", recovery);
      super(namespace, { heartbeatInterval, heartbeatTimeout });
      this.#start().catch((error) => this.#closing.signal.aborted || report(error));
    }

    async #start(): Promise<void> {
      const common = { signal: this.#closing.signal, timeoutMs: Number.POSITIVE_INFINITY, onError };
      const listen = (channel: string, onMessage: (message: never) => void, missed: () => void) =>
        channels.subscribe(channel, assembler(this.uid, onMessage, missed), { ...common, onGap: missed });
      await Promise.all([
        listen(this.#channel, this.onMessage.bind(this), () => guarded(() => onGap(this.nsp.name), report)),
        // A missed response makes its request time out.
        listen(`${this.#channel}/${this.uid}`, this.onResponse.bind(this), () => {}),
      ]);
      super.init();
    }

    /** Only some versions of Socket.IO call this, so the constructor starts the adapter. */
    override init(): void {}

    override async close(): Promise<void> {
      super.close();
      this.#closing.abort();
      // Without a majority, the farewell would hold up the shutdown for a whole time limit.
      const limit = AbortSignal.timeout(CLOSE_WAIT_MS);
      await Promise.race([this.#lastSent, new Promise((end) => limit.addEventListener("abort", end))]);
    }

    // The base class runs these four locally only after the publish, which would delay and reorder them.
    override broadcast(packet: unknown, to: BroadcastOptions): Promise<void> {
      return this.#everywhere(MessageType.BROADCAST, to, { packet }, () => local.broadcast.call(this, packet, to));
    }

    override addSockets(to: BroadcastOptions, rooms: string[]): Promise<void> {
      return this.#everywhere(MessageType.SOCKETS_JOIN, to, { rooms }, () => local.addSockets.call(this, to, rooms));
    }

    override delSockets(to: BroadcastOptions, rooms: string[]): Promise<void> {
      return this.#everywhere(MessageType.SOCKETS_LEAVE, to, { rooms }, () => local.delSockets.call(this, to, rooms));
    }

    override disconnectSockets(to: BroadcastOptions, close: boolean): Promise<void> {
      const here = (): void => local.disconnectSockets.call(this, to, close);
      return this.#everywhere(MessageType.DISCONNECT_SOCKETS, to, { close }, here);
    }

    #everywhere(type: MessageType, to: BroadcastOptions, data: object, here: () => void): Promise<void> {
      const opts = { rooms: [...to.rooms], except: [...(to.except ?? [])], flags: to.flags };
      if (to.flags?.local !== true) this.publish({ type, data: { ...data, opts } } as ClusterMessage);
      return Promise.resolve(here());
    }

    /** The result is an offset, which only connection state recovery uses. */
    protected doPublish(message: ClusterMessage): Promise<string> {
      return this.#send(this.#channel, message).then(() => "");
    }

    protected doPublishResponse(requester: string, response: ClusterResponse): Promise<void> {
      return this.#send(`${this.#channel}/${requester}`, response);
    }

    /** Reports its errors, because the base class would swallow them. */
    async #send(channel: string, message: ClusterMessage | ClusterResponse): Promise<void> {
      // Jobs and `disconnect` handlers still emit after `close`. The others must then forget this server again.
      const farewell = { uid: this.uid, nsp: this.nsp.name, type: MessageType.ADAPTER_CLOSE };
      if (this.#closing.signal.aborted && message.type === MessageType.HEARTBEAT) return;
      const messages = this.#closing.signal.aborted ? [message, farewell] : [message];
      const publish = (part: Part): Promise<void> => channels.publish(channel, part);
      this.#lastSent = guarded(() => Promise.all(messages.flatMap(partsOf).map(publish)), report);
      await this.#lastSent;
    }
  };
}
