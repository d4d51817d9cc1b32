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
  return { ...platform, heapBytes, memoryBytes, runtime, isWatched: isWatched(runtime), wrote };
}

/** Deno does not reveal its `--watch`. It waits for a handler of `SIGTERM` to close the handle, which Bun does not. */
function isWatched(runtime: string): boolean {
  if (runtime.startsWith("bun")) return process.execArgv.some((flag) => flag === "--watch" || flag === "--hot");
  // `node --watch` sets this variable for the program that it runs.
  return runtime.startsWith("node") && process.env["WATCH_REPORT_DEPENDENCIES"] !== undefined;
}
