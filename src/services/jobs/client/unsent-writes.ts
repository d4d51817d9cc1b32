/**
 * The writes of one handler or step that have not given their last command to the session, such as an upload. No run
 * repeats a recorded step or a done job, so a crash would lose a write that the record had overtaken. The client's
 * `WriteQueue` does not order these, because one job's upload would then hold up every job.
 * @module
 */
import type { ScopeWrites } from "../../common/scopes.ts";
import type { JobsConnection } from "./connection.ts";

export class UnsentWrites implements ScopeWrites {
  #writes: Set<Promise<void>> | undefined;

  begin(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    const writes = (this.#writes ??= new Set()).add(promise);
    return () => {
      writes.delete(promise);
      resolve();
    };
  }

  /** Resolves when the writes begun so far are sent or have failed. It is `undefined` if they are. */
  sent({ flushAdds }: JobsConnection): Promise<unknown> | undefined {
    if (this.#writes?.size) flushAdds();
    return this.#writes?.size ? Promise.all(this.#writes) : undefined;
  }
}
