// Counts what the threads of this process allocate and send. It knows only Node's API, so it fits every release.
import { once } from "node:events";
import { syncBuiltinESMExports } from "node:module";
import { GCProfiler, getHeapStatistics } from "node:v8";
import threads from "node:worker_threads";

const channel = new threads.BroadcastChannel("counters");
const profiler = new GCProfiler();
let collected = 0;
let posts = 0;

profiler.start();
const { postMessage } = threads.MessagePort.prototype;
threads.MessagePort.prototype.postMessage = function (...message) {
  posts++;
  return postMessage.apply(this, message);
};

function ownTotals() {
  for (const { beforeGC, afterGC } of profiler.stop().statistics)
    collected += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
  profiler.start();
  return { allocated: collected + getHeapStatistics().used_heap_size, posts };
}

if (threads.isMainThread) {
  // The node's thread inherits no `--import`.
  threads.Worker = class extends threads.Worker {
    constructor(program, options) {
      if (!options?.eval) throw new Error("the counters can only be added to a thread that evaluates a script");
      super(`import(${JSON.stringify(import.meta.url)}); ${program}`, options);
    }
  };
  syncBuiltinESMExports();
} else channel.onmessage = () => channel.postMessage(ownTotals());

/** For the main thread of a process whose node has a thread of its own. */
export async function threadTotals() {
  channel.postMessage("totals");
  const [{ data: node }] = await once(channel, "message");
  const own = ownTotals();
  return { appBytes: own.allocated, nodeBytes: node.allocated, posts: own.posts + node.posts };
}
