/**
 * Provides `combine`, which lists several machines for one cluster, and checks such a list.
 * @module
 */
import { ViewstampError } from "../../protocol/errors.ts";
import { compareIds } from "../../protocol/view.ts";
import { isMachine } from "./define.ts";
import type { AnyMachine } from "./definition.ts";

/**
 * Lists the machines that a cluster runs side by side, for the `machines` option of replicas and clients. Their names
 * must be unique. The order does not matter.
 *
 * @example
 * ```ts
 * import * as v from "valibot";
 * import { combine, defineMachine, query, startCluster } from "viewstamp";
 * import { kv } from "viewstamp/kv";
 *
 * const empty = defineMachine({
 *   name: "empty",
 *   version: 1,
 *   init: () => ({}),
 *   commands: {},
 *   queries: { size: query(v.undefined(), () => 0) },
 * });
 *
 * await using cluster = await startCluster({ nodes: 3, machines: combine(empty, kv) });
 * const client = await cluster.connect();
 * await client.kv.put({ key: "greeting", value: "hello" });
 * ```
 *
 * @throws {ViewstampError} `InvalidOptions` for an empty list, a value that is not a machine, or a duplicate name
 */
export function combine<const Machines extends readonly AnyMachine[]>(...machines: Machines): Machines {
  checkMachines(machines);
  return machines;
}

/**
 * Validates the machines of a cluster and returns them sorted by name.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function checkMachines(machines: AnyMachine | readonly AnyMachine[]): readonly AnyMachine[] {
  const list: readonly unknown[] = Array.isArray(machines) ? machines : [machines];
  if (list.length === 0) throw new ViewstampError("InvalidOptions", "a cluster needs at least one machine");
  const names = new Set<string>();
  const checked = list.map((machine) => {
    if (!isMachine(machine)) throw new ViewstampError("InvalidOptions", "a machine must be created with defineMachine");
    if (names.has(machine.name))
      throw new ViewstampError(
        "InvalidOptions",
        `there are two machines named "${machine.name}"; names must be unique`,
      );
    names.add(machine.name);
    return machine;
  });
  return checked.sort((a, b) => compareIds(a.name, b.name));
}
