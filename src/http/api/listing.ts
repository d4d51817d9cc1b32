/**
 * The reply to a listing of keys. Each page is encoded as it arrives, so the node counts the reply's real size, and
 * holds it outside the heap. JSON can take six times the size of a text.
 * @module
 */
import { toJson } from "../../client/http/json.ts";
import { everyPage, lacksLimit, tooLargeListing } from "../../kv/client/whole.ts";
import type { KvList, KvPage } from "../../kv/pages.ts";
import type { Call } from "../../protocol/calls.ts";
import { type HttpReply, jsonReply } from "../../protocol/http.ts";
import type { ApiCaller } from "./caller.ts";
import { countedStream } from "./counted-stream.ts";
import { concatenated } from "./request.ts";

const UTF_8 = new TextEncoder();

/** A larger reply stays counted until the caller has read it, so that slow readers do not evict each other. */
const MAX_UNSTREAMED_BYTES = 1 << 20;

export async function listingReply(caller: ApiCaller, call: Call): Promise<HttpReply> {
  const input = call.input as KvList;
  const read = (page: KvList): Promise<KvPage> => caller.ask({ ...call, input: page }) as Promise<KvPage>;
  if (!lacksLimit(input)) return jsonReply(toJson(await read(input)));
  const maxBytes = caller.reservableBytes;
  const pieces: Uint8Array<ArrayBuffer>[] = [];
  let length = 0;
  const append = (text: string): void => {
    const piece = UTF_8.encode(text);
    length += piece.length;
    // `Overloaded` would invite retries of a listing that can never fit.
    if (length > maxBytes) throw tooLargeListing(`${maxBytes} bytes as JSON, the most that this node's heap allows`);
    caller.reserve(piece.length);
    pieces.push(piece);
  };
  append('{"entries":[');
  for await (const entries of everyPage(read, input))
    if (entries.length > 0) append(`${pieces.length > 1 ? "," : ""}${JSON.stringify(toJson(entries)).slice(1, -1)}`);
  append("]}");
  const headers = { "content-type": "application/json", "content-length": `${length}` };
  // The server discards the body of a HEAD response without cancelling it.
  if (caller.request.method === "HEAD") return { status: 200, headers, body: null };
  const body = length > MAX_UNSTREAMED_BYTES ? streamOf(pieces, caller) : concatenated(pieces, length);
  return { status: 200, headers, body };
}

function streamOf(pieces: Uint8Array[], caller: ApiCaller): ReadableStream<Uint8Array> {
  return countedStream(caller, {
    next: () => pieces.shift() as Uint8Array,
    isOver: () => pieces.length === 0,
    drop: () => void pieces.splice(0),
  });
}
