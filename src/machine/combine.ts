/**
 * Several machines in one cluster.
 * @module
 */
import type { AnyMachine } from "./definition.ts";
import { checkMachines } from "./replicated.ts";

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
