/**
 * Decides whether an unsent command may move to a new session after the old one is lost. Some things end with a
 * session, such as locks. If the client held one, the command might rely on it, and so must not move. `Holds` tracks
 * whether the client holds any such thing.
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
  // A user's machine may have a built-in machine's name, but has no client methods.
  const isUsersMachine = init !== undefined && client?.methods === undefined;
  const use = service?.sessionUse(command, input, isUsersMachine);
  return use ?? (isUsersMachine && !(sessionEnded ?? notices) ? "none" : "holds");
}

/** Tracks whether a client holds anything that ends with its session, such as a lock. */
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

  /** Makes all earlier results of `whileNone` return false, so no call made so far moves to a new session. */
  interrupt(): void {
    this.#interruptions++;
  }

  /** Adds a test that is polled. It suits only holds that begin with a reply, as none begins during an outage. */
  addSource(isHolding: () => boolean): void {
    this.#sources.push(isHolding);
  }

  /** Returns a function that is true while nothing has been held since now; `undefined` if something is held now. */
  whileNone(): (() => boolean) | undefined {
    const count = this.#interruptions;
    return this.#isHolding ? undefined : () => this.#interruptions === count && !this.#isHolding;
  }

  get #isHolding(): boolean {
    return this.#open > 0 || this.#sources.some((isHolding) => isHolding());
  }
}
