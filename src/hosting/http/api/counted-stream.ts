/**
 * The body of a reply whose memory stays counted until the caller has read it or has gone.
 * @module
 */
import { type ApiCaller, cancelledError } from "./caller.ts";

export interface Pieces {
  next(): Uint8Array | Promise<Uint8Array>;
  /** Whether `next` has given the last piece. */
  isOver(): boolean;
  /** Frees the pieces that have not been read. */
  drop(): void;
}

export function countedStream(caller: ApiCaller, pieces: Pieces): ReadableStream<Uint8Array> {
  const { signal } = caller.request;
  let release: (() => void) | undefined = caller.hold();
  const end = (): void => {
    signal.removeEventListener("abort", end);
    pieces.drop();
    release?.();
    release = undefined;
  };
  signal.addEventListener("abort", end);
  if (signal.aborted) end();
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    const piece = release && (await pieces.next());
    if (piece === undefined || release === undefined) return controller.error(cancelledError());
    controller.enqueue(piece);
    if (!pieces.isOver()) return;
    end();
    controller.close();
  };
  return new ReadableStream({ pull, cancel: end }, { highWaterMark: 0 });
}
