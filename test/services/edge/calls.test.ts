import { runInNewContext } from "node:vm";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { edgeClient, MachineError, ViewstampError } from "../../../src/entry/edge.ts";
import { viewstampJobs } from "../../../src/entry/jobs.ts";
import { issueCredential } from "../../../src/hosting/setup/issue-credential.ts";
import { command, defineMachine, query } from "../../../src/kernel/machine/definitions/define.ts";
import { JobClient } from "../../../src/services/jobs/client/client.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { webSocket } from "../../../transports/websocket.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { freePorts } from "../../harness/ports.ts";
import { rejection } from "../../harness/rejection.ts";
import { until } from "../../harness/until.ts";
import { Cluster } from "../../hosting/http/cluster.ts";
import { authority } from "../../transports/certificates.ts";
import { cleanUp, echo, listen } from "../../transports/recorder.ts";
import { bundle } from "./bundle.ts";
import { clientOf, hangingAddress, loseAnswer, never, stopPrimary } from "./support.ts";

const secret = "0123456789abcdef".repeat(4);
const stock = defineMachine({
  name: "stock",
  version: 1,
  init: () => ({ count: 0 }),
  commands: {
    add: command(v.number(), (state, by) => {
      if (state.count + by < 0) throw new MachineError("LockLost", { have: BigInt(state.count) });
      return (state.count += by);
    }),
    crash: command(v.undefined(), () => {
      throw new Error("a bug");
    }),
  },
  queries: { echo: query(v.unknown(), (_, input) => input) },
});
const oneNode = (options = {}) => Cluster.ready(["a"], { machines: [kv, stock], ...options });
const asText = (url: string) => url.replace(/\/v1.*/, "");

onPacedClock(test);
test.after.each(cleanUp);

test("kv has the calls, results and errors of the other clients", async () => {
  const client = clientOf(await oneNode());
  const { version } = await client.kv.put({ key: "../a?b#c", value: new Uint8Array([0, 255]), fence: 7n });
  assert.equal(await client.kv.get("../a?b#c"), { value: new Uint8Array([0, 255]), version });
  assert.equal(await client.kv.getMany(["missing"]), [undefined]);
  assert.is(await client.kv.get("missing"), undefined);
  assert.is((await client.kv.compareAndSet({ key: "new", version: 0, value: "x" })).done, true);
  assert.is((await client.kv.list({})).entries.length, 2);
  const fenced = await rejection(client.kv.put({ key: "../a?b#c", value: "late", fence: 6n }), "Fenced");
  assert.equal({ ...fenced.data }, { key: "../a?b#c", token: 6n, greatest: 7n });
  assert.match(JSON.stringify(fenced.data), '"token":"6"');
  await rejection(client.kv.increment({ key: "new" }), "InvalidInput");
  await rejection(client.kv.put({ key: "big", value: "x".repeat(1_000_000) }), "InvalidInput");
  await rejection(client.kv.put({ key: "e", value: "", ephemeral: true }), "InvalidInput");
  await rejection(client.kv.transact({ writes: [{ key: "e", value: "", ephemeral: true }] }), "InvalidInput");
  assert.is(await client.kv.delete("new"), true);
});

test("kv knows which of its calls are queries", async () => {
  const fetch = async () => Response.json({ code: "Internal", message: "", outcomeUnknown: true }, { status: 500 });
  const client = edgeClient({ cluster: "a:1", fetch });
  for (const name of Object.keys({ ...kv.commands, ...kv.queries })) {
    const error = await rejection(client.kv[name as "get"]("key"), "Internal");
    assert.is(error.outcomeUnknown, name in kv.commands, name);
  }
});

test("a machine is called by its type, with every kind of value", async () => {
  const client = clientOf(await oneNode());
  const calls = await client.machine<typeof stock>("stock");
  const count: number = await calls.add(2);
  assert.is(count, 2);
  const values = [
    ...[
      undefined,
      null,
      "\ud800",
      1.5,
      Number.NaN,
      -Infinity,
      2n ** 70n,
      new Date(5),
      new Uint8Array(100_000).fill(200),
    ],
    ...[new Map([[1n, new Set([undefined])]]), [[undefined]], { $bytes: "text" }, { $object: { $map: 1n } }, { a: {} }],
  ];
  for (const value of values) assert.equal(await calls.echo(value), value);
  assert.ok(Object.is(await calls.echo(-0), -0));
  assert.ok(Number.isNaN(Number(await calls.echo(new Date(Number.NaN)))));
  assert.equal(await calls.echo(runInNewContext("({ a: new Uint8Array([1]) })")), { a: new Uint8Array([1]) });
  assert.equal(Object.keys((await calls.echo(JSON.parse('{"__proto__":1,"b":2}'))) as object).sort(), [
    "__proto__",
    "b",
  ]);

  const refusal = await calls.add(-3).catch((error) => error);
  assert.instance(refusal, MachineError);
  assert.equal([refusal.code, refusal.data], ["LockLost", { have: 2n }]);
  assert.is((await rejection(calls.add("1"), "InvalidInput")).outcomeUnknown, false);
  assert.is((await rejection(calls.crash(), "MachineFailed")).outcomeUnknown, true);
  await rejection(calls.missing(), "UnknownCommand");
  await rejection(client.machine<typeof stock>("stock", { version: 2 }).add(1), "WrongMachine");
});

