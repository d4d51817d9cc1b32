// Calls of an edge client that begin together share requests, and each ends as it would have alone.
import { AsyncLocalStorage } from "node:async_hooks";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { edgeClient } from "../../../src/entry/edge.ts";
import { issueCredential } from "../../../src/hosting/setup/issue-credential.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { rejection } from "../../harness/rejection.ts";
import { until } from "../../harness/until.ts";
import { Cluster } from "../../hosting/http/cluster.ts";
import { cleanUp } from "../../transports/recorder.ts";
import { callsIn, clientOf, gate, isBatch, loseAnswer, never, type Sent, sleep, stopPrimary } from "./support.ts";

const secret = "0123456789abcdef".repeat(4);
const PATIENT = { silenceMs: 30_000 };
const times = <T>(length: number, make: (at: number) => T) => Array.from({ length }, (_, at) => make(at));
const sizes = (sent: Sent[]) => sent.splice(0).map((request) => callsIn(request).length);

/** Increments a new key together, and checks that each call ran once. */
async function count({ kv }: Pick<ReturnType<typeof edgeClient>, "kv">, calls: number): Promise<void> {
  const key = crypto.randomUUID();
  const results = await Promise.all(times(calls, () => kv.increment({ key })));
  assert.equal(
    results.map(({ value }) => value).sort((a, b) => a - b),
    times(calls, (at) => at + 1),
  );
}

onPacedClock(test);
test.after.each(cleanUp);

test("calls share a request up to its bounds, but lone calls, lock requests and other clients do not", async () => {
  const cluster = await Cluster.ready(["a"]);
  const [client, other] = [clientOf(cluster, undefined, PATIENT), clientOf(cluster, undefined, PATIENT)];
  await Promise.all([count(client, 300), count(other, 2)]);
  assert.equal([sizes(client.sent), sizes(other.sent)], [[128, 128, 44], [2]]);

  const put = (length: number) => client.kv.put({ key: "k", value: "€".repeat(length) });
  await Promise.all(times(10, () => put(30_000)));
  assert.equal(sizes(client.sent), [8, 2]);
  const later = async (rounds: number) => {
    while (rounds-- > 0) await undefined;
    await put(1);
  };
  await Promise.all([later(0), later(5), later(12), client.commit({ writes: [{ key: "c", value: "" }] })]);
  assert.equal(sizes(client.sent), [4]);

  await Promise.all([put(1), client.locks.request("a", () => {}), client.locks.request("b", () => {})]);
  assert.not(client.sent.splice(0).some(isBatch));
  const lone = put(1);
  for (let round = 0; round < 100; round++) await undefined;
  assert.match(client.sent[0].url, /\/v1\/machines\/kv\/put$/, "no timer has passed");
  await lone;
});

test("each call has its own rights, input, signal and result", async () => {
  const credential = await issueCredential({ secret, subject: "app", rights: ["kv:write:app/*"] });
  const { kv, sent } = clientOf(await Cluster.ready(["a"], { secret }), undefined, { credential, ...PATIENT });
  const stop = new AbortController();
  const calls = [
    kv.put({ key: "app/a", value: new Uint8Array([1]), fence: 7n }).then(() => "written"),
    kv.put({ key: "other", value: "" }),
    kv.put({ key: "app/b", value: 5 as never }),
    kv.put({ key: "app/aborted", value: "" }, { signal: stop.signal }),
    kv.get("app/missing"),
    kv["nothing"](),
    kv.put({ key: "app/a", value: "late", fence: 6n }),
  ];
  stop.abort({ code: "aborted" });
  assert.equal(await Promise.all(calls.map((call) => call.catch(({ code }) => code))), [
    ...["written", "Forbidden", "InvalidInput", "aborted", undefined, "UnknownCommand", "Fenced"],
  ]);
  assert.equal(sizes(sent), [6]);
  assert.equal(
    (await kv.list({})).entries.map(({ key }) => key),
    ["app/a"],
  );
});

test("a request lasts until its last call has ended", async () => {
  const { kv, sent } = clientOf(await Cluster.plan(["a"]), never, PATIENT);
  const stop = new AbortController();
  const last = kv.delete("b", { signal: stop.signal }).catch((error) => error);
  assert.is((await rejection(kv.delete("a", { timeoutMs: 200 }), "Timeout")).outcomeUnknown, true);
  assert.equal([sent.length, sent[0].signal.aborted], [1, false]);
  stop.abort("enough");
  assert.equal([await last, sent[0].signal.aborted], ["enough", true]);
});

test("a call that waits at the node delays no other", async () => {
  const cluster = await Cluster.ready(["a", "b", "c"]);
  const { kv, sent } = clientOf(cluster, undefined, PATIENT);
  for (const id of ["a", "b", "c"]) cluster.isolated.add(id);
  const waiting = kv.increment({ key: "n" });
  await rejection(kv.put({ key: "k", value: 5 as never }), "InvalidInput");
  assert.equal(sizes(sent), [2]);
  cluster.isolated.clear();
  assert.is((await waiting).value, 1);
});

