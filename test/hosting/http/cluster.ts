// Real nodes in this process, on loopback ports, with links that a test can cut. They have the default timeouts, so
// a suite with several nodes runs on the paced clock, or passes longer ones.

import { connect } from "../../../src/entry/client.ts";
import { connectJobs, viewstampJobs } from "../../../src/entry/jobs.ts";
import { type Replica, type ReplicaOptions, startReplica } from "../../../src/hosting/setup/replica.ts";
import { defineMachine } from "../../../src/kernel/machine/definitions/define.ts";
import type { Listener, Transport } from "../../../src/kernel/protocol/transport.ts";
import { memoryStorage } from "../../../src/kernel/storage/memory.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { locks } from "../../../src/services/locks/machine/machine.ts";
import { webSocket } from "../../../transports/websocket.ts";
import { freePorts } from "../../harness/ports.ts";
import { until } from "../../harness/until.ts";
import { HANG_MS } from "../../harness/within.ts";
import { afterwards } from "../../transports/recorder.ts";
import { tracker, tracker2 } from "./tracker.ts";

export class Cluster {
  readonly addresses: Record<string, string>;
  readonly replicas = new Map<string, Replica>();
  /** These nodes neither send nor receive frames between nodes. Their sockets stay open, as in a real partition. */
  readonly isolated = new Set<string>();
  /** Sees each frame that a node sends on a connection that it has dialled, before `isolated` applies. */
  sending: ((frame: Uint8Array) => void) | undefined;
  /** Nodes that start from now on report this certificate, though they serve no TLS. */
  certificate: Listener["certificate"];
  readonly #options: Partial<ReplicaOptions>;
  readonly #storages = new Map<string, ReplicaOptions["storage"]>();

  constructor(addresses: Record<string, string>, options: Partial<ReplicaOptions>) {
    this.addresses = addresses;
    this.#options = options;
  }

  static async plan(ids: string[], options: Partial<ReplicaOptions> = {}, path = ""): Promise<Cluster> {
    const ports = await freePorts(ids.length);
    return new Cluster(Object.fromEntries(ids.map((id, at) => [id, `ws://127.0.0.1:${ports[at]}${path}`])), options);
  }

  static async ready(ids: string[], options: Partial<ReplicaOptions> = {}, path = ""): Promise<Cluster> {
    const cluster = await Cluster.plan(ids, options, path);
    for (const id of ids) await cluster.start(id);
    for (const id of ids) await cluster.until(id, "/readyz", /"ready":true/);
    return cluster;
  }

  get urls(): string[] {
    return Object.values(this.addresses);
  }

  async start(id: string, more: Partial<ReplicaOptions> = {}): Promise<void> {
    const own = { id, cluster: this.addresses, storage: memoryStorage(), transport: this.#transport(id) };
    this.#storages.set(id, more.storage ?? own.storage);
    const replica = await startReplica({ ...own, machines: [kv, locks], ...this.#options, ...more });
    afterwards(() => replica.stop());
    this.replicas.set(id, replica);
  }

  /** Restarts a backup on its data with other machines, and returns its id. */
  async deployToBackup(machines: ReplicaOptions["machines"]): Promise<string> {
    const primary = await this.primary();
    const id = Object.keys(this.addresses).findLast((one) => one !== primary)!;
    await this.replicas.get(id)!.stop();
    await this.start(id, { machines, storage: this.#storages.get(id) });
    await this.until(id, "/readyz", /"ready":true/);
    return id;
  }

  async primary(): Promise<string> {
    return (await [...this.replicas.values()][0]!.status()).primary;
  }

  /** The watches and live queries that wait at a node. */
  async subscriptions(id: string): Promise<number> {
    const { gauges } = await this.replicas.get(id)!.status();
    return gauges.find(({ name }) => name === "subscriptions").value;
  }

  async get(id: string, path: string, authorization?: string) {
    const headers = authorization === undefined ? {} : { authorization };
    const response = await fetch(this.addresses[id]!.replace("ws:", "http:") + path, { headers });
    return { status: response.status, headers: response.headers, text: await response.text() };
  }

  /** Polls until the body matches. */
  async until(id: string, path: string, pattern: RegExp) {
    let text = "";
    const matching = async () => {
      const answer = await this.get(id, path);
      text = answer.text;
      return pattern.test(text) ? answer : undefined;
    };
    return until(() => `${path} of ${id} matches ${pattern}: ${text}`, matching);
  }

  #transport(id: string): Transport {
    const real = webSocket({ dialTimeoutMs: HANG_MS });
    return {
      listen: async (url, accept, options) => ({
        ...(await real.listen(url, accept, options)),
        certificate: this.certificate,
      }),
      dial: (url, handler) => {
        const connection = real.dial(url, handler);
        const send = connection.send.bind(connection);
        connection.send = (frame) => {
          this.sending?.(frame);
          if (![...this.isolated].some((one) => one === id || this.addresses[one] === url)) send(frame);
        };
        return connection;
      },
    };
  }
}

/** The series of a metrics page, by name with labels. */
export function seriesOf(text: string): Record<string, number> {
  const samples = text.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
  return Object.fromEntries(
    samples.map((line) => [line.slice(0, line.lastIndexOf(" ")), Number(line.slice(line.lastIndexOf(" ")))]),
  );
}

/** The metrics of a primary with backups and machines of the user's own, and of a backup's build of an index: every metric that there is. */
export async function fullMetrics(): Promise<string> {
  const gauges = () => [{ name: "itemCount", value: 1, limit: 10 }];
  const own = defineMachine({ name: "stock", version: 1, init: () => ({}), commands: {}, queries: {}, gauges });
  const ids = ["a", "b", "c"];
  const machines = [kv, locks, viewstampJobs, own];
  const cluster = await Cluster.plan(ids, { machines: [...machines, tracker], suspectMs: 5_000 });
  cluster.certificate = () => ({ expiresAt: Date.now() + 1e9, state: "valid", text: "" });
  for (const id of ids) await cluster.start(id);
  for (const id of ids) await cluster.until(id, "/readyz", /"ready":true/);
  await using issues = await connect({ cluster: cluster.urls, machine: tracker });
  await issues.fill(1);
  await using jobs = await connectJobs({ cluster: cluster.urls });
  await jobs.add('a "queue"\\\n', undefined);
  const building = await cluster.until(
    await cluster.deployToBackup([...machines, tracker2]),
    "/metrics",
    /built_ratio/,
  );
  const { text } = await cluster.get(await cluster.primary(), "/metrics");
  return text + building.text.match(/^.*viewstamp_index_built_ratio.*\n/gm)!.join("");
}
