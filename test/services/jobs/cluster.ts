// A cluster in this process, with jobs clients. Its short limits need virtual time.
import { startCluster } from "../../../mod.ts";
import { connectJobs, viewstampJobs } from "../../../src/entry/jobs.ts";

export async function start(options = {}) {
  const cluster = await startCluster({ nodes: 1, machine: viewstampJobs, minSessionTtlMs: 100, ...options });
  const clients: { close(): Promise<void> }[] = [];
  return {
    cluster,
    async connect(tuning = {}) {
      const jobs = await connectJobs({ cluster: cluster.urls, transport: cluster.transport, closeMs: 50, ...tuning });
      clients.push(jobs);
      return jobs;
    },
    async [Symbol.asyncDispose]() {
      await Promise.all(clients.map((client) => client.close()));
      await cluster.close();
    },
  };
}

/** A handler that hands its signal to the test, and runs until the signal aborts. */
export function hold(signal: AbortSignal, started) {
  started.open(signal);
  return new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve()));
}
