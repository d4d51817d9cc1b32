/**
 * Puts a replica's parts together: the services, the WebSocket transport and the facts about this process.
 * @module
 */
import { webSocket } from "../../../transports/websocket.ts";
import type { ReplicaSetup } from "../../kernel/replica/contract.ts";
import type { Host } from "../../kernel/replica/setup/host.ts";
import type { ReplicaOptions } from "../../kernel/replica/setup/options.ts";
import { setupOn } from "../../kernel/replica/setup/resolve.ts";
import { assemble } from "../../services/assembly/machines.ts";
import type { Platform } from "./platform.ts";
import { processFacts } from "./process-facts.ts";

export function hostOf(platform: Platform): Host {
  return { ...processFacts(platform), assemble, defaultTransport: webSocket };
}

/** @throws {ViewstampError} `InvalidOptions` */
export function resolveSetup(options: ReplicaOptions, platform: Platform = {}): ReplicaSetup {
  return setupOn(hostOf(platform), options);
}
