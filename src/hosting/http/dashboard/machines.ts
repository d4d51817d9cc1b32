/**
 * Describes the machines that the cluster runs, from the serving node's status and definitions.
 * @module
 */

import { listTables, readRows } from "../../../kernel/client/admin/tables.ts";
import { isBuiltIn } from "../../../kernel/machine/definitions/built-in.ts";
import { definitionsOf } from "../../../kernel/machine/definitions/chain.ts";
import type { AnyMachine } from "../../../kernel/machine/definitions/definition.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { Calls, MachineRow } from "./api.ts";
import type { Caller } from "./caller.ts";

export async function listMachines(caller: Caller): Promise<MachineRow[]> {
  const { machines, gauges = [], costs = [] } = (await caller.inspect()).status;
  // A node that cannot answer queries still describes its machines.
  const tables = caller.may("admin") ? await listTables(caller.query.bind(caller)).catch(() => []) : [];
  return machines.map(({ name, version }) => {
    const newest = caller.node.machines.find((one) => one.name === name);
    const definition = definitionOf(newest, version);
    const own = gauges.flatMap((gauge) =>
      gauge.name.startsWith(`${name}.`) ? { ...gauge, name: gauge.name.slice(name.length + 1) } : [],
    );
    return {
      name,
      version,
      hidesCosts: newest !== undefined && !isBuiltIn(newest) && !costs.some(({ machine }) => machine === name),
      bytes: own.find((gauge) => gauge.name === "state_bytes")?.value,
      // A histogram's buckets are of use only to Prometheus.
      gauges: own.filter((gauge) => gauge.name !== "state_bytes" && !gauge.name.includes(".le.")),
      commands: Object.keys(definition?.commands ?? {}),
      queries: Object.keys(definition?.queries ?? {}),
      tables: tables.filter(({ machine }) => machine === name),
    };
  });
}

export async function listRows(caller: Caller, search: Calls["rows"][0]): Promise<Calls["rows"][1]> {
  caller.require("admin");
  const ask = caller.query.bind(caller);
  const found = (await listTables(ask)).find(
    ({ machine, table }) => machine === search.machine && table === search.table,
  );
  if (found === undefined) throw new ViewstampError("InvalidInput", "the table does not exist");
  return await readRows(ask, found, search);
}

function definitionOf(machine: AnyMachine | undefined, version: number): AnyMachine | undefined {
  return (
    machine && definitionsOf(machine).find((one) => (one.since ?? one.version) <= version && version <= one.version)
  );
}
