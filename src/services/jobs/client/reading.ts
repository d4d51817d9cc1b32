/**
 * Follows a job's stream to its end, as a live query.
 * @module
 */
import type { ClientCore, LiveOptions } from "../../../kernel/client/contract.ts";
import { type AtClose, type Puller, subscription } from "../../../kernel/client/live.ts";
import { encodeReply } from "../../../kernel/protocol/calls.ts";
import { fingerprintOf } from "../../../kernel/protocol/fingerprint.ts";
import type { StreamEvent } from "../machine/calls.ts";
import { JOBS_SIGNATURE } from "../machine/signature.ts";
import type { ReadInput, StreamPage } from "../machine/stream-calls.ts";
import { eventsOf } from "./stream-events.ts";

/** Yields what `itemsOf` makes of each page's events. It asks for a page only when the last has been taken. */
export function readStream<Item>(
  core: ClientCore,
  { queue, id, after }: ReadInput,
  options: LiveOptions,
  itemsOf: (events: StreamEvent[]) => Iterable<Item>,
  atClose?: AtClose,
): AsyncGenerator<Item, void, undefined> {
  const known = fingerprintOf(encodeReply({ type: "ok", value: undefined }));
  async function* items(pull: Puller): AsyncGenerator<Item> {
    let position = after;
    let hasEnded = false;
    // The page stays out of the generator's variables, which a slow reader keeps alive.
    const take = ({ value }: { readonly value: unknown }): Iterable<Item> => {
      const events = eventsOf(value as StreamPage);
      position = events.at(-1)!.position;
      hasEnded = events.at(-1)!.end !== undefined;
      return itemsOf(events);
    };
    while (!hasEnded) yield* await pull("read", { queue, id, after: position }, { known }).then(take);
  }
  return subscription(core, JOBS_SIGNATURE.name, options, items, atClose);
}