test("bad input is refused before anything is sent", async () => {
  const client = clientOf(await Cluster.plan(["a"]));
  const cycle: unknown[] = [];
  cycle.push(cycle);
  for (const value of [cycle, () => {}, Symbol(), new (class Own {})(), /x/])
    await rejection(client.machine<typeof stock>("stock").echo(value), "InvalidInput");
  for (const options of [{ timeoutMs: "5" }, { timeoutMs: 0 }, { timeout: 5 }, { signal: {} }, null])
    await rejection(client.kv.get("a", options as never), "InvalidOptions");
  const reason = new Error("no longer needed");
  assert.is(await client.kv.get("a", { signal: AbortSignal.abort(reason) }).catch((error) => error), reason);
  assert.equal(client.sent, []);

  const isInvalid = (error: unknown) => error instanceof ViewstampError && error.code === "InvalidOptions";
  assert.throws(() => client.machine("../leases"), isInvalid);
  assert.throws(() => edgeClient(undefined as never), isInvalid);
  for (const cluster of ["", "host", "memory://a", ["http://user:word@a"], "http://a/?b", undefined])
    assert.throws(() => edgeClient({ cluster } as never), isInvalid, String(cluster));
  for (const options of [{ credential: Promise.resolve("") }, { fetch: 1 }, { silenceMs: -1 }, { sessionTtlMs: 1 }])
    assert.throws(() => edgeClient({ cluster: "a:1", ...options } as never), isInvalid);
});

test("a cluster may be spelled as for the other clients", async () => {
  const spellings = [
    ["a=ws://h:1; b=wss://h/path/", ["http://h:1", "https://h/path"]],
    [
      ["h:1", "HTTPS://h/", "[::1]:2"],
      ["http://[::1]:2", "http://h:1", "https://h"],
    ],
    [{ a: "http://h:1", b: "h:2" }, ["http://h:1", "http://h:2"]],
  ] as const;
  for (const [cluster, expected] of spellings) {
    const urls = new Set<string>();
    const fetch = async (url: string) =>
      urls.add(asText(url)).size < expected.length ? new Response("", { status: 502 }) : Response.json(true);
    await edgeClient({ cluster, fetch }).kv.delete("a");
    assert.equal([...urls].sort(), expected);
  }
});

test("a command runs once when its answer is lost, or is not from a node", async () => {
  const faults = [
    loseAnswer,
    (request) => request.pass().then(() => new Response("<h1>Bad Gateway</h1>", { status: 502 })),
    (request) => request.pass().then(() => new Response("<h1>Sign in</h1>")),
    (request) => request.pass().then(never),
  ] satisfies Parameters<typeof clientOf>[1][];
  const client = clientOf(
    await Cluster.ready(["a", "b", "c"]),
    (request, at) => faults[at]?.(request) ?? request.pass(),
  );
  assert.is((await client.kv.increment({ key: "n" })).value, 1);
  assert.is(new Set(client.sent.map(({ key }) => key)).size, 1);
  assert.is(new Set(client.sent.map(({ url }) => url)).size, 3);
  assert.ok(client.sent[3]!.signal.aborted, "the attempt that hangs is given up");
  assert.is((await client.kv.increment({ key: "n" })).value, 2);
});

test("calls get past an address that hangs and one that refuses connections", async () => {
  const cluster = await oneNode();
  const addresses = [await hangingAddress(), `127.0.0.1:${await freePorts(1)}`, ...cluster.urls];
  for (let count = 1, tried = new Set(); tried.size < 3; count++) {
    // A client stays with the primary once it has found it.
    const client = clientOf(cluster, undefined, { cluster: addresses, silenceMs: 100 });
    assert.is((await client.kv.increment({ key: "n" })).value, count);
    for (const { url } of client.sent) tried.add(url);
  }
});

