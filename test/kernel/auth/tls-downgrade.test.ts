// A balancer terminates TLS in front of nodes that advertise ws:// addresses. The credential must stay on TLS.
import * as assert from "uvu/assert";
import { connect, generateSecret, issueCredential, memoryStorage, startReplica } from "../../../mod.ts";
import { askCluster } from "../../../src/cli/ask-cluster.ts";
import { kv } from "../../../src/entry/kv.ts";
import { memory } from "../../../transports/memory.ts";
import { test } from "../../harness/virtual-time.ts";

const BALANCER = "wss://balancer";
const cluster = { a: "ws://a:1", b: "ws://b:1", c: "ws://c:1" };

async function behindBalancer() {
  const network = memory();
  const inMemory = (url) => `memory://${new URL(url).hostname}`;
  const inside = {
    dial: (url, handler) => network.dial(inMemory(url), handler),
    listen: (url, accept) => network.listen(inMemory(url), accept),
  };
  const secret = generateSecret();
  const start = (id) => startReplica({ id, cluster, machine: kv, storage: memoryStorage(), transport: inside, secret });
  const replicas = await Promise.all(Object.keys(cluster).map(start));
  const credential = await issueCredential({ secret, subject: "app", rights: ["admin"] });
  await using direct = await connect({ cluster, machine: kv, transport: inside, credential });
  await direct.put({ key: "up", value: "" });
  const { report } = await askCluster([{ id: "a", url: cluster.a }], { transport: inside, credential }, 30_000);
  const backup = Object.keys(cluster).find((id) => id !== report.primary);
  const dialed = new Set();
  const transport = {
    dial(url, handler) {
      dialed.add(url);
      return inside.dial(url === BALANCER ? cluster[backup] : url, handler);
    },
  };
  return { transport, credential, dialed, stop: () => Promise.all(replicas.map((replica) => replica.stop())) };
}

test("a client that was given only wss:// addresses is relayed, and dials no ws:// address", async () => {
  const { transport, credential, dialed, stop } = await behindBalancer();
  try {
    await using client = await connect({ cluster: BALANCER, machine: kv, transport, credential });
    await client.put({ key: "k", value: "v" });
    assert.equal([...dialed], [BALANCER]);
  } finally {
    await stop();
  }
});

test("status asks a ws:// address only if one is listed, and says so", async () => {
  const { transport, credential, dialed, stop } = await behindBalancer();
  const ask = (...urls) =>
    askCluster(
      urls.map((url) => ({ id: undefined, url })),
      { transport, credential },
      30_000,
    );
  try {
    assert.match((await ask(BALANCER)).report.problems.join(), "not asked, because ws://a:1 has no TLS");
    assert.equal([...dialed], [BALANCER]);
    await ask(BALANCER, cluster.a);
    assert.is(dialed.size, 4);
  } finally {
    await stop();
  }
});

test.run();
