// A cluster of counters. This file imports only the kernel and the memory transport.
import * as v from "valibot";
import { command, connect, defineMachine, memoryStorage, query, startReplica } from "../../src/entry/kernel.ts";
import { downloadState } from "../../src/kernel/client/admin/backup.ts";
import { systemEnvironment } from "../../src/kernel/time/environment.ts";
import { memory } from "../../transports/memory.ts";

export { systemEnvironment };

const TIMEOUT_MS = 180_000;

/** A `step` other than 1 makes a replica compute other results. */
export const counterBy = (step: number) =>
  defineMachine({
    name: "counter",
    version: 1,
    init: () => ({ count: 0, notes: [] as string[] }),
    commands: {
      increment: command(v.undefined(), (state) => (state.count += step)),
      note: command(v.string(), (state, note) => void state.notes.push(note)),
    },
    queries: { read: query(v.undefined(), (state) => state.count) },
  });

export async function startCounters(steps: Record<string, number>, options: object = {}) {
  const transport = memory();
  const cluster = Object.fromEntries(Object.keys(steps).map((id) => [id, `memory://${id}`]));
  const replicas = await Promise.all(
    Object.entries(steps).map(([id, step]) => {
      const own = { id, cluster, machine: counterBy(step), storage: memoryStorage(), transport };
      return startReplica({ ...own, ...options });
    }),
  );
  const client = await connect({
    cluster: Object.values(cluster),
    machine: counterBy(1),
    transport,
    timeoutMs: TIMEOUT_MS,
  });
  return {
    replicas,
    client,
    async backup() {
      const chunks: Uint8Array[] = [];
      const reach = { cluster: Object.values(cluster), transport, environment: systemEnvironment };
      const { at } = await downloadState({
        ...reach,
        timeoutMs: TIMEOUT_MS,
        take: async (one) => void chunks.push(one),
      });
      return { at, chunks };
    },
    async [Symbol.asyncDispose]() {
      await client.close();
      await Promise.all(replicas.map((replica) => replica.stop()));
    },
  };
}
