/**
 * Decides whether an unsent command may move to a new session when the client's session is lost. It may not if the
 * client held something that ends with the session, such as a lock, because the command could rely on that. `Holds`
 * tracks whether the client holds any such thing.
 * @module
 */
import type { ClientService, SessionUse } from "../service.ts";

/** `machine` is missing if the client has not listed it. */
export function sessionUseOf(
  service: ClientService | undefined,
  machine: object | undefined,
  command: string,
  input: unknown,
): SessionUse {
  const { init, client, sessionEnded, notices } = Object(machine);
  // A user's machine may have the name of a built-in one, but has no methods.
  const isUsersMachine = init !== undefined && client?.methods === undefined;
  const use = service?.sessionUse(command, input, isUsersMachine);
  return use ?? (isUsersMachine && !(sessionEnded ?? notices) ? "none" : "holds");
}

/** What one client is using that ends with its session, such as a lock or the attempt of a job. */
export class Holds {
  readonly #sources: (() => boolean)[] = [];
  #open = 0;
  #interruptions = 0;
  /** The last session that was lost between a `begin` and its `end`. */
  lostIn: string | undefined;

  sessionLost(id: string): void {
    if (this.#open > 0) this.lostIn = id;
  }

  begin(): void {
    this.#open++;
  }

  end(): void {
    this.#open--;
    this.interrupt();
  }

  /** No call that has begun so far may outlive its session. */
  interrupt(): void {
    this.#interruptions++;
  }

  /** For holds that begin only with a reply, and so not while a command cannot be sent. */
  addSource(isHolding: () => boolean): void {
    this.#sources.push(isHolding);
  }

  /** Returns a test of whether nothing has been held since this call, or `undefined` if something is held now. */
  whileNone(): (() => boolean) | undefined {
    const count = this.#interruptions;
    return this.#isHolding ? undefined : () => this.#interruptions === count && !this.#isHolding;
  }

  get #isHolding(): boolean {
    return this.#open > 0 || this.#sources.some((isHolding) => isHolding());
  }
}
