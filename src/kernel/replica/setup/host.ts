/**
 * Defines `Host`: what a node gets from the code that starts it, namely the built-in services and facts about the
 * process, such as its memory. `BARE_HOST` has defaults without any service.
 * @module
 */
import type { Security } from "../../auth/security.ts";
import { chainOf } from "../../machine/definitions/chain.ts";
import type { AnyMachine } from "../../machine/definitions/definition.ts";
import { type Assembly, kernelMachine, SYSTEM_FLOOR } from "../../machine/system.ts";
import type { ViewstampError } from "../../protocol/errors.ts";
import { KERNEL_MACHINE } from "../../protocol/machine-versions.ts";
import { invalidOption, missingTransport } from "../../protocol/option-checks.ts";
import type { Transport } from "../../protocol/transport.ts";
import type { HostUptime } from "../uptime-watch.ts";

export interface Host {
  /** @throws {ViewstampError} `InvalidOptions` */
  readonly assemble: (machines: readonly AnyMachine[], passive: readonly AnyMachine[]) => Assembly;
  /** Called if the options have no `transport`. */
  readonly defaultTransport: () => Transport;
  /** The heap limit, from which the node's default limits are derived. */
  readonly heapBytes: number;
  /** The memory of the host or container. */
  readonly memoryBytes: number;
  /** See `ReplicaSetup.runtime`. */
  readonly runtime: string;
  /** See `CoreOptions.isWatched`. */
  readonly isWatched?: boolean;
  /** `undefined` without a secret. */
  readonly security?: Security | undefined;
  /** Users' machines that run only if the cluster has them already. */
  readonly passive?: readonly AnyMachine[];
  readonly maxOpenFiles?: number | undefined;
  readonly uptime?: HostUptime | undefined;
  /** See `NodeStatus.thread`. */
  readonly thread?: string | undefined;
  /** See `ReplicaSetup.wrote`. */
  readonly wrote?: ((bytes: number) => void) | undefined;
}

export const BARE_HOST: Host = {
  assemble(machines) {
    const adding = machines.flatMap(chainOf).find(({ queues }) => queues !== undefined);
    if (adding !== undefined) throw needsServices(adding.name, "has queues");
    const floorVersions = [{ ...SYSTEM_FLOOR, name: KERNEL_MACHINE }];
    return { machines, passive: [], system: kernelMachine(), floorVersions };
  },
  defaultTransport: missingTransport,
  heapBytes: 2 ** 31,
  memoryBytes: 2 ** 32,
  runtime: "unknown",
};

export function needsServices(machine: string, reason: string): ViewstampError {
  const text = `machine "${machine}" ${reason}, which viewstamp/kernel cannot run: use open, or the startReplica of "viewstamp"`;
  return invalidOption("machine", text);
}
