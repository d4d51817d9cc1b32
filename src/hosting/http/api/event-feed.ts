/**
 * Reads the events of watch streams from the cluster. A stream's next event is read when its client has taken the
 * previous one. Streams at the same position of one prefix share the read, the batch and its encoding.
 * @module
 */
import type { ClientCore } from "../../../kernel/client/contract.ts";
import { toJson } from "../../../kernel/client/http/json.ts";
import { type KvWatchBatch, watch } from "../../../services/kv/client/watch.ts";
import type { KvChanges } from "../../../services/kv/history.ts";
import type { KvPage } from "../../../services/kv/pages.ts";
import { type EventHolder, EventMemory } from "./event-memory.ts";

/** A large event is encoded in pieces, as its readers ask for them, so that it never blocks the event loop. */
const PIECE_LENGTH = 32 * 1024;
/** The heap that an entry or a change takes in addition to its text. */
const ITEM_BYTES = 128;

export class EventFeed {
  readonly memory: EventMemory;
  readonly #timeoutMs: number;
  /** The events that are still being read, by position and prefix. */
  readonly #pending: Map<string, SharedEvent> = new Map();

  constructor(heapBytes: number, timeoutMs: number) {
    this.memory = new EventMemory(heapBytes);
    this.#timeoutMs = timeoutMs;
  }

  /**
   * The next event after a version, or a snapshot. The reader must `leave` it. `asServer` has the options that make a
   * read the server's, if the reader needs those.
   */
  join(
    reader: EventHolder,
    core: ClientCore,
    prefix: string,
    after: number | undefined,
    asServer?: object,
  ): SharedEvent {
    const key = `${asServer !== undefined} ${after} ${prefix}`;
    const forget = (): void => void (this.#pending.get(key) === event && this.#pending.delete(key));
    const event: SharedEvent =
      this.#pending.get(key) ??
      new SharedEvent(core, this.memory, { prefix, after, timeoutMs: this.#timeoutMs }, forget, asServer);
    // A snapshot is not shared, because one that has begun may lack a write that the new reader has seen.
    if (after !== undefined) this.#pending.set(key, event);
    event.readers.add(reader);
    return event;
  }
}

export class SharedEvent implements EventHolder {
  readonly readers: Set<EventHolder> = new Set();
  /** Resolves to the event's version, or to `undefined` if the node is stopping or all readers have left. */
  readonly ready: Promise<number | undefined>;
  /** The stream's position has advanced although nothing under its prefix has changed. */
  progress: number | undefined;
  readonly #memory: EventMemory;
  readonly #forget: () => void;
  readonly #abandoned = new AbortController();
  #isFirstPage = true;
  #unencoded: Iterator<string, void> | undefined;
  /** The pieces that have been encoded. A single reader needs each only once, so none is retained for it. */
  #pieces: (Uint8Array | undefined)[] = [];

  constructor(
    core: ClientCore,
    memory: EventMemory,
    options: { readonly prefix: string; readonly after: number | undefined; readonly timeoutMs: number },
    forget: () => void,
    asServer: object | undefined,
  ) {
    this.#memory = memory;
    this.#forget = forget;
    const pull: ClientCore["pull"] = (machine, query, input, own) =>
      this.#pullWithinMemory(core, [machine, query, input, { ...own, ...asServer }]);
    const onProgress = (version: number): void => {
      this.progress = version;
    };
    const { signal } = this.#abandoned;
    const batches = watch({ environment: core.environment, pull } as ClientCore, { ...options, onProgress, signal });
    this.ready = batches
      .next()
      .then(({ done, value }) => {
        if (done || signal.aborted) return undefined;
        this.#unencoded = piecesOf(value);
        return value.version;
      })
      .finally(() => {
        forget();
        void batches.return();
      });
  }

  /** Each reader asks for the pieces in order, once the event is ready. Returns `undefined` after the last one. */
  piece(index: number): Uint8Array | undefined {
    if (index < this.#pieces.length) return this.#pieces[index];
    const text = this.#unencoded?.next().value;
    if (text === undefined) return undefined;
    const piece = new TextEncoder().encode(text);
    this.#pieces.push(this.readers.size > 1 ? piece : undefined);
    return piece;
  }

  leave(reader: EventHolder): void {
    if (!this.readers.delete(reader) || this.readers.size > 0) return;
    this.#forget();
    this.#abandoned.abort();
    this.#unencoded = undefined;
    this.#pieces = [];
    this.#memory.release(this);
  }

  evictIfStalledSince(time: number): void {
    for (const reader of [...this.readers]) reader.evictIfStalledSince(time);
  }

  /**
   * The size of a page is known only once it has arrived. A page that does not fit in memory is dropped, and read again
   * when there is capacity.
   */
  async #pullWithinMemory(core: ClientCore, call: Parameters<ClientCore["pull"]>): ReturnType<ClientCore["pull"]> {
    let wait: Promise<void> | undefined;
    // The callback keeps the page out of this function's variables, which stay alive during the wait.
    const fitting = await core.pull(...call).then((pulled) => {
      const { entries, next, changes, partial }: Partial<KvPage & KvChanges> = Object(pulled.value);
      const items = entries ?? changes ?? [];
      if (items.length === 0 || this.#abandoned.signal.aborted) return pulled;
      const bytes = items.reduce(
        (sum, { key, value }) => sum + ITEM_BYTES + 2 * (key.length + (value?.length ?? 0)),
        0,
      );
      const isWhole = this.#isFirstPage && next === undefined && partial === undefined;
      this.#isFirstPage = false;
      if (this.#memory.tryReserve(this, bytes, isWhole)) return pulled;
      wait = this.#memory.waitFor(this, bytes, isWhole);
      return undefined;
    });
    return fitting ?? wait!.then(() => core.pull(...call));
  }
}

/** JSON has no raw line breaks, so users' text cannot start another event. */
function* piecesOf(batch: KvWatchBatch): Generator<string, void> {
  const { type, version } = batch;
  const [field, items] = batch.type === "snapshot" ? ["entries", batch.entries] : ["changes", batch.changes];
  let piece = `id: ${version}\nevent: ${type}\ndata: {"type":"${type}","version":${version},"${field}":[`;
  for (const [at, item] of items.entries()) {
    piece += `${at === 0 ? "" : ","}${JSON.stringify(toJson(item))}`;
    if (piece.length < PIECE_LENGTH) continue;
    yield piece;
    piece = "";
  }
  yield `${piece}]}\n\n`;
}
