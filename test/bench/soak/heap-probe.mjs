// Preloaded into each process of the soak. On SIGUSR2 it prints the memory that survives a full collection.
process.on("SIGUSR2", () => {
  // Array buffers are freed in the background, and the second collection waits for that.
  globalThis.gc();
  globalThis.gc();
  const { heapUsed, arrayBuffers, rss } = process.memoryUsage();
  console.log(JSON.stringify({ event: "memory", heapUsed, arrayBuffers, rss }));
});
