/**
 * Checks the options of `connect`, and gives its client the real clock. The entry points differ in their default
 * transport and in the services that they know.
 * @module
 */
import {
  type ClientMembers,
  connectByName,
  connectClient,
  type MachineClientOptions,
} from "../kernel/client/connect.ts";
import { type ClientTuning, type ClusterAddresses, TUNING_NAMES } from "../kernel/client/options.ts";
import type { ClientService } from "../kernel/client/service.ts";
import type { AnyMachine } from "../kernel/machine/definitions/definition.ts";
import { refuseUnknown } from "../kernel/protocol/option-checks.ts";
import type { Transport } from "../kernel/protocol/transport.ts";
import { systemEnvironment, warn } from "../kernel/time/environment.ts";

const optionNames: readonly string[] = ["cluster", "machine", "machines", "transport", ...TUNING_NAMES];

export async function connectTyped(
  options: ClientTuning & { readonly cluster: ClusterAddresses; readonly transport?: Transport | undefined },
  defaultTransport: () => Transport,
  services: readonly ClientService[],
): Promise<ClientMembers> {
  const { machine } = Object(options);
  const isByName = typeof machine === "string";
  refuseUnknown(options, isByName ? [...optionNames, "version", "queries"] : optionNames, "connect");
  const transport = options.transport ?? defaultTransport();
  const complete = { ...options, transport, environment: systemEnvironment, services, warn };
  return isByName
    ? connectByName({ ...complete, machine })
    : connectClient(complete as MachineClientOptions<AnyMachine>);
}
