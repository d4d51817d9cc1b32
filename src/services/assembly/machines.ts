/**
 * Which built-in machines a replica runs beside the ones that it was given.
 * @module
 */

import { chainOf } from "../../kernel/machine/definitions/chain.ts";
import { checkMachines } from "../../kernel/machine/definitions/combine.ts";
import type { AnyMachine } from "../../kernel/machine/definitions/definition.ts";
import { type Assembly, kernelMachine, SYSTEM_FLOOR } from "../../kernel/machine/system.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import type { MachineVersion } from "../../kernel/protocol/machine.ts";
import { JOB_CARRIER } from "../jobs/machine/carrier.ts";
import { JOBS_FLOOR } from "../jobs/machine/levels.ts";
import { viewstampJobs } from "../jobs/machine/machine.ts";
import { systemOfServices } from "./system.ts";

export function assemble(given: readonly AnyMachine[], guests: readonly AnyMachine[]): Assembly {
  const machines = withJobsIfNeeded(given);
  const passive = [...passiveMachines(machines), kernelMachine()];
  const floorVersions = floorVersionsOf([...machines, ...passive, ...guests]);
  return { machines, passive, system: systemOfServices(), floorVersions };
}

/** The given machines, those that they need, and the system machine. A lower `level` imitates an older release. */
export function withSystem(machines: AnyMachine | readonly AnyMachine[], level?: number): readonly AnyMachine[] {
  return [...withJobsIfNeeded(checkMachines(machines)), systemOfServices(level)];
}

/** Adds the jobs machine if a machine, in any of its versions, declares queues. */
function withJobsIfNeeded(machines: readonly AnyMachine[]): readonly AnyMachine[] {
  const adding = machines.flatMap(chainOf).find(({ queues }) => queues !== undefined);
  if (adding === undefined) return machines;
  const listed = machines.find(({ name }) => name === viewstampJobs.name);
  if (listed === undefined) return checkMachines([...machines, viewstampJobs]);
  if (isBuiltInJobs(listed)) return machines;
  const text = `machine "${adding.name}" has queues, which need the built-in viewstampJobs, not an extension or an older version`;
  throw new ViewstampError("InvalidOptions", text);
}

/**
 * A program with `locks` and `kv` can run beside `viewstamp serve`, and open its data. `serve` adds the jobs machine to
 * its cluster, so such a program must be able to run that machine too.
 */
function passiveMachines(machines: readonly AnyMachine[]): AnyMachine[] {
  const has = (name: string): boolean => machines.some((machine) => machine.name === name);
  return has("locks") && has("kv") && !has(viewstampJobs.name) ? [viewstampJobs] : [];
}

/** The system machine, and the jobs machine if it is among these, in the versions of `ROLLBACK_FLOOR`. */
function floorVersionsOf(machines: readonly AnyMachine[]): MachineVersion[] {
  return [...machines.filter(isBuiltInJobs).map(({ name }) => ({ name, version: JOBS_FLOOR })), SYSTEM_FLOOR];
}

/** A user's extension has the same name, but inherits version 1, which takes no part in commits. */
function isBuiltInJobs(machine: AnyMachine): boolean {
  const carrier = chainOf(machine).at(-1)?.commands[JOB_CARRIER.command];
  return machine.name === viewstampJobs.name && carrier?.operations !== undefined;
}