test("a client stays with the primary, and finds the next one", async () => {
  const cluster = await Cluster.ready(["a", "b", "c"], { suspectMs: 2000 });
  const client = clientOf(cluster, undefined, { silenceMs: 30_000 });
  const ports = () => [...new Set(client.sent.splice(0).map(({ url }) => new URL(url).port))];
  for (const _ of ["before a failover", "after it"]) {
    let port: string;
    do {
      await client.kv.put({ key: "k", value: "v" });
      ({ port } = new URL(cluster.addresses[await cluster.primary()]));
    } while (ports().at(-1) !== port);
    for (let count = 0; count < 20; count++) await client.kv.get("k");
    assert.equal(ports(), [port]);
    await stopPrimary(cluster);
  }
});

test("only the queries of keys and jobs go without an idempotency key", async () => {
  const client = clientOf(await oneNode({ machines: [kv, viewstampJobs] }));
  await client.kv.get("k");
  await client.jobs.get("mail", "1");
  await client.kv.put({ key: "k", value: "v" });
  await client.machine("kv", { queries: ["increment"] }).increment({ key: "n" });
  assert.equal(
    client.sent.map(({ key }) => key !== null),
    [false, false, true, true],
  );
});

test("an answer that is slower than silenceMs still counts", async () => {
  const cluster = await oneNode();
  const network = (request, at) =>
    at > 0 ? never() : until("a second attempt", () => client.sent.length > 1).then(() => request.pass());
  const client = clientOf(cluster, network, { silenceMs: 500 });
  assert.is((await client.kv.increment({ key: "n" })).value, 1);
});

test("counters stay exact through a failover", async () => {
  const cluster = await Cluster.ready(["a", "b", "c"]);
  const client = edgeClient({ cluster: cluster.addresses });
  const values: number[] = [];
  const count = async () => {
    for (let round = 0; round < 15; round++) values.push((await client.kv.increment({ key: "n" })).value);
  };
  const counting = Promise.all([count(), count(), count(), count()]);
  await until("some have counted", () => values.length >= 8);
  await Promise.all([stopPrimary(cluster), counting]);
  assert.equal(
    values.sort((a, b) => a - b),
    Array.from({ length: 60 }, (_, at) => at + 1),
  );
});

test("outcomeUnknown is true only if an attempt may have taken effect", async () => {
  const refuse = (status: number, body: object) => async () => Response.json({ message: "no", ...body }, { status });
  const overloaded = refuse(503, { code: "Overloaded" });
  const cases = [
    [[overloaded], "Timeout", false],
    [[refuse(503, { code: "Timeout", outcomeUnknown: true }), overloaded], "Timeout", true],
    [[never], "Timeout", true],
    [[refuse(500, { code: "FST_REPLY_FROM_INTERNAL_SERVER_ERROR" }), overloaded], "Timeout", true],
    [[refuse(504, { code: "Timeout" })], "Timeout", true],
    [[refuse(502, { code: "NO", refused: true })], "Timeout", true],
    [[refuse(500, { code: "Internal" })], "Internal", true],
    [[refuse(408, { code: "RequestTimeout" })], "Timeout", false],
    [[refuse(413, { code: "FST_ERR_CTP_BODY_TOO_LARGE" })], "InvalidInput", false],
    [[refuse(403, { code: "Forbidden" })], "Forbidden", false],
    [[refuse(429, { code: "TooManyKeys" })], "Overloaded", false],
    [[() => Promise.reject(new TypeError("reset")), refuse(401, { code: "Unauthorized" })], "Unauthorized", true],
  ] as const;
  const check = async ([answers, code, isUnknown]: (typeof cases)[number]) => {
    let at = 0;
    const fetch = () => answers[Math.min(at++, answers.length - 1)]!();
    const error = await rejection(edgeClient({ cluster: "a:1", fetch, timeoutMs: 1500 }).kv.delete("a"), code);
    assert.is(error.outcomeUnknown, isUnknown, error.message);
  };
  await Promise.all(cases.map(check));
});

test("a timeout names each address and its fault", async () => {
  const [port] = await freePorts(1);
  const hanging = await hangingAddress();
  const client = edgeClient({ cluster: [`127.0.0.1:${port}`, hanging], timeoutMs: 1500, silenceMs: 50 });
  const error = await rejection(client.kv.get("a"), "Timeout");
  assert.match(error.message, `${hanging}: no answer`);
  assert.match(error.message, new RegExp(`${port}: [^;]*refused`, "i"));
  assert.is((error.cause as ViewstampError).code, "NoQuorum");
});