test("calls share a request only with the same credential, which each reads in its own context", async () => {
  const cluster = await Cluster.ready(["a"], { secret });
  const user = new AsyncLocalStorage<string>();
  const issue = (subject: string) => issueCredential({ secret, subject, rights: [`kv:write:${subject}/*`] });
  const tokens = { ada: await issue("ada"), bob: await issue("bob") };
  const network = (request: Sent, at: number) => (at < 2 ? Promise.reject(new TypeError("reset")) : request.pass());
  const credential = () => tokens[user.getStore()];
  const { kv, sent } = clientOf(cluster, network, { credential, ...PATIENT });
  const write = (name: string) => user.run(name, () => kv.increment({ key: `${name}/n` }));
  const results = await Promise.all(["ada", "bob", "ada", "bob", "ada"].map(write));
  assert.equal(results.map(({ value }) => value).sort(), [1, 1, 2, 2, 3]);
  assert.ok(sent.some(isBatch));
  for (const request of sent) assert.is(new Set(callsIn(request).map(({ body }) => body)).size, 1);
});

test("calls wait a moment for each other's credentials, but not for one that hangs", async () => {
  const cluster = await Cluster.ready(["a"]);
  const slow = clientOf(cluster, undefined, { credential: () => sleep(1).then(() => ""), ...PATIENT });
  await count(slow, 50);
  assert.ok(slow.sent.length <= 5, `${slow.sent.length} requests`);
  let asked = 0;
  const hanging = clientOf(cluster, undefined, { credential: () => (asked++ === 0 ? never() : ""), ...PATIENT });
  const stop = new AbortController();
  const stuck = hanging.kv.get("k", { signal: stop.signal }).catch(() => {});
  await count(hanging, 3);
  assert.equal(sizes(hanging.sent), [3]);
  stop.abort();
  await stuck;
});

test("after a lost reply, an outage or silence the calls are sent again together", async () => {
  const cluster = await Cluster.ready(["a", "b", "c"]);
  for (const fault of [loseAnswer, async () => new Response("", { status: 502 })]) {
    const client = clientOf(cluster, (request, at) => (at < 2 ? fault(request) : request.pass()), PATIENT);
    await count(client, 200);
    assert.ok(client.sent.length <= 6, `${sizes([...client.sent])}`);
  }
  // On a slow machine silence starts further attempts, so only the first four are checked.
  const unheard = clientOf(cluster, (request, at) => (at < 6 ? request.pass().then(never) : request.pass()), {
    silenceMs: 100,
    timeoutMs: 120_000,
  });
  await count(unheard, 200);
  assert.equal(sizes(unheard.sent).slice(0, 8), [128, 72, 128, 72, 128, 72, 128, 72]);
  const client = clientOf(cluster, undefined, PATIENT);
  await Promise.all([count(client, 200), stopPrimary(cluster)]);
  assert.ok(client.sent.length <= 30, `${sizes([...client.sent])}`);
});

test("calls behind proxies ask the addresses for their cluster once", async () => {
  const cluster = await Cluster.ready(["a", "b", "c"]);
  const urls: string[] = [];
  const proxy = (url: string, init: RequestInit) => {
    // A survey that is decided aborts its remaining requests, and those that have not begun reach no proxy.
    if (!init.signal.aborted) urls.push(url);
    return fetch(
      url.replace(/^http:\/\/(\w)\.test/, (_, id) => cluster.addresses[id].replace("ws", "http")),
      init,
    );
  };
  const addresses = "http://a.test, http://b.test, http://c.test";
  const client = edgeClient({ cluster: addresses, fetch: proxy, credential: "", ...PATIENT });
  await count(client, 100);
  assert.ok(urls.length <= 5, urls.join());
});

test("calls go singly where the route is refused", async () => {
  const cluster = await Cluster.ready(["a"]);
  const status = (code: number) => async () => new Response("no", { status: code });
  const refusals: ((request: Sent) => Promise<Response>)[] = [
    async () => Response.json({ code: "NotFound", message: "there is no such route" }, { status: 404 }),
    ...[200, 302, 401, 403, 405, 413, 500, 503].map(status),
    (request) => request.pass().then(status(400)),
    () => Promise.reject(new TypeError("reset")),
    // A `fetch` without streams, as in React Native.
    (request) => request.pass().then(({ status, headers }) => ({ status, headers }) as Response),
  ];
  for (const refuse of refusals) {
    const client = clientOf(cluster, (request) => (isBatch(request) ? refuse(request) : request.pass()), PATIENT);
    await count(client, 5);
    assert.ok(client.sent.splice(0).filter(isBatch).length <= 3);
    await count(client, 5);
    assert.equal(sizes(client.sent), [1, 1, 1, 1, 1]);
  }
});

