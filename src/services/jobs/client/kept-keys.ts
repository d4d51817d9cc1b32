/**
 * The attempts that a closing worker has given up while their code still runs. The machine keeps their keys until the
 * worker no longer lists them.
 *
 * No other job of a kept key starts, so it cannot overlap the handler that still runs. The session outlasts `close` for
 * that purpose, except with `drainLocks: "release"`.
 * @module
 */
import { RELEASES } from "../../../kernel/client/accepting.ts";
import { hasCode } from "../../../kernel/protocol/errors.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import type { WorkInput } from "../machine/calls.ts";
import { MAX_BATCH } from "../machine/limits.ts";
import type { JobsConnection } from "./connection.ts";

export class KeptKeys {
  /** Set from the worker's leaving until it has freed the last key. Never rejects. */
  freed: Promise<void> | undefined;
  /** `undefined` until the first is added, so that most workers send no list. */
  #running: Set<bigint> | undefined;
  #onEnd: () => void;

  constructor(onEnd: () => void) {
    this.#onEnd = onEnd;
  }

  get tokens(): bigint[] | undefined {
    return this.#running && [...this.#running].slice(0, MAX_BATCH);
  }

  add(token: bigint, ended: Promise<unknown>): void {
    (this.#running ??= new Set()).add(token);
    void ended.then(() => {
      this.#running!.delete(token);
      this.#onEnd();
    });
  }

  /** The worker has left with this call, and the machine has kept the keys of `kept`. */
  left(connection: JobsConnection, session: SessionId, input: WorkInput, kept: readonly bigint[]): void {
    if (kept.length > 0) this.freed = this.#free(connection, session, input, kept).then(() => (this.freed = undefined));
  }

  async #free(
    { client, unchecked }: JobsConnection,
    session: SessionId,
    { queue, worker }: WorkInput,
    kept: readonly bigint[],
  ): Promise<void> {
    const options = { session, timeoutMs: Infinity, [RELEASES]: true };
    const stopListening = client.onSession(() => this.#onEnd());
    while (kept.length > 0 && client.session === session) {
      const keeps = kept.filter((token) => this.#running!.has(token));
      if (keeps.length === kept.length) {
        await new Promise<void>((resolve) => (this.#onEnd = resolve));
        continue;
      }
      const send = (): Promise<unknown> =>
        unchecked.work({ queue, worker, outcomes: [], take: 0, leave: true, keeps }, options);
      // `close` rejects the calls in progress once. After any other error, the machine's limit frees the key.
      await send()
        .catch((error) => hasCode(error, "Closed") && send())
        .catch(() => {});
      kept = keeps;
    }
    stopListening();
  }
}