test("an untrusted certificate fails a call at once, unless another address serves it", async () => {
  const listener = await listen(webSocket({ tls: authority().issue() }), "wss://127.0.0.1:0", echo);
  const { url } = listener.listener;
  const error = await rejection(edgeClient({ cluster: url }).kv.delete("a"), "InvalidOptions");
  assert.match(error.message, /certificate of https:\S+ is not trusted/);
  assert.is(error.outcomeUnknown, false);
  const { kv } = edgeClient({ cluster: [url, ...(await oneNode()).urls] });
  for (let count = 1; count <= 5; count++) assert.is((await kv.increment({ key: "n" })).value, count);
});

test("an error does not repeat the whole URL", async () => {
  const fetch = (url: string) => Promise.reject(new TypeError(`error sending request for url (${url}): reset`));
  const { locks } = edgeClient({ cluster: "a:1", fetch, timeoutMs: 50, silenceMs: 50 });
  const error = await rejection(
    locks.request("x".repeat(5000), { steal: true }, () => {}),
    "Timeout",
  );
  assert.match(error.message, "(http://a:1): reset");
  assert.ok(error.message.length < 300);
});

test("a signal ends a call that hangs, and its requests", async () => {
  const client = clientOf(await Cluster.plan(["a"]), never);
  const stop = new AbortController();
  const call = client.kv.get("a", { signal: stop.signal }).catch((error) => error);
  await until("it is sent", () => client.sent.length > 0);
  stop.abort("enough");
  assert.is(await call, "enough");
  assert.ok(client.sent.every(({ signal }) => signal.aborted));
});

test("credentials are sent, refreshed after a refusal, and never shown", async () => {
  const cluster = await oneNode({ secret });
  const good = await issueCredential({ secret, subject: "app", rights: ["kv:write:app/*"] });
  const put = (credential, key = "app/a", timeoutMs = 30_000) =>
    edgeClient({ cluster: cluster.urls, credential, timeoutMs }).kv.put({ key, value: "" });
  await put(`${good}\n`);
  const given = ["expired", good];
  await put(async () => given.shift());
  await rejection(put(good, "other"), "Forbidden");
  for (const credential of [undefined, "wrong", () => "wrong", () => 5, "top\nsecret"])
    assert.not.match((await rejection(put(credential), "Unauthorized")).message, /wrong|top/);
  const cause = new Error("vault is down");
  assert.is(
    (
      await rejection(
        put(() => Promise.reject(cause)),
        "Unauthorized",
      )
    ).cause,
    cause,
  );
  assert.is((await rejection(put(never, "app/a", 50), "Timeout")).outcomeUnknown, false);
});

test("a tenant's jobs are limited, paused, found and mended", async () => {
  const client = clientOf(await oneNode({ machines: [kv, viewstampJobs] }));
  const { jobs } = client;
  assert.equal(await jobs.configure("q", { groupMaxWaiting: 1, attempts: 7 }), { groupMaxWaiting: 1, attempts: 7 });
  await jobs.add("q", 1, { id: "a", group: "acme", jitter: 0.5 });
  await client.commit({ jobs: [{ queue: "q", data: 2, group: "other", maxBackoffMs: 9000 }] });
  await rejection(jobs.add("q", 3, { group: "acme" }), "QuotaExceeded");
  assert.equal([await jobs.pause("q", { group: "acme" }), await jobs.pause("q", { group: "acme" })], [true, false]);
  const listed = (await jobs.list("q", { group: "acme" })).jobs.map((job) => [job.id, job.attempts, job.heldBy]);
  assert.equal(listed, [["a", 7, "groupPaused"]]);
  assert.is(await jobs.reschedule("q", "a", { at: new Date(Date.now() + 3_600_000) }), true);
  assert.is(await jobs.cancelAll("q", "delayed", { group: "acme" }), 1);
  assert.is(await jobs.retryAll("q", "cancelled", { group: "acme" }), 1);
  await rejection(jobs.cancelAll("q", "done" as never), "InvalidInput");
  assert.is(await jobs.cancelAll("q", "waiting"), 2);
  assert.equal([await jobs.retry("q", "a"), await jobs.remove("q", "a")], [true, false]);
  assert.equal([await jobs.cancel("q", "a", { undo: false }), await jobs.cancel("q", "a")], [true, false]);
  assert.is(await jobs.resume("q", { group: "acme" }), true);
  await rejection(jobs.cancelAll("q", "waiting", { group: undefined }), "InvalidOptions");
});

