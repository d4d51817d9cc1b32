/**
 * Validates the options of a replica and fills in the defaults.
 * @module
 */
import { refuseExposure } from "../../auth/exposure.ts";
import { lowestCallVersion } from "../../machine/definitions/call-version.ts";
import { checkMachines } from "../../machine/definitions/combine.ts";
import type { AnyMachine } from "../../machine/definitions/definition.ts";
import type { MachineFault } from "../../machine/definitions/parts.ts";
import { replicated } from "../../machine/replicated.ts";
import { withoutSystem } from "../../protocol/machine-versions.ts";
import { invalidOption } from "../../protocol/option-checks.ts";
import { systemEnvironment, warn } from "../../time/environment.ts";
import { MachineChecks } from "../checks/machine-checks.ts";
import { type Address, DRIVER_LIMITS, notifyObserver, type ReplicaSetup } from "../contract.ts";
import { realCoreFactory } from "../core-factory.ts";
import { withinOpenFiles } from "../net/connection-limits.ts";
import { coreOptionsOf } from "./core-options.ts";
import { faultText } from "./fault-text.ts";
import type { Host } from "./host.ts";
import { driverMemoryDefaults } from "./memory-defaults.ts";
import { addressesOf, checkDialed, checkShape, type ReplicaOptions, withStandardAddresses } from "./options.ts";

/**
 * Returns the validated options, with defaults filled in.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function setupOn(host: Host, given: ReplicaOptions): ReplicaSetup {
  const { security, maxOpenFiles, heapBytes, memoryBytes, passive: guests = [] } = host;
  const options = withStandardAddresses(given, host.defaultTransport);
  checkShape(options);
  if (options.secret !== undefined && security === undefined)
    throw invalidOption("secret", "only startReplica takes a secret: an in-process cluster has no network to protect");
  const { cluster, machine, machines, storage, transport = host.defaultTransport(), observer } = options;
  const { own, listen, advertise } = addressesOf(options);
  checkDialed(options, transport);
  const isLocalOnly = security === undefined && options.allowAnonymous !== true;
  if (isLocalOnly) refuseExposure([listen, own, advertise], transport.sharesServer);
  if ((machine === undefined) === (machines === undefined))
    throw invalidOption("machine", "give exactly one of the options machine and machines");
  const assembly = host.assemble(checkMachines(machines ?? (machine as AnyMachine)), guests);
  const { machines: all, system, floorVersions } = assembly;
  const listed = Object.entries(cluster).map(([id, url]): Address => ({ id, url }));
  const core = coreOptionsOf(options, listed.length, heapBytes, memoryBytes);
  const defaults = driverMemoryDefaults(heapBytes);
  const trace = (fault: MachineFault): void => notifyObserver(observer, { event: "warning", text: faultText(fault) });
  const report = observer ? (text: string): void => notifyObserver(observer, { event: "warning", text }) : warn;
  const checks = new MachineChecks(report);
  const passive = [...assembly.passive, ...guests.map((one) => checks.of(one))];
  const delayed = core.upgradeAfterMs ? all : [];
  const callVersions = delayed.map((one) => ({ name: one.name, version: lowestCallVersion(one) }));
  return {
    id: options.id,
    cluster: own === undefined ? [...listed, { id: options.id, url: advertise ?? listen }] : listed,
    listen,
    advertise,
    storage,
    transport,
    isLocalOnly,
    machine: () =>
      replicated([...all.map((one) => checks.of(one)), ...passive, system], {
        trace,
        passive: passive.map(({ name }) => name),
        maxReplyBytes: core.maxBodyBytes,
        maxStateBytes: core.maxStateBytes,
      }),
    machines: withoutSystem([...all, ...guests]),
    options: { ...core, floorVersions, callVersions, ...(host.isWatched && { isWatched: true }) },
    wrote: host.wrote,
    limits: {
      ...DRIVER_LIMITS,
      ...defaults,
      heapBytes,
      ...withinOpenFiles(
        {
          maxClients: options.maxClients ?? defaults.maxClients,
          maxPendingHandshakes: defaults.maxPendingHandshakes,
        },
        maxOpenFiles,
        listed.length,
      ),
      // Commands should queue rather than be refused, so this limit stays well below `maxPendingEntries`, at which they
      // are refused.
      maxBacklog: Math.max(DRIVER_LIMITS.maxBacklog, Math.floor(core.maxPendingEntries / 5)),
      // A handshake takes three round trips: TCP, the WebSocket upgrade and the hello.
      helloMs: Math.max(DRIVER_LIMITS.helloMs, 4 * core.suspectMs),
    },
    security,
    environment: systemEnvironment,
    runtime: host.runtime,
    thread: host.thread,
    uptime: host.uptime,
    makeCoreFactory: realCoreFactory,
    observer,
    tap: undefined,
  };
}
