// The route `/v1/batch`. test/services/edge has its use by the edge client, and memory.test.ts its memory.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { issueCredential } from "../../../src/hosting/setup/issue-credential.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { cleanUp } from "../../transports/recorder.ts";
import { Api } from "./api.ts";
import { Cluster } from "./cluster.ts";

const increment = { path: "machines/kv/increment", body: '{"key":"n"}' };

onPacedClock(test);
test.after.each(cleanUp);

async function linesOf(api: Api, calls: unknown[]) {
  const text = await (await api.open("POST /v1/batch", { body: { calls } })).text();
  const lines = text.trimEnd().split("\n");
  return lines.map((line) => JSON.parse(line)).sort((a, b) => a.index - b.index);
}

test("each call gets the reply that it gets alone, under the same idempotency key", async () => {
  const api = new Api((await Cluster.ready(["a"])).urls[0]);
  const alone = await api.ok("POST /v1/machines/kv/increment", {
    body: { key: "n" },
    headers: { "Idempotency-Key": "k" },
  });
  const lines = await linesOf(api, [
    { ...increment, headers: { "idempotency-key": "k" } },
    { path: "machines/kv/get", body: '"missing"' },
    { path: "commit", body: "{" },
    { path: "machines/kv/get?version=9", body: '"n"' },
    { path: "machines/kv/put", body: '{"key":"n","value":12345678901234567890}' },
    ...["locks/a", "watch", "batch", "machines/kv/get/more", "commit?x=1"].map((path) => ({ path })),
  ]);
  assert.equal(lines.slice(0, 2), [
    { index: 0, status: 200, headers: { "viewstamp-answer": "stored" }, body: alone },
    { index: 1, status: 200, headers: { "viewstamp-result": "undefined" }, body: null },
  ]);
  assert.equal(
    lines.slice(2).map(({ status }) => status),
    [400, 501, 400, 400, 400, 400, 400, 400],
  );
});

test("a batch of the wrong shape or size is refused whole", async () => {
  const api = new Api((await Cluster.ready(["a"])).urls[0]);
  const headers = [{ authorization: "x" }, { "idempotency-key": 1 }, { "idempotency-key": "a\n1" }, null];
  const wrong = [null, [], {}, { path: 1 }, { ...increment, body: {} }, { ...increment, body: '"\ud800"' }];
  for (const call of [...wrong, { ...increment, more: 1 }, ...headers.map((headers) => ({ ...increment, headers }))])
    assert.is(await api.outcome("POST /v1/batch", { body: { calls: [increment, call] } }), "400 InvalidInput");
  for (const body of ["", "{", [increment], { calls: [] }, { calls: Array(129).fill(increment) }])
    assert.is(await api.outcome("POST /v1/batch", { body }), "400 InvalidInput");
  const large = { calls: [increment, { ...increment, body: " ".repeat(2 ** 20) }] };
  assert.is(await api.outcome("POST /v1/batch", { body: large }), "413 TooLarge");
  assert.is(await api.outcome("GET /v1/kv/n"), "404 NotFound");
});

test("the credential and the cluster are checked before the body is read", async () => {
  const secret = "0123456789abcdef".repeat(4);
  const cluster = await Cluster.ready(["a"], { secret });
  const authorization = `Bearer ${await issueCredential({ secret, subject: "app", rights: ["admin"] })}`;
  const statusWith = async (headers: Record<string, string>) => {
    const init = { method: "POST", headers, body: new ReadableStream(), duplex: "half" };
    return (await cluster.replicas.get("a").fetch(new Request("http://localhost/v1/batch", init))).status;
  };
  assert.equal([await statusWith({}), await statusWith({ authorization, accept: "*/*;cluster=other" })], [401, 409]);
});

test("a batch counts as one client", async () => {
  const api = new Api((await Cluster.ready(["a"], { maxClients: 5 })).urls[0]);
  const lines = await linesOf(api, Array(50).fill(increment));
  assert.is(new Set(lines.map(({ body }) => body.value)).size, 50);
});

test.run();
