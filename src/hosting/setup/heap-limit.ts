/**
 * How much memory this process can use for long-lived data.
 * @module
 */
import { cgroupLimitBytes } from "./cgroup.ts";
import { hasEveryPermission, isGranted } from "./runtime.ts";

const MIB = 1024 * 1024;

/** For an unknown limit: Bun has none, and workerd reports 0. */
const ASSUMED_BYTES = 2048 * MIB;

/**
 * V8's `heap_size_limit` includes the young generation, which takes up to this much, and up to this share of memory.
 */
const MAX_YOUNG_BYTES = 192 * MIB;
const MAX_YOUNG_SHARE = 1 / 16;

/** The limit of the old generation in bytes, and at most half of the memory of the machine or container. */
export function heapLimitBytes(): number {
  const memoryBytes = containerBytes();
  const youngBytes = Math.min(MAX_YOUNG_BYTES, memoryBytes * MAX_YOUNG_SHARE);
  return Math.min(memoryBytes / 2, engineLimitBytes(youngBytes) ?? ASSUMED_BYTES);
}

/**
 * The memory of the machine or container. A process that has a small heap on a large machine is meant to stay small.
 */
export function memoryLimitBytes(): number {
  return Math.min(containerBytes(), 2 * (engineLimitBytes(0) ?? ASSUMED_BYTES));
}

function containerBytes(): number {
  const { process } = globalThis;
  if (process === undefined) return Infinity;
  const isDeno = process.versions["deno"] !== undefined;
  // Deno would prompt, or throw.
  if (!isGranted({ name: "sys", kind: "systemMemoryInfo" })) return Infinity;
  const machineBytes = isDeno ? undefined : process.getBuiltinModule?.("node:os").totalmem();
  const fs = process.platform === "linux" && hasEveryPermission() ? process.getBuiltinModule?.("node:fs") : undefined;
  const groupBytes = fs === undefined ? Infinity : cgroupLimitBytes((path) => fs.readFileSync(path, "utf8"));
  return Math.min(groupBytes, process.constrainedMemory?.() || Infinity, machineBytes || Infinity);
}

function engineLimitBytes(youngBytes: number): number | undefined {
  const { process } = globalThis;
  if (process === undefined || process.versions["bun"] !== undefined) return undefined;
  const reported = process.getBuiltinModule?.("node:v8").getHeapStatistics().heap_size_limit;
  // Reading the environment needs a permission on Deno, where these flags are not visible anyway.
  const flags = process.versions["deno"] === undefined ? [process.env["NODE_OPTIONS"], ...process.execArgv] : [];
  const given = [...flags.join(" ").matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1];
  if (given !== undefined && Number(given) > 0) return Number(given) * MIB;
  return reported ? Math.max(reported / 4, reported - youngBytes) : undefined;
}
