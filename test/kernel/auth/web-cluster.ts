// Real nodes with a secret and their HTTP routes, on an in-process network, for tests on virtual time.
import { connect } from "../../../mod.ts";
import { httpRoutes } from "../../../src/hosting/setup/http-routes.ts";
import { loadPlatform } from "../../../src/hosting/setup/platform.ts";
import { hostOf } from "../../../src/hosting/setup/replica-setup.ts";
import { decodeHello } from "../../../src/kernel/protocol/codec/hello-codec.ts";
import type { Transport } from "../../../src/kernel/protocol/transport.ts";
import type { ReplicaDriver } from "../../../src/kernel/replica/replica.ts";
import type { ReplicaOptions } from "../../../src/kernel/replica/setup/options.ts";
import { setupOn } from "../../../src/kernel/replica/setup/resolve.ts";
import { startDriver } from "../../../src/kernel/replica/start.ts";
import { memoryStorage } from "../../../src/kernel/storage/memory.ts";
import { assemble } from "../../../src/services/assembly/machines.ts";
import { systemOfServices } from "../../../src/services/assembly/system.ts";
import { memory, memoryNetwork } from "../../../transports/memory.ts";
import { sleep, until } from "../../harness/virtual-time.ts";
import { Api } from "../../hosting/http/api.ts";
import { credential, SECRET } from "./kit.ts";

// Virtual time would skip while these load their modules.
const { security } = await loadPlatform({ secret: SECRET, allowAnonymous: true });
await security.verify(await credential("first", []), Date.now());

/** A lower `level` imitates the feature level of an older release. */
export type Build = Partial<ReplicaOptions> & { readonly level?: number };

export class WebCluster {
  readonly ids: readonly string[];
  readonly warnings: string[] = [];
  readonly transport: Transport = memory(memoryNetwork());
  /** How long a request of the HTTP API takes from its node to the primary. */
  forwardingMs = 0;
  /** How long a write to a log takes. */
  writeMs = 0;
  readonly #nodes = new Map<string, ReplicaDriver>();
  readonly #routes = new Map<string, (request: Request) => Promise<Response>>();
  readonly #storages = new Map();
  readonly #builds = new Map<string, Build>();
  readonly #clients: { close(): Promise<void> }[] = [];

  static async start(ids: string, build: Build): Promise<WebCluster> {
    const cluster = new WebCluster([...ids]);
    for (const id of ids) await cluster.restart(id, build);
    await cluster.whole();
    return cluster;
  }

  constructor(ids: readonly string[]) {
    this.ids = ids;
  }

  get urls(): string[] {
    return this.ids.map((id) => `memory://${id}`);
  }

  /** Kills the node if it runs, and starts it on its data. */
  async restart(id: string, build: Build = this.#builds.get(id)!): Promise<void> {
    await this.#nodes.get(id)?.kill();
    this.#builds.set(id, build);
    const { level, ...given } = build;
    const options: ReplicaOptions = {
      id,
      cluster: Object.fromEntries(this.ids.map((one) => [one, `memory://${one}`])),
      storage: this.#storages.getOrInsertComputed(id, () => this.#newStorage()),
      transport: this.#transportOf(id),
      secret: SECRET,
      allowAnonymous: true,
      observer: (event) => void (event.event === "warning" && this.warnings.push(event.text)),
      ...given,
    };
    const host = {
      ...hostOf({ security }),
      assemble: (machines, passive) => ({ ...assemble(machines, passive), system: systemOfServices(level) }),
    };
    this.#nodes.set(id, await startDriver({ ...setupOn(host, options), http: httpRoutes }));
  }

  statuses() {
    return Promise.all(this.ids.map((id) => this.#nodes.get(id)!.status()));
  }

  /** Waits until every node is a member, and has executed the whole log. */
  whole() {
    return until("all nodes are members", async () => {
      const all = await this.statuses();
      const isSettled = ({ active, members, applied }) =>
        active && members.length === all.length && all.every(({ viewstamp }) => viewstamp.seqno === applied);
      return all.every(isSettled) && all;
    });
  }

  async connect(machine, presented: string | undefined, cluster = this.urls) {
    return this.keep(await connect({ cluster, transport: this.transport, machine, credential: presented }));
  }

  keep<Client extends { close(): Promise<void> }>(client: Client): Client {
    this.#clients.push(client);
    return client;
  }

  /** Takes addresses such as `http://a/status`. */
  readonly fetch = (url: string, init?: RequestInit): Promise<Response> =>
    this.#routes.get(new URL(url).host)!(new Request(url, init));

  api(id: string, presented: string | undefined): Api {
    return Object.assign(new Api(`http://${id}`, presented), { fetch: this.fetch });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()));
    for (const node of this.#nodes.values()) await node.kill();
  }

  #newStorage() {
    const storage = memoryStorage();
    const write = storage.write.bind(storage);
    let last = Promise.resolve();
    storage.write = (records, done) =>
      write(records, (error) => {
        last = Promise.all([last, this.writeMs > 0 && sleep(this.writeMs)]).then(() => done(error));
      });
    return storage;
  }

  #transportOf(id: string): Transport {
    return {
      listen: (url, accept, options) => {
        this.#routes.set(id, options.fetch);
        return this.transport.listen(url, accept, options);
      },
      dial: (url, handler) => {
        const connection = this.transport.dial(url, handler);
        const send = connection.send.bind(connection);
        let isClient: boolean | undefined;
        connection.send = (frame) => {
          isClient ??= decodeHello(frame).role === "client";
          if (isClient && this.forwardingMs > 0) void sleep(this.forwardingMs, frame.slice()).then(send);
          else send(frame);
        };
        return connection;
      },
    };
  }
}
