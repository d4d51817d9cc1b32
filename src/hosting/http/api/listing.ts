/**
 * The reply to a listing of keys. Each page is encoded as it arrives, so the node counts the reply's real size, and
 * holds it outside the heap. JSON can take six times the size of a text.
 * @module
 */
import { toJson } from "../../../kernel/client/http/json.ts";
import type { Call } from "../../../kernel/protocol/calls.ts";
import { type HttpReply, jsonReply } from "../../../kernel/protocol/http.ts";
import { everyPage, lacksLimit, tooLargeListing } from "../../../services/kv/client/whole.ts";
import type { KvList, KvPage } from "../../../services/kv/pages.ts";
import { type ApiCaller, cancelledError } from "./caller.ts";
import { countedStream } from "./counted-stream.ts";
import { concatenated } from "./request.ts";

const UTF_8 = new TextEncoder();

/** A larger reply stays counted until the caller has read it, so that slow readers do not evict each other. */
const MAX_UNSTREAMED_BYTES = 1 << 20;
/** A listing that outgrows this share of the requests' memory starts again in its turn, and waits with nothing. */
const CONCURRENT_SHARE = 1 / 16;

type Pieces = Uint8Array<ArrayBuffer>[];

export async function listingReply(caller: ApiCaller, call: Call): Promise<HttpReply> {
  const input = call.input as KvList;
  const read = async (page: KvList): Promise<KvPage> => {
    if (caller.request.isAborted) throw cancelledError();
    return (await caller.ask({ ...call, input: page })) as KvPage;
  };
  if (!lacksLimit(input)) return jsonReply(toJson(await read(input)));
  const maxBytes = caller.reservableBytes;
  const encode = (limit: number): Promise<Pieces | undefined> => encoded(caller, everyPage(read, input), limit);
  const short = await encode(Math.min(maxBytes * CONCURRENT_SHARE, caller.isInBatch ? MAX_UNSTREAMED_BYTES : Infinity));
  // A batch defers a read without a body, which then comes again alone.
  if (short === undefined && caller.isInBatch) return { status: 200, headers: {}, body: null };
  const pieces = short ?? (await caller.upstream.requestMemory.inTurn(() => encode(maxBytes)));
  // `Overloaded` would invite retries of a listing that can never fit.
  if (pieces === undefined) throw tooLargeListing(`${maxBytes} bytes as JSON, the most that this node's heap allows`);
  const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
  const headers = { "content-type": "application/json", "content-length": `${length}` };
  // The server discards the body of a HEAD response without cancelling it.
  if (caller.request.method === "HEAD") return { status: 200, headers, body: null };
  const body = length > MAX_UNSTREAMED_BYTES ? streamOf(pieces, caller) : concatenated(pieces, length);
  return { status: 200, headers, body };
}

/** Returns `undefined`, with nothing reserved, if the reply has more than `maxBytes`. */
async function encoded(
  caller: ApiCaller,
  pages: AsyncIterable<KvPage["entries"]>,
  maxBytes: number,
): Promise<Pieces | undefined> {
  const pieces: Pieces = [];
  let length = 0;
  for await (const text of textsOf(pages)) {
    const piece = UTF_8.encode(text);
    if (length + piece.length > maxBytes) return void caller.unreserve(length);
    caller.reserve(piece.length);
    length += piece.length;
    pieces.push(piece);
  }
  return pieces;
}

async function* textsOf(pages: AsyncIterable<KvPage["entries"]>): AsyncGenerator<string, void, undefined> {
  yield '{"entries":[';
  let separator = "";
  for await (const entries of pages) {
    if (entries.length === 0) continue;
    yield separator + JSON.stringify(toJson(entries)).slice(1, -1);
    separator = ",";
  }
  yield "]}";
}

function streamOf(pieces: Uint8Array[], caller: ApiCaller): ReadableStream<Uint8Array> {
  return countedStream(caller, {
    next: () => pieces.shift() as Uint8Array,
    isOver: () => pieces.length === 0,
    drop: () => void pieces.splice(0),
  });
}
