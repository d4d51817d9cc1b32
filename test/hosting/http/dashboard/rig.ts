// Clients for the dashboard's tests. Each is closed after its test.

import { connect } from "../../../../src/entry/client.ts";
import { connectJobs } from "../../../../src/entry/jobs.ts";
import { type ConnectLocksOptions, connectLocks } from "../../../../src/entry/locks.ts";
import { startCore } from "../../../../src/kernel/client/core.ts";
import type { Transport } from "../../../../src/kernel/protocol/transport.ts";
import { systemEnvironment as environment } from "../../../../src/kernel/time/environment.ts";
import { kv } from "../../../../src/services/kv/machine.ts";
import { webSocket } from "../../../../transports/websocket.ts";
import { PATIENT_CLIENT } from "../../../harness/patient.ts";
import { cleanUp } from "../../../transports/recorder.ts";
import type { Cluster } from "../cluster.ts";

const clients: { close(): Promise<void> }[] = [];

export function closedAfterwards<Client extends { close(): Promise<void> }>(client: Client): Client {
  clients.push(client);
  return client;
}

/** Closes the clients while their nodes still run. */
export async function closeAll(): Promise<void> {
  await Promise.all(clients.splice(0).map((client) => client.close()));
  await cleanUp();
}

export async function locksOf(cluster: Cluster, owner: string, options: Partial<ConnectLocksOptions> = {}) {
  return closedAfterwards(await connectLocks({ cluster: cluster.urls, owner, sessionTtlMs: 120_000, ...options }));
}

/** Takes a lock with a delay of a minute, and falls silent, so that its session expires. Returns its token. */
export async function delayLock(cluster: Cluster, name: string): Promise<bigint> {
  const real = webSocket();
  let isSilent = false;
  const dial: Transport["dial"] = (url, handler) => {
    const connection = real.dial(url, handler);
    const send = connection.send.bind(connection);
    connection.send = (frame) => void (isSilent || send(frame));
    return connection;
  };
  const locks = await locksOf(cluster, "crashed", { sessionTtlMs: 1000, transport: { ...real, dial } });
  const { token } = await locks.acquire(name, { lockDelayMs: 60_000 });
  isSilent = true;
  return token;
}

export async function kvOf(cluster: Cluster, credential?: string) {
  return closedAfterwards(await connect({ cluster: cluster.urls, machine: kv, credential, sessionTtlMs: 120_000 }));
}

/** A client of `kv` with an open session, whose deadline is `ms` after a node's reading of its clocks. */
export async function clientWithin(cluster: Cluster, { run, monotonicMs, wallMs }, ms: number, credential?: string) {
  const deadline = [{ run, monotonicMs: monotonicMs + ms, wallMs: wallMs + ms }];
  const options = { ...PATIENT_CLIENT, cluster: cluster.urls, transport: webSocket(), environment, credential };
  const core = startCore({ ...options, silenceMs: 60_000, machines: [kv], requiredMachines: () => ({ deadline }) });
  await closedAfterwards(core).openSession();
  return core;
}

export async function jobsOf(cluster: Cluster, credential?: string) {
  return closedAfterwards(await connectJobs({ cluster: cluster.urls, credential, sessionTtlMs: 120_000 }));
}

/** Fails three jobs of the queue "orders". Two are sagas that `retryAll` passes over, since one step has no undo. */
export async function failOrders(cluster: Cluster) {
  const jobs = await jobsOf(cluster);
  const handler = async (job) => {
    if (job.id !== "undone") await job.step("read", () => 1);
    await job.step("charge", () => 2, { undo() {} });
    throw new Error("no van");
  };
  const worker = jobs.work("orders", handler, { onError() {} });
  for (const id of ["read/1", "undone", "read/2"]) {
    await jobs.add("orders", null, { id, attempts: 1 });
    await jobs.result("orders", id).catch(() => {});
  }
  await worker.close();
}

export function pageUrl(cluster: Cluster, id: string): string {
  return `${cluster.addresses[id]!.replace("ws:", "http:")}/ui`;
}