test("a limit on requests, or a dead node behind a load balancer, does not pass for a refused route", async () => {
  const cluster = await Cluster.ready(["a"]);
  const refusal = async (status: number) => new Response("", { status });
  let tokens = 0;
  const limited = (request: Sent, at: number) => {
    // Each round of retries finds room for one request.
    if (at > 0 && tokens === 0) setTimeout(() => (tokens = 0));
    return at > 0 && tokens++ === 0 ? request.pass() : refusal(429);
  };
  const unlucky = (request: Sent) => (isBatch(request) && ++batches <= 2 ? refusal(502) : request.pass());
  let batches = 0;
  for (const network of [limited, unlucky]) {
    const client = clientOf(cluster, network, PATIENT);
    await count(client, 100);
    assert.ok(client.sent.length <= 5, `${sizes([...client.sent])}`);
  }
});

test("a batch that a proxy refuses but delivers late runs no command again", async () => {
  const late: Sent[] = [];
  const network = async (request: Sent) =>
    isBatch(request) && late.push(request) ? new Response("", { status: 400 }) : request.pass();
  const { kv } = clientOf(await Cluster.ready(["a"]), network, PATIENT);
  await Promise.all([kv.increment({ key: "n" }), kv.increment({ key: "n" })]);
  await kv.put({ key: "acknowledges", value: "" });
  await (await late[0].pass()).text();
  assert.is((await kv.get("n")).value, "2");
});

test("reads whose replies do not fit are sent again, and no command is", async () => {
  const { kv, sent } = clientOf(await Cluster.ready(["a"]), undefined, PATIENT);
  const textAt = (at: number) => `${at}`.padEnd(60_000, "x");
  await Promise.all(times(120, (at) => kv.put({ key: `k${at}`, value: textAt(at) })));
  sent.length = 0;
  const reads = times(120, (at) => kv.get(`k${at}`));
  const [all, { value }] = await Promise.all([kv.list({ prefix: "k" }), kv.increment({ key: "n" })]);
  assert.equal([all.entries.length, value], [120, 1]);
  assert.ok((await Promise.all(reads)).every(({ value }, at) => value === textAt(at)));
  assert.is(sent.flatMap(callsIn).filter(({ path }) => path.endsWith("increment")).length, 1);
  assert.equal(sizes(sent), [122, 52, 1]);
});

test("the lines that have arrived count when a reply breaks off", async () => {
  const cut = gate();
  const network = async (request: Sent, at: number) => {
    const response = await request.pass();
    if (at > 0) return response;
    const text = await response.text();
    const start = (controller) => {
      controller.enqueue(new TextEncoder().encode(text.slice(0, text.indexOf("\n") + 10)));
      void cut.opened.then(() => controller.close());
    };
    return new Response(new ReadableStream({ start }), response);
  };
  const { kv, sent } = clientOf(await Cluster.ready(["a"]), network, PATIENT);
  const values: number[] = [];
  const calls = times(4, async () => values.push((await kv.increment({ key: "n" })).value));
  await until("the first call has ended", () => values.length === 1);
  cut.open();
  await Promise.all(calls);
  assert.equal([values.sort(), sent.slice(1).flatMap(callsIn).length], [[1, 2, 3, 4], 3]);
});

test("a fetch that adds each user's credential itself sends no call as another user", async () => {
  const cluster = await Cluster.ready(["a"], { secret });
  const current = new AsyncLocalStorage<string>();
  const { kv } = edgeClient({
    cluster: cluster.urls,
    fetch: (url, init) =>
      fetch(url, { ...init, headers: { ...init.headers, authorization: `Bearer ${current.getStore()}` } }),
  });
  const users = await Promise.all(
    ["ann", "bob"].map((subject) => issueCredential({ secret, subject, rights: [`kv:write:${subject}/*`] })),
  );
  const put = () => kv.put({ key: "ann/k", value: "v" });
  const outcomes = await Promise.allSettled(users.map((user) => current.run(user, put)));
  assert.equal(
    outcomes.map(({ reason }) => reason?.code),
    [undefined, "Forbidden"],
  );
});

test("an unbound fetch fails each call at once, with its cause", async () => {
  const cause = new TypeError("Illegal invocation: function called with incorrect `this` reference.");
  let sent = 0;
  const fetch = (): never => {
    sent++;
    throw cause;
  };
  const { kv, locks } = edgeClient({ cluster: "a:1,b:1", fetch, credential: "" });
  const calls = [kv.delete("a"), kv.delete("b"), locks.request("a", () => {})];
  for (const error of await Promise.all(calls.map((call) => rejection(call, "InvalidOptions")))) {
    assert.equal([error.outcomeUnknown, error.cause === cause], [false, true]);
    assert.match(error.message, "bind the fetch option");
  }
  assert.is(sent, 2);
});

test.run();
