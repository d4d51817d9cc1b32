/**
 * A subscription is a watch of the messages' keys. After a snapshot, the messages that still live are replayed.
 * @module
 */

import { firstOf } from "../../kernel/client/aborts.ts";
import { isCredentialFault } from "../../kernel/client/connection/own-subject.ts";
import { hasCode, ViewstampError } from "../../kernel/protocol/errors.ts";
import { checkOption, checkSignal, invalidOption, refuseUnknown } from "../../kernel/protocol/option-checks.ts";
import { printable } from "../../kernel/util/printable.ts";
import { CATCH_UP_MS } from "../kv/client/catch-up.ts";
import type { KvEntry } from "../kv/values.ts";
import { checkName, inOrder, MESSAGE_TTL_MS, messagesIn, NAME_END, pathOf } from "./messages.ts";
import type { ChannelStore, ChannelSubscription, SubscribeOptions } from "./types.ts";

export async function subscribe(
  { store, prefix, closed }: { readonly store: ChannelStore; readonly prefix: string; readonly closed: AbortSignal },
  to: string | { readonly prefix: string },
  listener: (message: unknown, details: { readonly channel: string }) => unknown,
  options: SubscribeOptions = {},
): Promise<ChannelSubscription> {
  if (typeof store.scan?.live !== "function") {
    const remedy = "an edge client can only publish, so subscribe with the kv of open() or connect()";
    throw invalidOption("store", `subscribe needs a client that can watch; ${remedy}`);
  }
  const isOne = typeof to === "string";
  const name = isOne ? to : to?.prefix;
  checkName(name, "a channel's name or prefix", isOne ? 1 : 0);
  if (!isOne) refuseUnknown(to, ["prefix"], "the first argument of subscribe");
  refuseUnknown(options, ["onGap", "onError", "signal", "timeoutMs"], "subscribe");
  const label = `viewstamp: the subscription to ${printable(JSON.stringify(to))}`;
  const log = (error: unknown, { ended }: { readonly ended: boolean }): void =>
    console.error("%s %s:", label, ended ? "has ended" : "goes on after an error", error);
  const { onGap = () => console.warn(`${label} may have missed messages`), onError = log, timeoutMs } = options;
  for (const [option, value] of Object.entries({ listener, onGap, onError }))
    checkOption(typeof value === "function", option, "a function", value);
  checkSignal(options.signal);

  const { signal, abort, release } = firstOf([closed, options.signal]);
  const report = (error: unknown, ended = false): void => void guarded(() => onError(error, { ended }), console.error);
  const call = (callback: () => unknown): void => void (signal.aborted || guarded(callback, report));
  const deliver = (entry: KvEntry): void => {
    const channel = pathOf(entry).slice(prefix.length);
    // The keys of the channel "a" also lie under the prefix "a/".
    if (!channel.startsWith(name)) return;
    for (const message of messagesIn(entry.value)) call(() => listener(message, { channel }));
  };
  const keys = prefix + name + (isOne ? NAME_END : "");
  // A subscriber that has been behind for as long as messages live has a gap anyway.
  const watching = { prefix: keys, signal, timeoutMs: Infinity, [CATCH_UP_MS]: MESSAGE_TTL_MS };
  const follow = async (position: number): Promise<void> => {
    try {
      for await (const batch of store.watch({ ...watching, after: position })) {
        const entries = inOrder(batch.type === "snapshot" ? batch.entries : batch.changes);
        const old = entries.filter(({ version }) => version <= position);
        if (batch.type === "snapshot" && batch.version !== position) {
          // Keys expire in order, so while an old one lives, the snapshot lacks no later one. Being in the snapshot
          // is not enough: keys that expire at the same instant are deleted by name, over several log entries.
          const witness = old.at(-1);
          const found = witness && (await store.get(witness.key, { signal }).catch(() => undefined));
          if (found === undefined || found.version !== witness?.version) call(onGap);
        }
        for (const entry of entries.slice(old.length)) call(() => deliver(entry));
        position = batch.version;
      }
    } catch (error) {
      // The keys changed faster than their snapshot could be read. That took many round trips, so this does not spin.
      if (hasCode(error, "Overloaded")) return void follow(position);
      // The credential function has thrown, so no right is lost. The next watch waits for its next try.
      if (hasCode(error, "Unauthorized") && !isCredentialFault(error, "otherSubject") && error.cause !== undefined)
        return void follow(position);
      report(error, true);
    }
    release();
  };

  try {
    // A scan past the last key checks the right and gives the current version, without the download of old messages.
    const first = await store.scan.live({ prefix: keys, after: `${keys}\uffff` }, { signal, timeoutMs }).next();
    options.signal?.throwIfAborted();
    if (first.done === true) throw new ViewstampError("Closed", "the channels or their client are closed");
    void follow(first.value.version);
    return { close: abort };
  } catch (error) {
    release();
    throw error;
  }
}

/** Runs a user's callback at once, and catches both an exception and a rejection. */
export async function guarded(callback: () => unknown, onError: (error: unknown) => void): Promise<void> {
  try {
    await callback();
  } catch (error) {
    onError(error);
  }
}
