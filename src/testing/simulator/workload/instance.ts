/**
 * The machines of one replica or reference copy, with access to their states.
 * @module
 */

import { chainOf } from "../../../kernel/machine/definitions/chain.ts";
import { checkMachines } from "../../../kernel/machine/definitions/combine.ts";
import type { AnyMachine } from "../../../kernel/machine/definitions/definition.ts";
import type { MachineFault, Parts } from "../../../kernel/machine/definitions/parts.ts";
import { Combination } from "../../../kernel/machine/replicated.ts";
import { rowsOf } from "../../../kernel/machine/tables/table.ts";
import { hasTables } from "../../../kernel/machine/tables/table-state.ts";
import { encodeValue } from "../../../kernel/protocol/codec/values.ts";
import { standingIn } from "../../../kernel/protocol/machine-versions.ts";
import { withSystem } from "../../../services/assembly/machines.ts";

export class Instance {
  readonly machine: Combination;
  readonly #definitions: readonly AnyMachine[];

  constructor(definitions: readonly AnyMachine[], trace: (fault: MachineFault) => void) {
    this.#definitions = definitions;
    this.machine = new Combination(checkMachines(withSystem(definitions)), { trace });
  }

  /** Whether an edited definition runs an older version, and so may give other results than the old code. */
  get standsIn(): boolean {
    return standingIn(this.machine.build.edits, this.machine.versions).length > 0;
  }

  get states(): ReadonlyMap<string, object> {
    return new Map(this.#definitions.map(({ name }) => [name, this.machine.stateOf(name) as object]));
  }

  /** What a snapshot of each machine holds. */
  values(): unknown[][] {
    return this.#definitions.map((definition) => this.#valuesOf(definition));
  }

  /** The encodings of those values. That of a plain state also tells which of its objects are the same. */
  encoded(): Uint8Array[] {
    return this.#definitions.flatMap((definition) => {
      const plain = this.machine.plainStateOf(definition.name);
      return plain ? [...plain.encoded()] : this.#valuesOf(definition).map((value) => encodeValue(value));
    });
  }

  #valuesOf(definition: AnyMachine): unknown[] {
    const { name, snapshot } = this.#running(definition);
    const state = this.machine.stateOf(name) as object;
    if (snapshot === undefined) return [hasTables(state) ? withMaps(state) : state];
    const values: unknown[] = [];
    const slices = snapshot(state);
    for (let next = slices.next(); next.done !== true; next = slices.next()) values.push(next.value);
    return values;
  }

  /** The parts of the version that runs. */
  #running(definition: AnyMachine): Parts {
    const version = this.machine.versions.find(({ name }) => name === definition.name)?.version;
    return chainOf(definition).find((parts) => parts.version === version) as Parts;
  }
}

/** Replaces tables with maps, so that a difference between two states names the row. */
function withMaps(state: object): object {
  return Object.fromEntries(
    Object.entries(state).map(([name, value]) => [name, rowsOf(value) ? new Map(value) : value]),
  );
}
