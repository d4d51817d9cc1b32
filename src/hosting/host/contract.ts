/**
 * What the parts of `open` exchange. The settings and messages are plain data, so that they can cross to a thread.
 * @module
 */
import type { MessagePort } from "node:worker_threads";
import type { TlsOptions } from "../../../transports/websocket/options.ts";
import type { GivenAddress } from "../../kernel/client/connection/cluster-list.ts";
import type { NodeStatus } from "../../kernel/protocol/client-messages.ts";
import type { ViewstampError } from "../../kernel/protocol/errors.ts";
import type { MachineVersion } from "../../kernel/protocol/machine.ts";
import type { TuningOptions } from "../../kernel/protocol/options.ts";
import type { Connection, ConnectionHandler } from "../../kernel/protocol/transport.ts";
import type { ReplicaEvent } from "../../kernel/replica/contract.ts";
import type { ChannelMessage } from "./channel.ts";

export interface NodeSettings {
  /** An absolute path. */
  readonly data: string;
  readonly dataWaitMs: number;
  /** Whether another process may ask for the node. */
  readonly shared: boolean;
  /** Absent at a fresh start. */
  readonly takeover?: Takeover | undefined;
  /** `undefined` for a single node. */
  readonly cluster: readonly GivenAddress[] | undefined;
  readonly id: string | undefined;
  /** The id to take if none is given or stored. */
  readonly hostId: string;
  readonly listen: string | number | undefined;
  readonly advertise: string | undefined;
  readonly origins: readonly string[];
  readonly idleTimeoutMs: number | undefined;
  readonly inlineSync: boolean;
  readonly heapBytes: number;
  readonly memoryBytes: number;
  /** The URLs of the modules that export the user's machines. */
  readonly modules: readonly string[];
  /** The user's machines that the application calls. */
  readonly machines: readonly MachineVersion[];
  readonly replica: Partial<TuningOptions> & {
    readonly secret?: string | readonly string[] | undefined;
    readonly allowAnonymous?: boolean;
    readonly maxClients?: number;
  };
}

export interface Takeover {
  /** The node admitted anyone when this process joined, so its `allowAnonymous` is no request to open a secured one. */
  readonly predatesGuard?: boolean;
}

export interface NodeAddress {
  readonly id: string;
  /** Where the node listens, if it has a port. */
  readonly url: string | undefined;
  /** The address by which the cluster knows the node. */
  readonly advertised: string;
  /** The cluster that the directory belonged to when the node started. */
  readonly clusterId: string | undefined;
}

/** A node in this process, in whichever thread. */
export interface RunningNode extends NodeAddress {
  /** Resolves once the directory is free. */
  readonly stopped: Promise<ViewstampError | undefined>;
  /** Connects without a socket. */
  dial(handler: ConnectionHandler): Connection;
  status(): Promise<NodeStatus>;
  /** From now on the node is not handed to another process, because a handle without `shared` depends on it. */
  pin(): void;
  stop(): Promise<void>;
}

/** The `workerData` of a node's thread. */
export interface ThreadData {
  /** The release that started the thread. A bundle may find the files of another one. */
  readonly viewstampRelease: string;
  /** Carries `ToThread` and `FromThread`. The worker's own port cannot, because watch modes and preloads post on it. */
  readonly port: MessagePort;
}

/** The first message to a node's thread. */
export interface ThreadStart {
  readonly settings: NodeSettings;
  /** The scope of the kernel's lock, which the parent holds for this thread. */
  readonly kernelScope: string | undefined;
  readonly tls: TlsOptions | undefined;
}

export type PlainError = Pick<ViewstampError, "code" | "message" | "data">;

export type ToThread =
  | ChannelMessage
  | { readonly type: "tls"; readonly tls: TlsOptions }
  | { readonly type: "askStatus"; readonly xid: number }
  | { readonly type: "pin" }
  | { readonly type: "stop" };

export type FromThread =
  | ChannelMessage
  /** All code has loaded. Until then the data is untouched, and the main thread can take over. */
  | { readonly type: "loaded" }
  | { readonly type: "unusable"; readonly reason: string }
  | { readonly type: "started"; readonly address: NodeAddress }
  | { readonly type: "event"; readonly event: ReplicaEvent }
  | { readonly type: "status"; readonly xid: number; readonly status: NodeStatus | undefined }
  /** Before `started`, an end without an error means that this process is not a node. */
  | { readonly type: "ended"; readonly error: PlainError | undefined };
