import { memoryStorage, startReplica } from "viewstamp/kernel";
import { connectLocks, locks } from "viewstamp/locks";
import { memory } from "viewstamp/transports/memory";

// Each call of `memory()` creates a separate network, so the nodes and the clients share one transport.
const transport = memory();
const cluster = { a: "memory://a", b: "memory://b", c: "memory://c" };

const start = (id) => startReplica({ id, cluster, machine: locks, transport, storage: memoryStorage() });
const replicas = await Promise.all(Object.keys(cluster).map(start));
const ada = await connectLocks({ cluster, transport, owner: "ada" });
const bob = await connectLocks({ cluster, transport, owner: "bob" });

await ada.request("printer", async (lock) => {
  console.log(`ada: holding, with token ${lock.token}`);
  const { primary } = await replicas[0].status();
  await replicas.find(({ id }) => id === primary).stop();
  console.log(`the primary ${primary} has stopped`);
  const { held } = await bob.query();
  console.log(`bob: the holder is still ${held[0].owner}`);
});
await bob.request("printer", (lock) => console.log(`bob: holding, with token ${lock.token}`));

await Promise.all([ada.close(), bob.close()]);
await Promise.all(replicas.map((replica) => replica.stop()));
