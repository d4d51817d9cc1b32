// The heap limit, from which the default quota follows, for what a runtime may report.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { heapLimitBytes } from "../../src/hosting/setup/heap-limit.ts";

const MIB = 1024 * 1024;

/** In MiB, for Node in a container on a large machine. */
function limitOf(container: number, reported: number, execArgv: string[] = [], files = {}): number {
  const real = Object.getOwnPropertyDescriptor(globalThis, "process");
  const builtin = {
    readFileSync: (path) => files[path] ?? assert.unreachable(),
    totalmem: () => 65_536 * MIB,
    getHeapStatistics: () => ({ heap_size_limit: reported * MIB }),
  };
  const value = {
    versions: {},
    platform: "linux",
    env: {},
    execArgv,
    constrainedMemory: () => container * MIB,
    getBuiltinModule: () => builtin,
  };
  Object.defineProperty(globalThis, "process", { value, configurable: true });
  try {
    return heapLimitBytes() / MIB;
  } finally {
    Object.defineProperty(globalThis, "process", real);
  }
}

test("a small container is not charged for the young generation of a large machine", () => {
  assert.is(limitOf(512, 259), 227);
  assert.is(limitOf(0, 4288), 4096);
});

test("a reported limit of 0 counts as unknown", () => {
  assert.is(limitOf(0, 0), 2048);
  assert.is(limitOf(512, 0), 256);
});

test("the flag applies, up to half of the memory", () => {
  assert.is(limitOf(512, 256, ["--max-old-space-size=64"]), 64);
  assert.is(limitOf(512, 4288, ["--max-old-space-size=4096"]), 256);
});

test("the lowest limit among the cgroup's ancestors applies", () => {
  const under = (cgroup, files) =>
    limitOf(0, 4288, [], {
      "/proc/self/cgroup": cgroup,
      ...Object.fromEntries(Object.entries(files).map(([name, text]) => [`/sys/fs/cgroup/${name}`, `${text}\n`])),
    });
  const task = { "ecs/memory.max": 1024 * MIB, "ecs/task/memory.max": 256 * MIB, "ecs/task/app/memory.max": "max" };
  assert.is(under("0::/ecs/task/app\n", task), 128);
  assert.is(under("0::/other\n", task), 4096);
  assert.is(under("0::/\n", { "memory.max": 256 * MIB }), 128);
  const stat = (limit) => ({ "memory/memory.stat": `cache 1\nhierarchical_memory_limit ${limit}` });
  assert.is(under("5:cpu:/\n4:memory:/ecs/task/app\n0::/\n", stat(256 * MIB)), 128);
  assert.is(under("4:memory:/\n", stat("9223372036854771712")), 4096);
});

test.run();
