/**
 * Computes a digest of a replica's whole state, so that `viewstamp status --verify` can compare the replicas. All
 * replicas must digest the state at the same log index. So the CLI names a session and then ends it, and each replica
 * starts its digest at that session's `end` entry. The digest is computed in slices while execution continues.
 * @module
 */
import type { AskDigest, RefusalCode } from "../../protocol/client-messages.ts";
import type { Entry } from "../../protocol/entry.ts";
import { sameViewstamp } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import { StateDigest } from "../state/state-chunks.ts";

type Dependencies = Uses<"state" | "results">;

/** Bounded, because each digest in progress retains the old values of whatever changes meanwhile. */
const MAX_DIGESTS = 2;

interface DigestTask {
  readonly asked: AskDigest;
  running?: { readonly seqno: number; readonly chunks: Iterator<Uint8Array>; readonly digest: StateDigest };
}

export class Digests {
  readonly #node: Dependencies;
  readonly #byClient: Map<number, DigestTask> = new Map();

  constructor(node: Dependencies) {
    this.#node = node;
  }

  asked(client: number, asked: AskDigest): void {
    this.#forget(client);
    if (this.#byClient.size >= MAX_DIGESTS) {
      this.#decline(client, asked, "OVERLOADED", `${MAX_DIGESTS} comparisons are already in progress; try again later`);
    } else {
      this.#byClient.set(client, { asked });
    }
  }

  clientGone(client: number): void {
    this.#forget(client);
  }

  #forget(client: number): void {
    const task = this.#byClient.get(client);
    this.#byClient.delete(client);
    try {
      task?.running?.chunks.return?.();
    } catch {
      // The machine's runner has already reported the error.
    }
  }

  executed({ kind, session, seqno }: Entry): void {
    if (kind !== "end") return;
    const { state } = this.#node;
    for (const [client, task] of this.#byClient) {
      if (task.running !== undefined || !sameViewstamp(task.asked.endOf, session)) continue;
      this.#attempt(client, task, () => {
        task.running = { seqno, chunks: state.snapshot(), digest: new StateDigest(state.machine.build.digester()) };
        this.#node.scheduler.requestContinue();
      });
    }
  }

  /**
   * Refuses the requests whose entry this replica will not execute, because the replica has diverged or a snapshot has
   * skipped the entry.
   */
  tick(): void {
    const { results, state } = this.#node;
    for (const [client, { asked, running }] of this.#byClient) {
      const isPast = state.appliedSeqno >= asked.endOf.seqno && state.sessions.get(asked.endOf) === undefined;
      if (running !== undefined || !(results.isDiverged || isPast)) continue;
      const why = results.isDiverged ? "has diverged and is not repaired yet" : "has passed that log index";
      this.#decline(client, asked, "BUSY", `this replica ${why}`);
    }
  }

  /** Hashes one chunk of each digest in progress. */
  continued(): void {
    for (const [client, task] of this.#byClient) this.#attempt(client, task, () => this.#advance(client, task));
  }

  #advance(client: number, { asked, running }: DigestTask): void {
    if (running === undefined) return;
    const { output } = this.#node;
    const chunk = running.chunks.next();
    output.push({ type: "measure", work: "copy" });
    if (chunk.done !== true) {
      running.digest.chunk(chunk.value);
      this.#node.scheduler.requestContinue();
      return;
    }
    this.#forget(client);
    output.answer(client, { type: "digest", xid: asked.xid, seqno: running.seqno, ...running.digest.finish() });
  }

  /** Declines the request if a machine fails to produce its snapshot, instead of halting the replica. */
  #attempt(client: number, { asked }: DigestTask, work: () => void): void {
    try {
      work();
    } catch {
      const text = "a machine could not take its snapshot; the node's log output has the error";
      this.#decline(client, asked, "INVALID", text);
    }
  }

  #decline(client: number, { xid }: AskDigest, code: RefusalCode, text: string): void {
    this.#forget(client);
    this.#node.output.decline(client, xid, code, text);
  }
}
