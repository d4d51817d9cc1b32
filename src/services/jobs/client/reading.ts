/**
 * Follows a job's stream to its end, as a live query.
 * @module
 */
import type { ClientCore, LiveOptions } from "../../../kernel/client/contract.ts";
import { type AtClose, type Puller, subscription } from "../../../kernel/client/live.ts";
import { encodeReply } from "../../../kernel/protocol/calls.ts";
import { fingerprintOf } from "../../../kernel/protocol/fingerprint.ts";
import type { StreamEvent } from "../machine/calls.ts";
import type { Parts } from "../machine/part-calls.ts";
import { JOBS_SIGNATURE } from "../machine/signature.ts";
import type { ReadInput, StreamPage } from "../machine/stream-calls.ts";
import { fetchLarge } from "./parts.ts";
import { eventsOf, wholePage } from "./stream-events.ts";
import type { LargeValue } from "./values.ts";

interface Reading {
  readonly atClose?: AtClose;
  /** Called before a large value is fetched. What it throws ends the iteration. */
  readonly onLarge?: (parts: Parts) => void;
}

/** Yields what `itemsOf` makes of each page's events. It asks for a page only when the last has been taken. */
export function readStream<Item>(
  core: ClientCore,
  { queue, id, after }: ReadInput,
  options: LiveOptions,
  itemsOf: (events: StreamEvent[]) => Iterable<Item>,
  { atClose, onLarge }: Reading = {},
): AsyncGenerator<Item, void, undefined> {
  const known = fingerprintOf(encodeReply({ type: "ok", value: undefined }));
  async function* items(pull: Puller): AsyncGenerator<Item> {
    let position = after;
    let hasEnded = false;
    // The page stays out of the generator's variables, which a slow reader keeps alive.
    const take = (page: StreamPage | undefined): Iterable<Item> => {
      const events = eventsOf(page);
      position = events.at(-1)!.position;
      hasEnded = events.at(-1)!.end !== undefined;
      return itemsOf(events);
    };
    const ask = async (): Promise<unknown> => (await pull("read", { queue, id, after: position }, { known })).value;
    // Parts are pulled too, so that they outlast an outage and end with the iteration. Pulls go one at a time.
    const fetch = (parts: Parts): Promise<LargeValue> => {
      onLarge?.(parts);
      return fetchLarge(async (query, input) => (await pull(query, input, { known: "" })).value, queue, parts, 1);
    };
    while (!hasEnded) yield* await wholePage(ask, fetch).then(take);
  }
  return subscription(core, JOBS_SIGNATURE.name, options, items, atClose);
}
