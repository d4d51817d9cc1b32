// Programs of a release that this one cannot work with are refused, and the refusal says which side to upgrade.
// too-old.json has the frames that they sent.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, open } from "../../mod.ts";
import { startCluster } from "../../src/entry/cluster.ts";
import { viewstampJobs } from "../../src/entry/jobs.ts";
import { kv } from "../../src/entry/kv.ts";
import { LocalListener } from "../../src/hosting/host/local-socket.ts";
import { decodeHelloReply, encodeHelloReply } from "../../src/kernel/protocol/codec/hello-codec.ts";
import { placeOf, thisProcess } from "../../src/kernel/storage/file/owner.ts";
import { memory, memoryNetwork } from "../../transports/memory.ts";
import { paceClock } from "../harness/paced-clock.ts";
import { rejection } from "../harness/rejection.ts";
import { test as virtualTest } from "../harness/virtual-time.ts";
import { newDirectory } from "../hosting/host/support.ts";
import recorded from "./too-old.json" with { type: "json" };

const frameOf = (name: string) => Uint8Array.fromBase64(recorded[name]);
const IGNORING = { opened() {}, received() {}, closed() {} };

for (const [sender, advice] of [
  ["client of 0.2.0", "upgrade the other side"],
  ["node of 0.2.0", "upgrade the other side"],
  ["node of 0.15.0", "a release before 0.16.0: upgrade every node to 0.16.0 first, or stop the whole cluster"],
])
  virtualTest(`a ${sender} is told to upgrade, and the node logs that`, async () => {
    const events = [];
    const observer = (_, event) => events.push(event);
    await using cluster = await startCluster({ nodes: 1, machine: [kv, viewstampJobs], observer });
    const reply = await new Promise<Uint8Array>((received) => {
      const opened = () => connection.send(frameOf(`hello of a ${sender}`));
      const connection = cluster.transport.dial(cluster.urls[0], { ...IGNORING, opened, received });
    });
    for (const { code, text } of [decodeHelloReply(reply), events.find(({ event }) => event === "rejected")]) {
      assert.is(code, "WrongProtocol");
      assert.match(text, advice);
    }
  });

test("a refusal has the bytes that 0.2.0 reads", () => {
  const frame = frameOf("refusal by 0.2.0");
  assert.equal([...encodeHelloReply(decodeHelloReply(frame))], [...frame]);
});

for (const [frame, advice] of [
  ["refusal by 0.2.0", "upgrade this node"],
  ["welcome by 0.15.0", "a release before 0.16.0: upgrade the nodes"],
])
  virtualTest(`a client that gets a ${frame} is told to upgrade the node`, async () => {
    const transport = memory(memoryNetwork());
    const answer = (connection) => ({ ...IGNORING, received: () => connection.send(frameOf(frame)) });
    await transport.listen("memory://a", answer);
    const { message } = await rejection(connect({ cluster: "memory://a", machine: kv, transport }), "WrongProtocol");
    assert.match(message, advice);
  });

test("a shared directory that 0.12.0 has open is not opened again, and its node's refusal is passed on", async () => {
  using _ = paceClock();
  const [data, lock] = [newDirectory(), { number: 1, id: crypto.randomUUID() }];
  const path = join(data, "lock-1");
  mkdirSync(data);
  writeFileSync(path, "");
  writeFileSync(path, JSON.stringify({ ...thisProcess(), place: placeOf(path), id: lock.id }));
  const about = (connection) => ({ ...IGNORING, opened: () => connection.send(frameOf("description of 0.12.0")) });
  const client = (connection) => ({ ...IGNORING, received: () => connection.send(frameOf("refusal by 0.2.0")) });
  const owner = new LocalListener({ directory: data, lock, services: { about, client }, maxConnections: 4, warn() {} });
  await owner.start();
  await using _owner = { [Symbol.asyncDispose]: () => owner.close() };
  await using app = await open({ data, shared: true, dataWaitMs: 0, thread: false });
  assert.is(app.role, "client");
  assert.match((await rejection(app.kv.get("k"), "WrongProtocol")).message, "upgrade this node");
});

test("a directory is not opened again if its owner's lock names no socket and no place", async () => {
  using _ = paceClock();
  const data = newDirectory();
  mkdirSync(data);
  writeFileSync(
    join(data, "lock-1"),
    JSON.stringify({ ...thisProcess(), sockets: undefined, id: crypto.randomUUID() }),
  );
  await rejection(open({ data, shared: true, dataWaitMs: 0, thread: false }), "DataInUse");
});

test.run();
