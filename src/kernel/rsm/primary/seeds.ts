/**
 * Decides when a primary appends a secret seed to the log. Machines derive their random numbers from that seed, so all
 * replicas compute the same numbers, and no client can predict them (docs/internals/machines.md#random-numbers).
 * @module
 */
import { encodeSeed } from "../../protocol/codec/seed-body.ts";
import type { MachineVersion } from "../../protocol/machine.ts";
import { hasFeature } from "../../protocol/machine-versions.ts";
import { derivedKey } from "../../util/secret-random.ts";
import type { Uses } from "../components.ts";

export class Seeds {
  readonly #node: Uses<"state">;
  readonly #vid: number;
  readonly #append: (body: Uint8Array, now: number) => void;
  #isLogged = false;

  constructor(node: Uses<"state">, vid: number, append: (body: Uint8Array, now: number) => void) {
    this.#node = node;
    this.#vid = vid;
    this.#append = append;
  }

  /** Call before the view appends any entry that runs a handler. */
  log(now: number): void {
    if (!this.#isLogged) this.#isLogged = this.#logFor(this.#node.state.versions, now);
  }

  /**
   * The upgrade's migrations need the seed, as do commands appended before the upgrade is executed. `log` appends the
   * seed again after the upgrade, because a learner on an older release may have ignored this entry.
   */
  logBeforeUpgrade(to: readonly MachineVersion[], now: number): void {
    if (!this.#isLogged) this.#logFor(to, now);
  }

  #logFor(versions: readonly MachineVersion[], now: number): boolean {
    const { state, entropy } = this.#node;
    if (state.machine.build.users.length === 0 || !hasFeature(versions, "secretSeeds")) return false;
    this.#append(encodeSeed(derivedKey(entropy, this.#vid)), now);
    return true;
  }
}
