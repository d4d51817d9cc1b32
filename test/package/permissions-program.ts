// One use of the package, for permissions.release.ts. It prints "ok", or the code and the message of a typed error.
import { join } from "node:path";
import { open, startCluster, startReplica, ViewstampError } from "../../mod.ts";
import { connect } from "../../src/entry/client.ts";
import { edgeClient } from "../../src/entry/edge.ts";
import { kv } from "../../src/entry/kv.ts";
import { connectLocks } from "../../src/entry/locks.ts";
import { fileStorage } from "../../src/kernel/storage/file.ts";
import { webSocket } from "../../transports/websocket.ts";

const [use, cluster, data] = process.argv.slice(2);
const entry = { key: "k", value: "v" };

async function useHandle(options) {
  await using app = await open(options);
  await app.locks.request("printer", () => app.kv.put(entry));
  return (await app.node?.status())?.thread;
}

async function useReplica(host) {
  const parts = { machine: kv, transport: webSocket() };
  await using node = await startReplica({ id: "a", cluster: `a=ws://${host}:0`, storage: fileStorage(data), ...parts });
  await using store = await connect({ cluster: node.url, ...parts });
  await store.put(entry);
}

const uses = {
  async connectLocks(address = cluster) {
    await using locks = await connectLocks({ cluster: address });
    await locks.request("printer", () => {});
  },
  "connectLocks by name": () => uses.connectLocks(cluster.replace("127.0.0.1", "localhost")),
  edgeClient: async () => void (await edgeClient({ cluster }).kv.put(entry)),
  "open a cluster": () => useHandle({ cluster }),
  async startCluster() {
    await using nodes = await startCluster({ machine: kv });
    await (await nodes.connect()).put(entry);
  },
  "open a directory": () => useHandle({ data }),
  "open a port": () => useHandle({ data, listen: 0 }),
  "open a shared directory": () => useHandle({ data, shared: true }),
  "join a shared directory": () => useHandle({ data: join(data, "../cluster"), shared: true }),
  "open without an id": () => useHandle({ data, cluster: `other=${cluster}` }),
  startReplica: () => useReplica("127.0.0.1"),
  "startReplica by name": () => useReplica("localhost"),
};

try {
  console.log(`ok ${(await uses[use]()) ?? ""}`.trim());
} catch (error) {
  if (!(error instanceof ViewstampError)) throw error;
  console.log(`${error.code}: ${error.message}`);
}
