// No default admits a stranger, and no refusal shows a password. Nothing here listens beyond loopback.
import { createServer } from "node:http";
import { inspect } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, startReplica } from "../../../mod.ts";
import { loadPlatform } from "../../../src/hosting/setup/platform.ts";
import { resolveSetup } from "../../../src/hosting/setup/replica-setup.ts";
import {
  addressesOf,
  normalizeAddress,
  parseNamedCluster,
} from "../../../src/kernel/client/connection/cluster-list.ts";
import { memoryStorage } from "../../../src/kernel/storage/memory.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { webSocket } from "../../../transports/websocket.ts";
import { fc } from "../../harness/properties.ts";
import { rejection } from "../../harness/rejection.ts";

const secret = "7a".repeat(32);
const node = () => ({ id: "a", cluster: { a: "ws://127.0.0.1:0" }, machine: kv, storage: memoryStorage() });
const anyAddress = { dial() {}, listen() {} };

async function isAccepted(changes) {
  const options = { ...node(), transport: anyAddress, ...changes };
  try {
    return Boolean(resolveSetup(options, await loadPlatform(options)));
  } catch (error) {
    assert.match(error.message, /others can reach this node.*needs a secret.*allowAnonymous/);
    return false;
  }
}

test("a node that others can reach by any of its addresses needs a secret or allowAnonymous", async () => {
  const hosts = ["0.0.0.0", "[::]", "192.0.2.1", "node.example", "127.0.0.1.example"];
  const open = [...hosts.map((host) => `ws://${host}:7001`), "wss://node.example", "tcp://0.0.0.0:7001"];
  const closed = [
    "tcp://127.0.0.1:1",
    "memory://a:1",
    "memory://a",
    "wss://localhost",
    "ws://[::1]:1",
    "ws://127.8.8.8:1",
  ];
  for (const url of [...open, ...closed])
    for (const place of [{ listen: url }, { advertise: url }, { cluster: { a: url }, listen: "ws://127.0.0.1:1" }]) {
      assert.is(await isAccepted(place), closed.includes(url), JSON.stringify(place));
      assert.ok(await isAccepted({ ...place, secret }));
      assert.ok(await isAccepted({ ...place, allowAnonymous: true }));
    }
});

test("so does a node in the application's server, even at a loopback address", async () => {
  assert.not(await isAccepted({ transport: webSocket({ server: createServer() }) }));
  for (const [access, expected] of [
    [{}, "InvalidOptions"],
    [{ secret }, 401],
    [{ allowAnonymous: true }, 200],
  ]) {
    await using replica = await startReplica({ ...node(), ...access });
    const answer = await replica.fetch(new Request("http://localhost/status")).catch((error) => error);
    assert.is(answer.code ?? answer.status, expected);
  }
});

test("no refusal of an address holds a part of its password", async () => {
  const start = fc.constantFrom("ws://", "wss://", "redis://", "ws:/", "", "a=ws://", "a=ws://127.0.0.1:1,b=ws://");
  const middle = fc.string({ unit: fc.constantFrom(..."/,;=:?#@ \"'[]$%x"), maxLength: 4 });
  const law = async (start, middle) => {
    const url = `${start}app:Kq7vXw${middle}Zt4mRb@127.0.0.1:1`;
    const lists = [url, [url], url.split(","), { a: url }, [{ id: "a", url }]];
    for (const use of [
      () => normalizeAddress(url),
      () => parseNamedCluster(url),
      () => resolveSetup({ ...node(), listen: url }),
      () => resolveSetup({ ...node(), advertise: url }),
      () => webSocket({ origins: [url] }),
      ...lists.flatMap((cluster) => [
        () => addressesOf(cluster),
        () => connect({ cluster, machine: kv }),
        () => resolveSetup({ ...node(), cluster }),
      ]),
    ])
      assert.not.match(inspect(await rejection((async () => use())(), "InvalidOptions"), { depth: 9 }), /Kq7|4mRb/);
  };
  await fc.assert(fc.property(start, middle, law));
});

test.run();
