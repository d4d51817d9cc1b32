/**
 * Exports the whole state for `viewstamp snapshot save`. An export is linearizable, and shows the state as of its
 * start. Each chunk is produced when the client asks for it.
 * @module
 */
import type { ClientMessage } from "../../protocol/client-messages.ts";
import type { Viewstamp } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";

type Dependencies = Uses<"state">;

/** Bounded, because each export retains the old values of whatever changes meanwhile. */
const MAX_EXPORTS = 4;

/** An export is dropped when its client has asked for no chunk for this long. */
const MAX_IDLE_MS = 300_000;

interface Export {
  readonly at: Viewstamp;
  readonly chunks: Iterator<Uint8Array>;
  /** The index of the next chunk to send. */
  next: number;
  /** The first tick after the latest chunk. */
  idleSince?: number | undefined;
}

export class StateExports {
  readonly #node: Dependencies;
  readonly #byClient: Map<number, Export> = new Map();
  /** The connected clients that have asked for an export. */
  readonly #requesters: Set<number> = new Set();

  constructor(node: Dependencies) {
    this.#node = node;
  }

  /** The export begins after the next confirmation round. */
  asked(client: number): void {
    this.#requesters.add(client);
  }

  /** Also prevents a pending export from beginning, because no client would ever finish it. */
  clientGone(client: number): void {
    this.#requesters.delete(client);
    this.#forget(client);
  }

  /** A client has one export at a time. A new export replaces the old export. */
  begin(client: number, xid: number): void {
    if (!this.#requesters.has(client)) return;
    this.#forget(client);
    if (this.#byClient.size >= MAX_EXPORTS) {
      return this.#node.output.decline(
        client,
        xid,
        "OVERLOADED",
        `${MAX_EXPORTS} backups are already in progress; try again later`,
      );
    }
    const { state } = this.#node;
    const chunks = attempt(() => state.snapshot());
    if (chunks === undefined) return this.#failed(client, xid);
    const begun = { at: state.applied, chunks, next: 0 };
    this.#byClient.set(client, begun);
    this.#node.output.path("copyBegun");
    return this.#sendChunk(client, xid, begun);
  }

  next(client: number, { xid, next }: Extract<ClientMessage, { type: "copy" }>): void {
    const begun = this.#byClient.get(client);
    if (begun?.next === next) return this.#sendChunk(client, xid, begun);
    return this.#node.output.decline(
      client,
      xid,
      "INVALID",
      `chunk ${next} is not the next chunk of a backup in progress`,
    );
  }

  tick(now: number): void {
    for (const [client, begun] of this.#byClient) {
      begun.idleSince ??= now;
      if (now - begun.idleSince > MAX_IDLE_MS) this.#forget(client);
    }
  }

  #forget(client: number): void {
    const begun = this.#byClient.get(client);
    this.#byClient.delete(client);
    attempt(() => begun?.chunks.return?.());
  }

  #sendChunk(client: number, xid: number, begun: Export): void {
    const chunk = attempt(() => begun.chunks.next());
    this.#node.output.push({ type: "measure", work: "copy" });
    if (chunk === undefined) return this.#failed(client, xid);
    const { at, next: index } = begun;
    const isEnd = chunk.done === true;
    const body = isEnd ? new Uint8Array(0) : (chunk.value as Uint8Array);
    begun.next++;
    begun.idleSince = undefined;
    if (isEnd) this.#forget(client);
    return this.#node.output.answer(client, { type: "copied", xid, at, index, isEnd, body });
  }

  #failed(client: number, xid: number): void {
    this.#forget(client);
    this.#node.output.decline(
      client,
      xid,
      "INVALID",
      "a machine could not take its snapshot; the primary's log output has the error",
    );
  }
}

/** Returns `undefined` if the machine throws, which must not halt the replica. The error is already reported. */
function attempt<Result>(part: () => Result): Result | undefined {
  try {
    return part();
  } catch {
    return undefined;
  }
}
