// The CLI with counters, for `quiet-node.ts`. It answers each IPC message with the totals so far.
import { GCProfiler, getHeapStatistics } from "node:v8";
import { Core } from "../../src/rsm/core.ts";

const totals = { steps: 0, messages: 0, collectedBytes: 0 };
const { step } = Core.prototype;
let role = "none";
Core.prototype.step = function (event, now) {
  const effects = step.call(this, event, now);
  totals.steps++;
  for (const { type } of effects) {
    if (type === "send" || type === "answer") totals.messages++;
    else if (type === "announce") role = this.role;
  }
  return effects;
};

const profiler = new GCProfiler();
profiler.start();
process.on("message", () => {
  for (const { beforeGC, afterGC } of profiler.stop().statistics)
    totals.collectedBytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
  profiler.start();
  process.send?.({ ...totals, role, bytes: totals.collectedBytes + getHeapStatistics().used_heap_size });
});

await import("../../src/cli/main.ts");
