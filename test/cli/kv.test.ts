// The key-value commands, `members list` and `health` against a real node.
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../src/entry/client.ts";
import { kv, MAX_VALUE_BYTES } from "../../src/services/kv/machine.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import { cleanUp, fed, freeUrl, oneNode, PATIENTLY, piped, saysOnly, viewstamp, viewstampWith } from "./support.ts";

let url = "";
const run = (...args: string[]) => viewstampWith({ VIEWSTAMP_CLUSTER: url }, ...args);
const stored = async (key: string) => JSON.parse((await run("get", key, "--json")).out).value;

onPacedClock(test);

test.before(async () => {
  [url] = await oneNode();
});

test("delete removes a key, and exits with 5 if there is none", async () => {
  await run("put", "gone", "-");
  assert.is(await stored("gone"), "-");
  assert.equal(await run("delete", "gone"), { code: 0, out: "", err: "" });
  saysOnly(await run("delete", "gone"), 5, /no key "gone"/);
  assert.equal(JSON.parse((await run("delete", "gone", "--json")).out), { key: "gone", deleted: false });
});

test("delete --prefix removes every key with the prefix, across batches, and refuses an empty prefix", async () => {
  await using client = await connect({ cluster: url, machine: kv });
  const writes = Array.from({ length: 1000 }, (_, at) => ({ key: `old/${at}`, value: "" }));
  await client.transact({ writes });
  await client.transact({ writes: ["old/last", "older"].map((key) => ({ key, value: "" })) });
  saysOnly(await run("delete", "--prefix", ""), 2, /the prefix is empty/);
  assert.equal(await run("delete", "--prefix", "old/"), { code: 0, out: "1001", err: "" });
  assert.equal(JSON.parse((await run("delete", "--prefix", "old/", "--json")).out), { prefix: "old/", deleted: 0 });
  assert.is((await run("delete", "older")).code, 0);
});

test("put --ttl-ms gives the key a TTL, and refuses one that is not a positive whole number", async () => {
  assert.is((await run("put", "brief", "v", "--ttl-ms", "600000")).code, 0);
  saysOnly(await run("put", "brief", "w", "--ttl-ms", "0"), 2, /--ttl-ms/);
  saysOnly(await run("put", "brief", "w", "--never-early"), 2, /--never-early needs --ttl-ms/);
  assert.is((await run("put", "lockout", "v", "--ttl-ms", "600000", "--never-early")).code, 0);
  await using client = await connect({ cluster: url, machine: kv });
  const { value, expiresInMs } = (await client.getWithTtl("brief"))!;
  assert.ok(value === "v" && expiresInMs! <= 600_000);
});

test("list prints every key with the prefix, across pages, one per line", async () => {
  const keys = Array.from({ length: 1005 }, (_, index) => `many/${String(index).padStart(4, "0")}`);
  await using client = await connect({ cluster: url, machine: kv });
  await Promise.all([...keys, "odd\n\x1b[2J"].map((key) => client.put({ key, value: "v" })));
  assert.equal((await run("list", "many/")).out.split("\n"), keys);
  assert.is((await run("list")).out.split("\n").at(-1), "odd\\n\\u001b[2J");
  const { key, value } = JSON.parse((await run("list", "odd", "--json")).out);
  assert.equal([key, value], ["odd\n\x1b[2J", "v"]);
  assert.equal(await run("list", "none/"), { code: 0, out: "", err: "" });
});

test("put stores standard input exactly, and get writes it exactly into a pipe", async () => {
  const put = (input: string | Uint8Array) => piped(input, "put", "in", "--cluster", url, ...PATIENTLY);
  const get = async () => (await piped("", "get", "in", "--cluster", url, ...PATIENTLY)).out;
  const text = "\uFEFFé\r\n\x1b[2J\n";
  assert.is((await put(text)).code, 0);
  assert.is(await stored("in"), text);
  assert.is(String(await get()), text);
  for (const [input, why] of [
    ["", /VALUE is missing/],
    ["x".repeat(MAX_VALUE_BYTES + 1), /longer than 131072 bytes/],
  ] as const) {
    const { code, err } = await fed(input, "put", "in", "--cluster", url);
    assert.is(code, 2);
    assert.match(err, why);
  }
  assert.is(await stored("in"), text);
  const bytes = Buffer.from([0xff, 0, 0x1b, 10]);
  assert.is((await put(bytes)).code, 0);
  assert.equal(await get(), bytes);
  await run("put", "in", "abc", "--bytes");
  assert.equal(await stored("in"), { base64: "YWJj" });
});

test("members list shows each node's role", async () => {
  assert.match((await run("members", "list")).out, new RegExp(`^ID +ROLE +ADDRESS\na +primary +${url}$`));
  const { members } = JSON.parse((await run("members", "list", "--json")).out);
  assert.equal(members, [{ id: "a", role: "primary", url }]);
  saysOnly(await viewstamp("members", "list", "--cluster", await freeUrl()), 3, /no node answers/);
  saysOnly(await run("members", "remove"), 2, /ID is missing/);
});

test("health exits with 0 if a listed node is ready, and otherwise with 3", async () => {
  const nobody = await freeUrl();
  assert.equal(await run("health", ...PATIENTLY), { code: 0, out: `${url}: ready`, err: "" });
  const mixed = await run("health", "--cluster", `${nobody},${url}`, "--json", ...PATIENTLY);
  assert.equal(
    [mixed.code, JSON.parse(mixed.out).nodes.map(({ ready }: { ready: boolean }) => ready)],
    [0, [false, true]],
  );
  const other = createServer((request, response) => {
    if (request.url === "/readyz") response.end("ok");
    if (request.url === "/down/readyz") response.writeHead(503).end('{"ready":false,"reason":"no majority"}');
  });
  await once(other.listen(0, "127.0.0.1"), "listening");
  const address = `ws://127.0.0.1:${(other.address() as AddressInfo).port}`;
  try {
    for (const [why, ...args] of [
      ["not ready", nobody, ...PATIENTLY],
      ["is not from a viewstamp node", address, ...PATIENTLY],
      ["not ready: no majority", `${address}/down`, ...PATIENTLY],
      ["no answer within 50 ms", `${address}/silent`, "--timeout-ms", "50"],
    ] as const) {
      const { code, out } = await run("health", "--cluster", ...args);
      assert.is(code, 3);
      assert.match(out, why);
    }
  } finally {
    other.closeAllConnections();
    other.close();
  }
});

test.after(cleanUp);

test.run();
