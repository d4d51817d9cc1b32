/**
 * Copies of the whole state for operators. One is begun where a linearizable query would be answered, and stays as the
 * state was then; its chunks are made as the client asks for them, one in a frame.
 * @module
 */
import type { ClientMessage } from "../../protocol/client-messages.ts";
import type { Viewstamp } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";

type Dependencies = Uses<"state">;

/** Each keeps what changes since it was begun in memory twice. */
const MOST_COPIES = 4;

interface Begun {
  readonly at: Viewstamp;
  readonly chunks: Iterator<Uint8Array>;
  /** The chunk to be given next. */
  next: number;
}

export class StateExports {
  readonly #node: Dependencies;
  readonly #byClient: Map<number, Begun> = new Map();
  /** Clients that are still there since they asked for one. */
  readonly #askers: Set<number> = new Set();

  constructor(node: Dependencies) {
    this.#node = node;
  }

  /** It will be begun when a read would be answered. */
  asked(client: number): void {
    this.#askers.add(client);
  }

  /** Nobody would ever ask for the rest of a copy that is begun after this. */
  clientGone(client: number): void {
    this.#askers.delete(client);
    this.#forget(client);
  }

  /** A client has one at a time: a new one replaces it. */
  begin(client: number, xid: number): void {
    if (!this.#askers.has(client)) return;
    this.#forget(client);
    if (this.#byClient.size >= MOST_COPIES) {
      return this.#node.output.decline(
        client,
        xid,
        "OVERLOADED",
        `${MOST_COPIES} backups are already in progress; try again later`,
      );
    }
    const { state } = this.#node;
    const chunks = attempt(() => state.snapshot());
    if (chunks === undefined) return this.#failed(client, xid);
    const begun = { at: state.applied, chunks, next: 0 };
    this.#byClient.set(client, begun);
    this.#node.output.path("copyBegun");
    return this.#give(client, xid, begun);
  }

  next(client: number, { xid, next }: Extract<ClientMessage, { type: "copy" }>): void {
    const begun = this.#byClient.get(client);
    if (begun?.next === next) return this.#give(client, xid, begun);
    return this.#node.output.decline(
      client,
      xid,
      "INVALID",
      `chunk ${next} is not the next chunk of a backup in progress`,
    );
  }

  #forget(client: number): void {
    const begun = this.#byClient.get(client);
    this.#byClient.delete(client);
    attempt(() => begun?.chunks.return?.());
  }

  #give(client: number, xid: number, begun: Begun): void {
    const chunk = attempt(() => begun.chunks.next());
    this.#node.output.push({ type: "measure", work: "copy" });
    if (chunk === undefined) return this.#failed(client, xid);
    const { at, next: index } = begun;
    const isEnd = chunk.done === true;
    const body = isEnd ? new Uint8Array(0) : (chunk.value as Uint8Array);
    begun.next++;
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

/** A machine that cannot make its snapshot is no reason to stop the replica; its runner has told of it. */
function attempt<Result>(part: () => Result): Result | undefined {
  try {
    return part();
  } catch {
    return undefined;
  }
}
