/**
 * The public types of channels.
 * @module
 */
import type { CallsOf } from "../../kernel/client/connect.ts";
import type { KvPut, kv } from "../kv/machine.ts";

/** What channels need of `app.kv`, or of another client of `kv`. */
export type ChannelStore = Pick<CallsOf<typeof kv>, "get" | "scan" | "transact" | "watch">;

/** Gets each message. A promise that it returns does not delay the next one. */
export type ChannelListener<Messages, Name extends keyof Messages> = (
  message: Messages[Name],
  details: { readonly channel: Name },
) => unknown;

/** The names in `Of` that can begin with the prefix `P`. */
export type ChannelsUnder<Of, P extends string> = Of extends `${P}${string}` ? Of : P extends Of ? Of : never;

/** The options of `subscribe`. */
export interface SubscribeOptions {
  /** Called when messages may have been missed, before any later one is delivered. Default: logs a warning. */
  readonly onGap?: (() => unknown) | undefined;
  /** Gets what the listener or `onGap` throws, and with `ended` the error that ends the subscription. Default: logs. */
  readonly onError?: ((error: unknown, details: { readonly ended: boolean }) => unknown) | undefined;
  /** Closes the subscription. If `subscribe` still waits, it rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
  /** How long `subscribe` itself waits for the cluster. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined;
}

/** A subscription, which lasts through outages. */
export interface ChannelSubscription {
  /** Ends the subscription. The listener is not called again. */
  close(): void;
}

/** Publishes and subscribes. `Messages` maps each channel's name to the type of its messages. */
export interface Channels<Messages extends object = Record<string, unknown>> {
  /** Sends JSON or bytes, and resolves once they are stored. Never send again after an error with `outcomeUnknown`. */
  publish<Name extends keyof Messages & string>(channel: Name, message: Messages[Name]): Promise<void>;
  /** A message as one of the `writes` of a commit. Each commit that has it sends the message. */
  toWrite<Name extends keyof Messages & string>(channel: Name, message: Messages[Name]): KvPut;
  /** Once this resolves, the listener gets every later message once and in order, or `onGap` is called first. */
  subscribe<Name extends keyof Messages & string>(
    channel: Name,
    listener: ChannelListener<Messages, Name>,
    options?: SubscribeOptions,
  ): Promise<ChannelSubscription>;
  /** Subscribes to all channels whose names begin with a prefix. Their messages come in one order. */
  subscribe<Prefix extends string>(
    channels: { readonly prefix: Prefix },
    listener: ChannelListener<Messages, ChannelsUnder<keyof Messages & string, Prefix>>,
    options?: SubscribeOptions,
  ): Promise<ChannelSubscription>;
  /** Ends all subscriptions, and sends the messages that still wait. The client stays open. */
  close(): Promise<void>;
}
