/**
 * What a replica must know about its process, with or without the services.
 * @module
 */
import type { Host } from "../../kernel/replica/setup/host.ts";
import { deadBufferCollector } from "./dead-buffers.ts";
import { heapLimitBytes, memoryLimitBytes } from "./heap-limit.ts";
import type { Platform } from "./platform.ts";
import { runtimeName } from "./runtime.ts";

export function processFacts(platform: Platform): Omit<Host, "assemble" | "defaultTransport"> {
  const { heapBytes = heapLimitBytes(), memoryBytes = memoryLimitBytes() } = platform;
  const wrote = deadBufferCollector(memoryBytes);
  const runtime = runtimeName();
  // `node --watch` sets this variable for the program that it runs.
  const isWatched = runtime.startsWith("node") && process.env["WATCH_REPORT_DEPENDENCIES"] !== undefined;
  return { ...platform, heapBytes, memoryBytes, runtime, isWatched, wrote };
}
