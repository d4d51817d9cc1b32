/**
 * Builds the `hello`, the first frame that a client sends on a connection. It states the client's protocol versions,
 * its credential, and the machines that it will call.
 * @module
 */
import type { ErrorCode } from "../../protocol/errors.ts";
import { type Hello, PROTOCOL_NEWEST, PROTOCOL_OLDEST } from "../../protocol/hello.ts";
import type { MachineVersion } from "../../protocol/machine.ts";
import { SYSTEM_MACHINE, withoutSystem } from "../../protocol/machine-versions.ts";
import type { ClusterId } from "../../protocol/view.ts";
import { firstCredential, otherCredentials } from "./credential.ts";

export interface Greeting {
  readonly credential: string | undefined;
  /** The machines that the client calls. An operator's client calls none, so every cluster accepts it. */
  readonly machines?: readonly MachineVersion[];
  /** For a client that needs no particular machine, but must not be mistaken for an operator's client. */
  readonly namesSystem?: boolean;
  readonly clusterId?: ClusterId | undefined;
  /** Asks a node that is not the primary to relay the connection to the primary. */
  readonly relay?: boolean;
  /** As in `Hello`. */
  readonly urgent?: boolean;
  readonly edited?: Hello["edited"];
  readonly deadline?: Hello["deadline"];
}

export function clientHello(greeting: Greeting): Hello {
  const { credential, machines = [], namesSystem, clusterId, relay, urgent, edited, deadline } = greeting;
  const named = [...withoutSystem(machines), ...(namesSystem ? [{ name: SYSTEM_MACHINE, version: 1 }] : [])];
  return {
    protocol: { least: PROTOCOL_OLDEST, newest: PROTOCOL_NEWEST },
    role: "client",
    clusterId,
    node: undefined,
    machines: named.map(({ name, version }) => ({ name, versions: [version] })),
    options: undefined,
    authentication: credential === undefined ? undefined : new TextEncoder().encode(firstCredential(credential)),
    ...(relay ? { relay } : {}),
    ...(urgent ? { urgent } : {}),
    ...(edited?.length ? { edited } : {}),
    ...(deadline && { deadline }),
  };
}

/** Returns the greeting with the next credential, if the node refused the credential and there is another. */
export function nextGreeting(refused: Greeting, code: ErrorCode): Greeting | undefined {
  const credential = code === "Unauthorized" ? otherCredentials(refused.credential) : undefined;
  return credential === undefined ? undefined : { ...refused, credential };
}
