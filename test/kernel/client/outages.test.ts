// Starting without a cluster, and observing outages.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../../src/entry/client.ts";
import { startCluster } from "../../../src/entry/cluster.ts";
import { kv } from "../../../src/entry/kv.ts";
import { connectLocks, locks } from "../../../src/entry/locks.ts";
import { connectCore } from "../../../src/kernel/client/core.ts";
import { webSocket } from "../../../transports/websocket.ts";
import { PATIENT_CLIENT } from "../../harness/patient.ts";
import { test as onVirtualTime } from "../../harness/virtual-time.ts";
import { authority } from "../../transports/certificates.ts";
import { cluster, ScriptedCluster, watch } from "./scripted-cluster.ts";

function nodeThatIsDown() {
  const world = new ScriptedCluster();
  const node = world.node("a");
  node.down = true;
  const reports = [];
  const { environment, transport } = world;
  const options = { cluster: [node.url], environment, transport, machines: [{ name: "m", version: 1 }] };
  return { world, node, reports, options: { ...options, onTrouble: (error) => reports.push(error?.message) } };
}

test("a lazy client exists at once, and its calls wait for the cluster within their own limit", async () => {
  const { world, node, options } = nodeThatIsDown();
  const core = await connectCore({ ...options, lazy: true });
  const short = watch(core.execute("m", "do", 1));
  const long = watch(core.execute("m", "do", 2, { timeoutMs: 90_000 }));
  await world.clock.advance(60_000);
  assert.equal([short.code, short.error?.outcomeUnknown, long.state], ["Timeout", false, "waiting"]);
  node.down = false;
  await world.clock.advance(4000);
  assert.is(long.value, 2);
});

test("the first call of a lazy client reports why the nodes refuse it", async () => {
  const { world, node, options } = nodeThatIsDown();
  node.down = false;
  node.reply = { accepted: false, code: "WrongMachine", text: "no machine m" };
  const core = await connectCore({ ...options, lazy: true });
  await world.clock.advance(5000);
  const call = watch(core.ask("m", "get", 1));
  await world.clock.advance(2000);
  assert.is(call.code, "WrongMachine");
});

test("a first connection is reported once after 2 s, and again when it succeeds", async () => {
  const { world, node, reports, options } = nodeThatIsDown();
  const connecting = watch(connectCore(options));
  await world.clock.advance(1999);
  assert.equal(reports, []);
  await world.clock.advance(1);
  assert.equal(reports, ["no node answers: memory://a (connection refused)"]);
  await world.clock.advance(10_000);
  node.down = false;
  while (connecting.state === "waiting") await world.clock.advance(10);
  assert.equal(reports.slice(1), [undefined]);
});

test("a short outage is not reported, a long one is, and nothing is after close", async () => {
  const { world, node, reports, options } = nodeThatIsDown();
  const core = await connectCore({ ...options, lazy: true });
  for (const ms of [500, 500, 500, 500, 500, 5000]) {
    assert.equal(reports, []);
    node.kill();
    await world.clock.advance(ms);
    node.down = false;
    await world.clock.advance(4000);
  }
  assert.equal([reports.length, reports[1]], [2, undefined]);
  node.kill();
  void core.close();
  await world.clock.advance(5000);
  assert.equal([reports.length, world.clock.timers], [2, 0]);
});

test("a first connection fails at once if no node has a trusted certificate", async () => {
  const { world, a, b, c } = cluster();
  for (const node of [a, b, c]) node.untrusted = true;
  const refused = watch(world.client().connected());
  await world.clock.advance(50);
  assert.equal(
    [refused.code, refused.error?.message],
    ["InvalidOptions", "memory://c: the TLS certificate is not trusted"],
  );
  c.untrusted = false;
  const accepted = watch(world.client().connected());
  await world.clock.advance(50);
  assert.is(accepted.state, "resolved");
});

test("a client that has been connected waits out an untrusted certificate", async () => {
  const world = new ScriptedCluster();
  const node = world.node("a");
  const core = world.client();
  await world.settle();
  node.untrusted = true;
  node.end.close();
  const call = watch(core.ask("m", "get", 1));
  await world.clock.advance(5000);
  assert.match(core.trouble?.message, /certificate is not trusted/);
  node.untrusted = false;
  await world.clock.advance(2000);
  assert.is(call.value, 1);
});

test("connectLocks names an untrusted certificate, and how to trust it", async () => {
  const server = webSocket({ tls: authority().issue() });
  const listener = await server.listen("wss://127.0.0.1:0", () => assert.unreachable("no client gets this far"));
  const error = await connectLocks({ cluster: listener.url, ...PATIENT_CLIENT }).catch((error) => error);
  await listener.close();
  assert.is(error.code, "InvalidOptions");
  assert.match(error.message, /certificate is not trusted.*--tls-ca/);
});

test("lazy and onTrouble are checked", async () => {
  const { options } = nodeThatIsDown();
  for (const wrong of [{ lazy: "true" }, { onTrouble: true }]) {
    const error = await connectCore({ ...options, ...wrong }).catch((error) => error);
    assert.equal([error.code, error.data.option], ["InvalidOptions", Object.keys(wrong)[0]]);
  }
});

onVirtualTime("connect and connectLocks start before their cluster, and work once it runs", async () => {
  const cluster = await startCluster({ nodes: 1, machines: [locks, kv] });
  await cluster.kill("a");
  const options = { cluster: cluster.urls, transport: cluster.transport, lazy: true };
  const [manager, store] = [await connectLocks(options), await connect({ ...options, machine: kv })];
  try {
    const calls = Promise.all([manager.request("x", (lock) => lock.name), store.get("missing")]);
    await cluster.restart("a");
    assert.equal(await calls, ["x", undefined]);
  } finally {
    await Promise.all([manager.close(), store.close()]);
    await cluster.close();
  }
});

test.run();
