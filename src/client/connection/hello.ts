/**
 * The first frame that a client sends.
 * @module
 */
import { type Hello, PROTOCOL_NEWEST, PROTOCOL_OLDEST } from "../../protocol/hello.ts";
import type { MachineVersion } from "../../protocol/machine.ts";
import { withoutSystem } from "../../protocol/machine-versions.ts";
import type { ClusterId } from "../../protocol/view.ts";

export interface Greeting {
  readonly credential: string | undefined;
  /** The machines that the client calls. An operator's client calls none, so every cluster accepts it. */
  readonly machines?: readonly MachineVersion[];
  readonly clusterId?: ClusterId | undefined;
  /** Asks a node that is not the primary to relay the connection to the primary. */
  readonly relay?: boolean;
}

export function clientHello({ credential, machines = [], clusterId, relay = false }: Greeting): Hello {
  return {
    protocol: { least: PROTOCOL_OLDEST, newest: PROTOCOL_NEWEST },
    role: "client",
    clusterId,
    node: undefined,
    machines: withoutSystem(machines).map(({ name, version }) => ({ name, versions: [version] })),
    options: undefined,
    authentication: credential === undefined ? undefined : new TextEncoder().encode(credential),
    ...(relay ? { relay } : {}),
  };
}
