/**
 * Describes the machines that the cluster runs, from the serving node's status and definitions.
 * @module
 */
import type { AnyMachine } from "../../machine/definition.ts";
import type { MachineRow } from "./api.ts";
import type { Caller } from "./caller.ts";

export async function listMachines(caller: Caller): Promise<MachineRow[]> {
  const { machines, gauges = [] } = (await caller.inspect()).status;
  return machines.map(({ name, version, able }) => {
    const newest = caller.node.machines.find((one) => one.name === name);
    const definition = definitionOf(newest, version);
    const own = gauges.flatMap((gauge) =>
      gauge.name.startsWith(`${name}.`) ? { ...gauge, name: gauge.name.slice(name.length + 1) } : [],
    );
    return {
      name,
      version,
      newestVersion: able.at(-1) ?? version,
      bytes: own.find((gauge) => gauge.name === "state_bytes")?.value,
      // A histogram's buckets are of use only to Prometheus.
      gauges: own.filter((gauge) => gauge.name !== "state_bytes" && !gauge.name.includes(".le.")),
      commands: Object.keys(definition?.commands ?? {}),
      queries: Object.keys(definition?.queries ?? {}),
    };
  });
}

function definitionOf(machine: AnyMachine | undefined, version: number): AnyMachine | undefined {
  return machine === undefined || machine.version === version ? machine : definitionOf(machine.previous, version);
}
