/**
 * Decides which unsent commands may outlive their session. Such a command then runs as if it had been made later, so
 * it must not rely on anything that ends with the session.
 * @module
 */
import { SYSTEM_MACHINE } from "../../protocol/machine-versions.ts";

/**
 * - `none`: the command means the same in every session.
 * - `bound`: the command's effect belongs to its session, as an ephemeral key does.
 * - `holds`: the command may also take something like a lock, which the client cannot see.
 */
type SessionUse = "none" | "bound" | "holds";

const KV_COMMANDS = ["put", "delete", "compareAndSet", "transact", "increment", "deletePrefix", "forgetFences"];
const WORKER_COMMANDS = ["work", "journal", "fire", "follow", "step"];

/** `machine` is missing if the client has not listed it. */
export function sessionUseOf(name: string, machine: object | undefined, command: string, input: unknown): SessionUse {
  if (name === "viewstampJobs") return WORKER_COMMANDS.includes(command) ? "bound" : "none";
  if (name === "locks" || (name === SYSTEM_MACHINE && command !== "commit")) return "bound";
  const { init, client, sessionEnded, notices } = Object(machine);
  // A user's machine may also be named `kv`, but has no methods.
  if (init !== undefined && client?.methods === undefined) return (sessionEnded ?? notices) ? "holds" : "none";
  if (name !== SYSTEM_MACHINE && !(name === "kv" && KV_COMMANDS.includes(command))) return "holds";
  const { writes, holding, outcome } = Object(input);
  const hasEphemeral = isEphemeral(input) || (Array.isArray(writes) && writes.some(isEphemeral));
  return hasEphemeral || holding?.length > 0 || outcome !== undefined ? "bound" : "none";
}

function isEphemeral(write: unknown): boolean {
  return (write as { readonly ephemeral?: unknown } | null | undefined)?.ephemeral === true;
}

/** The locks, leaderships and attempts of one client. A lock that is idle in the cache is not among them. */
export class Holds {
  readonly #sources: (() => boolean)[] = [];
  #open = 0;
  #interruptions = 0;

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
