/**
 * Publish/subscribe on the key-value store (docs/guides/channels.md).
 * @module
 */
import { writesOf } from "../../kernel/client/accepting.ts";
import { checkOption, refuseUnknown } from "../../kernel/protocol/option-checks.ts";
import { MAX_NAME_LENGTH, newPublisherId, reusable, writeOf } from "./messages.ts";
import { Outbox } from "./outbox.ts";
import { subscribe } from "./subscribe.ts";
import type { ChannelStore, Channels } from "./types.ts";

/**
 * Returns channels on `app.kv`. Their keys begin with `prefix`, by default `"channel/"`, where nothing else may write.
 *
 * A right to read these keys also allows listing the messages that have not expired, and a right to write them allows
 * deleting those messages.
 *
 * Channels work in a browser too. An edge client can only publish. Under `openTest`, `await app.drain()` delivers the
 * messages.
 */
export function createChannels<Messages extends object = Record<string, unknown>>(
  store: ChannelStore,
  options: { readonly prefix?: string | undefined } = {},
): Channels<Messages> {
  checkOption(typeof store?.transact === "function", "the first argument", "a client of kv, such as app.kv", store);
  refuseUnknown(options, ["prefix"], "createChannels");
  const { prefix = "channel/" } = options;
  const isPrefix = typeof prefix === "string" && prefix.length <= MAX_NAME_LENGTH;
  checkOption(isPrefix, "prefix", `a string of at most ${MAX_NAME_LENGTH} characters`, prefix);
  const publisherId = newPublisherId();
  const outbox = new Outbox(store, writesOf(store));
  const closing = new AbortController();
  // `publish` and `toWrite` work after `close` too, because jobs still run while their handle closes.
  return {
    async publish(channel, message) {
      const write = writeOf(prefix, publisherId, channel, message);
      outbox.checkCapacity("await some before you publish more", write);
      await outbox.add(write);
    },
    toWrite: (channel, message) => reusable(writeOf(prefix, publisherId, channel, message)),
    subscribe: subscribe.bind(undefined, { store, prefix, closed: closing.signal }) as Channels<Messages>["subscribe"],
    async close() {
      closing.abort();
      await outbox.draining;
    },
  };
}
