// The limits on what a node holds for clients shrink with its heap.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { coreMemoryDefaults, driverMemoryDefaults } from "../../src/kernel/replica/setup/memory-defaults.ts";

const MIB = 2 ** 20;

function limitsFor(heapBytes: number) {
  const { maxSessions, maxSubscriptions, maxPendingEntries, maxPendingBytes } = coreMemoryDefaults(heapBytes);
  const { maxClients, maxUnreadBytes } = driverMemoryDefaults(heapBytes);
  return [maxClients, maxSessions, maxSubscriptions, maxPendingEntries, maxPendingBytes! / MIB, maxUnreadBytes / MIB];
}

test("a heap of 1 GiB has the full number of clients, sessions, subscriptions and waiting calls", () => {
  assert.equal(limitsFor(1024 * MIB), [10_000, 100_000, 50_000, 20_000, 32, 128]);
});

test("a heap of 128 MiB has fewer", () => {
  assert.equal(limitsFor(128 * MIB), [1365, 16_384, 8192, 8192, 4, 16]);
});

test.run();