test("the jobs have each method of connectJobs that needs no session", async () => {
  const methods = Object.getOwnPropertyNames(JobClient.prototype);
  const { jobs } = edgeClient({ cluster: "a:1" });
  assert.equal(methods.filter((name) => !(name in jobs)).sort(), [
    "close",
    "events",
    "result",
    "setSchedules",
    "watch",
    "work",
  ]);
  assert.equal(
    Object.keys(jobs).filter((name) => !methods.includes(name)),
    [],
  );
});

test("jobs are added in bulk, counted, scheduled and pruned", async () => {
  const { jobs } = edgeClient({ cluster: (await Cluster.ready(["a"], { machines: [viewstampJobs] })).urls });
  const at = new Date(Date.now() + 86_400_000);
  const added = await jobs.addMany("q", [
    { data: 1, id: "a", at },
    { data: 2, id: "b", group: "acme" },
    { data: 3, id: "a" },
  ]);
  assert.equal(
    added.map(({ added }) => added),
    [true, true, false],
  );
  assert.is((await jobs.get("q", "a"))?.at, at.getTime());
  await rejection(jobs.addMany("q", [{ data: 4 }, { data: 5, attempts: 0 }]), "InvalidInput");
  // The limits on the duration of a call are not those of a job's options.
  await jobs.add("q", 6, { delayMs: 86_400_000, backoffMs: 0 });
  assert.equal(await jobs.counts("q"), {
    waiting: 1,
    delayed: 2,
    blocked: 0,
    running: 0,
    done: 0,
    failed: 0,
    cancelled: 0,
  });
  assert.is(await jobs.reschedule("q", "a", { delayMs: 0 }), true);
  await rejection(jobs.list("q", { group: undefined }), "InvalidOptions");
  await rejection(jobs.counts("q", { consistency: "local" }), "InvalidOptions");

  await jobs.pause("q", { group: "acme" });
  assert.equal([await jobs.pausedGroups("q"), await jobs.workers("q")], [["acme"], []]);
  assert.equal(
    (await jobs.queues()).map(({ name }) => name),
    ["q"],
  );
  assert.equal([await jobs.cancelAll("q", "waiting"), await jobs.prune("q", "cancelled")], [2, 2]);

  const name = "../new year?";
  const { nextAt } = await jobs.schedule(name, { queue: "q", cron: "0 0 1 1 *", timeZone: "UTC", data: new Set([1]) });
  assert.is(nextAt, Date.UTC(new Date().getUTCFullYear() + 1));
  assert.equal(
    (await jobs.schedules()).map((one) => [one.name, one.data]),
    [[name, new Set([1])]],
  );
  await rejection(jobs.schedule("s", { queue: "q", cron: "never" }), "InvalidInput");
  assert.equal((await jobs.get("q", (await jobs.runSchedule(name))!.id))?.data, new Set([1]));
  assert.equal(
    [await jobs.unschedule(name), await jobs.unschedule(name), await jobs.runSchedule(name)],
    [true, false, undefined],
  );
});

test("bulk calls span several batches", async () => {
  const { jobs } = edgeClient({ cluster: (await Cluster.ready(["a"], { machines: [viewstampJobs] })).urls });
  const keyed = Array.from({ length: 1200 }, (_, at) => ({ data: 0, key: `${at % 600}` }));
  for (const part of [keyed.slice(0, 600), keyed.slice(600), Array(600).fill({ data: 0 })])
    await jobs.addMany("q", part);
  assert.is(await jobs.cancelAll("q", "waiting"), 1200);
  assert.is((await jobs.counts("q")).waiting, 600);
  assert.is(await jobs.retryAll("q", "cancelled"), 1200);
  assert.equal([await jobs.cancelAll("q", "blocked"), await jobs.prune("q", "cancelled")], [600, 600]);
});

test("a bundle with a machine's type holds no machine and no library", async () => {
  const { files } = await bundle(`
    import { edgeClient } from "./src/entry/edge.ts";
    import type { kv } from "./src/entry/kv.ts";
    export default edgeClient({ cluster: "a:1" }).machine<typeof kv>("kv");`);
  assert.ok(files.includes("src/services/edge/send.ts"));
  assert.equal(
    files.filter((file) => /node_modules|src\/services\/kv\/|machine\//.test(file)),
    // Only tables of field names, with which a call is checked and sent in its lowest version.
    ["options", "call-table", "lowest-version"].map((name) => `src/services/jobs/machine/${name}.ts`),
  );
});

test.run();
