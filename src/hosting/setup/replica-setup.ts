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
import { deadBufferCollector } from "./dead-buffers.ts";
import { heapLimitBytes, memoryLimitBytes } from "./heap-limit.ts";
import type { Platform } from "./platform.ts";
import { runtimeName } from "./runtime.ts";

export function hostOf(platform: Platform): Host {
  const { heapBytes = heapLimitBytes(), memoryBytes = memoryLimitBytes() } = platform;
  const wrote = deadBufferCollector(memoryBytes);
  const runtime = runtimeName();
  // `node --watch` sets this variable for the program that it runs.
  const isWatched = runtime.startsWith("node") && process.env["WATCH_REPORT_DEPENDENCIES"] !== undefined;
  return { ...platform, assemble, defaultTransport: webSocket, heapBytes, memoryBytes, runtime, isWatched, wrote };
}

/** @throws {ViewstampError} `InvalidOptions` */
export function resolveSetup(options: ReplicaOptions, platform: Platform = {}): ReplicaSetup {
  return setupOn(hostOf(platform), options);
}
