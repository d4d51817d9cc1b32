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
  /**
   * Called when messages may have been missed, before any later message is delivered. Default: logs a warning.
   *
   * The cluster keeps each message for 30 s. A subscriber that cannot catch up within that time skips to the present. A
   * call can also be a false alarm, for example after the nodes restart.
   */
  readonly onGap?: (() => unknown) | undefined;
  /**
   * Called with what the listener or `onGap` throws. Default: logs the error.
   *
   * With `ended`, the error has ended the subscription. That error is `Forbidden` or `Unauthorized` if the client has
   * lost its rights, `WrongCluster` after a restore, or `QuotaExceeded` if the cluster has reached `maxSubscriptions`.
   */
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
  /**
   * Sends a JSON value or a `Uint8Array`, and resolves once the cluster has stored it. Messages keep their order even
   * if you do not await each call. Never send a message again after an error with `outcomeUnknown`.
   *
   * A date arrives as text. The call rejects with `InvalidInput` for a value that JSON would lose, such as a `Map`, a
   * `Set`, an error, `NaN`, or bytes inside an object. A message has at most 65,536 characters of JSON, or 128 KiB of
   * bytes. A channel's name has at most 1,024 characters, and must not contain `/#`.
   *
   * Messages count against the cluster's quota until they expire, so the call can reject with `QuotaExceeded`. It
   * rejects with `Overloaded` while 32 MiB of messages wait to be sent. In an outage, it rejects with `Timeout` or
   * `SessionExpired` after up to about twice the client's `timeoutMs`.
   */
  publish<Name extends keyof Messages & string>(channel: Name, message: Messages[Name]): Promise<void>;
  /**
   * Returns a message as one of the `writes` of `app.commit`, `job.commit` or `kv.transact`. Each commit that includes
   * the result sends the message again. Pass the result itself and not a copy, because its `key` is new at each read.
   *
   * The messages of one commit arrive in the order of the `toWrite` calls. They can overtake a `publish` that you have
   * not awaited.
   */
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
  /**
   * Ends all subscriptions, and sends the messages that still wait. The client stays open.
   *
   * You can still publish afterwards. `app.close()` sends the waiting messages too.
   */
  close(): Promise<void>;
}
