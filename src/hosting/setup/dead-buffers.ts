/**
 * V8 lets dead byte arrays pile by tens of MiB before it collects them, whatever the container's size. In a small
 * container that is the application's part, so a node there asks for collections earlier.
 * @module
 */
const MIB = 1024 * 1024;

/** A larger container can spare that much, and a larger heap would pause for too long. */
const MAX_MEMORY_BYTES = 1024 * MIB;
const MAX_HEAP_BYTES = 128 * MIB;
/** Memory is looked at whenever the node has written this much. */
const CHECK_EVERY_BYTES = MIB;
/** The part of the memory by which byte arrays may grow before a full collection. */
const GROWTH_SHARE = 1 / 64;

type Collect = (options?: { readonly type: "minor" }) => void;

/** Returns the function to call with the bytes of each write; `undefined` where nothing is to be done. */
export function deadBufferCollector(memoryBytes: number): ((writtenBytes: number) => void) | undefined {
  const { process } = globalThis;
  const isNode = process !== undefined && (process.versions["bun"] ?? process.versions["deno"]) === undefined;
  if (!isNode || process.getBuiltinModule === undefined || memoryBytes > MAX_MEMORY_BYTES) return undefined;
  let collect: Collect | undefined;
  let uncheckedBytes = 0;
  let leastBytes = Infinity;
  return (writtenBytes) => {
    uncheckedBytes += writtenBytes;
    if (uncheckedBytes < CHECK_EVERY_BYTES) return;
    uncheckedBytes = 0;
    try {
      const { rss, arrayBuffers, heapUsed } = process.memoryUsage();
      if (rss < memoryBytes / 2 || heapUsed > MAX_HEAP_BYTES) return;
      collect ??= collectorOf(process);
      leastBytes = Math.min(leastBytes, arrayBuffers);
      if (arrayBuffers < leastBytes + memoryBytes * GROWTH_SHARE) return collect({ type: "minor" });
      leastBytes = Infinity;
      collect();
    } catch {
      // Reading the resident size needs a free file descriptor. V8 still collects by itself.
    }
  };
}

/** The flag affects only contexts that are created while it is set. */
function collectorOf(process: NodeJS.Process): Collect {
  const { setFlagsFromString } = process.getBuiltinModule("node:v8");
  const exposed = (): Collect => process.getBuiltinModule("node:vm").runInNewContext("globalThis.gc");
  const given: Collect | undefined = exposed();
  if (given !== undefined) return given;
  setFlagsFromString("--expose-gc");
  const collect = exposed();
  setFlagsFromString("--no-expose-gc");
  return collect ?? (() => {});
}
