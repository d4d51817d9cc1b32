// The calls behind the dashboard, on real nodes.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../../../mod.ts";
import { PermanentError, viewstampJobs } from "../../../../src/entry/jobs.ts";
import { changeJobs } from "../../../../src/hosting/http/dashboard/job-bulk.ts";
import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import { kv } from "../../../../src/services/kv/machine.ts";
import { onPacedClock } from "../../../harness/paced-clock.ts";
import { fc } from "../../../harness/properties.ts";
import { shop } from "../../../harness/shop.ts";
import { until } from "../../../harness/until.ts";
import { Replica } from "../../../services/jobs/support.ts";
import { Cluster } from "../cluster.ts";
import { clientWithin, closeAll, delayLock, failOrders, jobsOf, kvOf, locksOf, pageUrl } from "./rig.ts";

onPacedClock(test);
test.after.each(closeAll);

const CALM = { suspectMs: 10_000 };
const ALL = { text: "", match: "contains", onlyContended: false, session: "", from: "", limit: 100 };

function callerOf(cluster: Cluster, id: string, credential?: string) {
  return async (name: string, input: unknown, more: Record<string, string> = {}) => {
    const headers = {
      "Content-Type": "application/json",
      ...(credential && { Authorization: `Bearer ${credential}` }),
      ...more,
    };
    const response = await fetch(`${pageUrl(cluster, id)}/api/${name}`, {
      method: "POST",
      headers,
      body: JSON.stringify(input),
    });
    return { status: response.status, ...(await response.json()) };
  };
}

async function backupOf(cluster: Cluster): Promise<string> {
  return (await cluster.primary()) === "c" ? "b" : "c";
}

const namesOf = ({ rows }) => rows.map(({ name }) => name);

test("the page needs no credential, is served under the node's path, and admits only its own script", async () => {
  const cluster = await Cluster.ready(["a"], { secret: generateSecret() }, "/app/cluster");
  for (const path of ["/ui", "/ui/"]) {
    const { status, headers, text } = await cluster.get("a", path);
    assert.is(status, 200);
    assert.match(text, /^<!doctype html>/);
    assert.match(
      headers.get("Content-Security-Policy")!,
      /^default-src 'none'; script-src 'sha256-[^' ]+';.*frame-ancestors 'none'/,
    );
  }
});

test("a backup reports every node, the primary's lag and latency, and a node that is gone", async () => {
  const cluster = await Cluster.ready(["a", "b", "c"], CALM);
  const [primary, backup] = [await cluster.primary(), await backupOf(cluster)];
  await (await kvOf(cluster)).put({ key: "k", value: "v" });
  const call = callerOf(cluster, backup);
  const overview = await call("overview", {});
  assert.equal([overview.self, overview.primary, overview.serving, overview.problems], [backup, primary, true, []]);
  assert.equal(
    overview.nodes.map(({ status }) => status.id),
    ["a", "b", "c"],
  );
  const { lag, gauges } = overview.nodes.find(({ id }) => id === primary).status;
  assert.is(lag.length, 2);
  assert.ok(gauges.find(({ name }) => name === "commit_ms.count").value > 0);

  await cluster.replicas.get(primary)!.stop();
  const after = await until("another node serves", async () => {
    const one = await call("overview", {});
    return one.serving && one.primary !== primary && one.isCurrent && one;
  });
  assert.equal(after.problems, [`${primary}: unreachable, not in the view`]);
  assert.equal([after.views.at(-2).primary, after.views.at(-1).primary], [primary, after.primary]);
});

test("looking adds nothing to the log and leaves a cached lock cached", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  const locks = await locksOf(cluster, "hot", { cache: { minReuses: 0, idleMs: 600_000 } });
  await locks.request("cached", () => {});
  const logEnd = async () => (await cluster.replicas.get("a")!.status()).viewstamp.seqno;
  const before = await logEnd();
  const call = callerOf(cluster, "a");
  await call("overview", {});
  await call("keys", { prefix: "" });
  assert.equal(
    (await call("sessions", { from: 0 })).rows.map(({ owner, held }) => [owner, held]),
    [["hot", 1]],
  );
  assert.is((await call("locks", ALL)).rows[0].holders[0].isCached, true);
  await locks.request("cached", () => {});
  assert.is(await logEnd(), before);
});

test("locks are searched by prefix, text, holder, session and contention, page by page", async () => {
  // The small limit on replies makes the node shorten the machine's pages.
  const cluster = await Cluster.ready(["a"], { ...CALM, maxBodyBytes: 4096 });
  const [one, other] = [await locksOf(cluster, "Billing"), await locksOf(cluster, "mail")];
  const jobs = Array.from({ length: 150 }, (_, at) => `job/${String(at).padStart(3, "0")}`);
  await Promise.all(jobs.map((name) => one.acquire(name)));
  await other.acquire("Report");
  await other.semaphore("job/pool", 3).acquire();
  for (let count = 0; count < 12; count++) other.acquire("job/007").catch(() => {});
  const call = callerOf(cluster, "a");
  const search = (wanted: object) => call("locks", { ...ALL, ...wanted });

  const contended = await until("all wait", async () => {
    const page = await search({ onlyContended: true });
    return page.rows[0]?.waiterCount === 12 && page;
  });
  assert.equal([namesOf(contended), contended.rows[0].waiters.length], [["job/007"], 10]);
  const first = await search({ text: "job/", match: "prefix" });
  const second = await search({ text: "job/", match: "prefix", from: first.next });
  assert.equal([...namesOf(first), ...namesOf(second)], ["job/pool", ...jobs]);
  assert.equal([first.rows.length, first.rows[0].permits, second.next], [100, 3, undefined]);
  assert.equal(namesOf(await search({ text: "-", match: "prefix" })), []);
  assert.equal(namesOf(await search({ text: "x".repeat(20_000), match: "prefix" })), []);
  assert.equal(namesOf(await search({ text: "rePORT" })), ["Report"]);
  const ofOther = ["job/pool", "Report", "job/007"];
  assert.equal(namesOf(await search({ text: "MAIL" })), ofOther);
  const { session } = contended.rows[0].waiters[0];
  for (const text of [session, `Session ${session}`]) assert.equal(namesOf(await search({ text })), ofOther);
  assert.equal(namesOf(await search({ session: contended.rows[0].waiters[0].session })), ofOther);
});

test("folders group their keys, across pages and whatever characters the keys have", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  const folders = Array.from({ length: 130 }, (_, at) => `d${100 + at}/`);
  const keys = [
    ...["a", "a/", "a0", "z"],
    ...Array.from({ length: 300 }, (_, at) => `a/${at % 2 ? "\uffff" : ""}${at}`),
    ...folders.flatMap((folder) => [`${folder}x`, `${folder}y/z`]),
  ];
  await (await kvOf(cluster)).transact({ writes: keys.map((key) => ({ key, value: "" })) });
  const call = callerOf(cluster, "a");
  const names = async (prefix: string, after?: string): Promise<string[]> => {
    const { rows, next } = await call("keys", { prefix, after, hasFolders: true });
    return [...rows.map(({ key, folder }) => key ?? `[${folder}]`), ...(next ? await names(prefix, next) : [])];
  };
  assert.equal(await names(""), ["a", "[a/]", "a0", ...folders.map((folder) => `[${folder}]`), "z"]);
  assert.equal(await names("d100/"), ["d100/x", "[d100/y/]"]);
});

test("a key is edited or deleted only at the version that was seen, and keeps its TTL", async () => {
  const cluster = await Cluster.ready(["a", "b", "c"], CALM);
  const [kv, call] = [await kvOf(cluster), callerOf(cluster, await backupOf(cluster))];
  const { version } = await kv.put({ key: "k", value: "old", ttlMs: 600_000 });
  const value = "\0".repeat(65_536);
  assert.is((await call("write", { key: "k", version, value: `${value}!` })).code, "InvalidInput");
  assert.ok((await call("write", { key: "k", version, value })).isWritten);
  for (const stale of [{ value: "lost update" }, {}])
    assert.is((await call("write", { key: "k", version, ...stale })).isWritten, false);
  const edited = (await kv.getWithTtl("k"))!;
  assert.ok(edited.value === value && edited.expiresInMs! > 0 && edited.expiresInMs! <= 600_000);
  assert.ok((await call("write", { key: "k", version: edited.version })).isWritten);
  assert.is(await kv.get("k"), undefined);
});

test("each machine is listed with its version, size, gauges and calls", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  await (await kvOf(cluster)).put({ key: "k", value: "v".repeat(50_000) });
  const listed = async (name: string) =>
    (await callerOf(cluster, "a")("machines", {})).rows.find((row) => row.name === name);
  await until("the value is measured", async () => (await listed("kv")).bytes > 50_000);
  const { version, gauges, commands, queries } = await listed("kv");
  assert.equal([version, gauges[0]], [2, { name: "keys", value: 1 }]);
  assert.ok(commands.includes("put") && queries.includes("get") && !commands.includes("get"));
  assert.ok((await listed("locks")).bytes < 50_000);
});

test("keys are listed with a preview and read in full", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  const kv = await kvOf(cluster);
  await Promise.all(Array.from({ length: 101 }, (_, at) => kv.put({ key: `k/${1000 + at}`, value: "x".repeat(2000) })));
  await kv.put({ key: "\ud800", value: new Uint8Array([0, 255]), ttlMs: 600_000 });
  const call = callerOf(cluster, "a");
  const first = await call("keys", { prefix: "k/" });
  assert.equal([first.rows.length, first.rows[0].value.length, first.rows[0].length], [100, 120, 2000]);
  assert.equal(
    (await call("keys", { prefix: "k/", after: first.next })).rows.map(({ key }) => key),
    ["k/1100"],
  );
  assert.is((await call("key", { key: "k/1000" })).value.length, 2000);
  const { value, isText, expiresInMs } = await call("key", { key: "\ud800" });
  assert.equal([value, isText, expiresInMs > 0], ["00ff", false, true]);
});

test("sessions are listed page by page", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  await Promise.all(Array.from({ length: 101 }, () => locksOf(cluster, "")));
  const call = callerOf(cluster, "a");
  const first = await call("sessions", { from: 0 });
  const second = await call("sessions", { from: first.next });
  assert.equal([first.rows.length, second.rows.length, second.next], [100, 1, undefined]);
  assert.is(new Set([...first.rows, ...second.rows].map(({ id }) => id)).size, 101);
});

test("only the primary shows a session's address and subject, only to admins, and also after a failover", async () => {
  const secret = generateSecret();
  const cluster = await Cluster.ready(["a", "b", "c"], { ...CALM, secret });
  const admin = await issueCredential({ secret, subject: "root", rights: ["admin"] });
  const user = await issueCredential({ secret, subject: "ada", rights: ["locks:write:*"] });
  await (await locksOf(cluster, "", { credential: user })).acquire("1");
  await (await locksOf(cluster, "", { credential: admin })).acquire("2");
  const originsOf = (rows) => rows.map(({ address = "?", subject = "?" }) => `${subject}@${address}`).join();
  const holders = async (id: string, credential: string) =>
    originsOf((await callerOf(cluster, id, credential)("locks", ALL)).rows?.map(({ holders }) => holders[0]) ?? []);
  const [primary, backup, known] = [await cluster.primary(), await backupOf(cluster), "ada@127.0.0.1,root@127.0.0.1"];
  assert.equal([await holders(primary, admin), await holders(primary, user)], [known, "?@?,?@?"]);
  assert.is(originsOf((await callerOf(cluster, primary, admin)("sessions", { from: 0 })).rows), known);
  await until("the backup lists both without origins", async () => (await holders(backup, admin)) === "?@?,?@?");

  await cluster.replicas.get(primary)!.stop();
  const rest = ["a", "b", "c"].filter((id) => id !== primary);
  const isKnown = async () => (await Promise.all(rest.map((id) => holders(id, admin)))).includes(known);
  await until("the new primary knows both origins", isKnown);
});

test("a credential sees only what it may read, and only an admin sees sessions or steals", async () => {
  const secret = generateSecret();
  const cluster = await Cluster.ready(["a", "b", "c"], { ...CALM, secret });
  const credential = await issueCredential({ secret, subject: "root", rights: ["admin"] });
  const rights = ["locks:write:mine/*", "kv:read:mine/*"];
  const backup = await backupOf(cluster);
  const admin = callerOf(cluster, backup, credential);
  const user = callerOf(cluster, backup, await issueCredential({ secret, subject: "ada", rights }));
  const [kv, locks] = [await kvOf(cluster, credential), await locksOf(cluster, "holder", { credential })];
  for (const key of ["hidden", "mine/1", "secret"]) await kv.put({ key, value: "v" });
  const [, mine] = await Promise.all(["hidden", "mine/1", "secret"].map((name) => locks.acquire(name)));
  await until("the backup has the locks", async () => (await admin("locks", ALL)).rows.length === 3);

  for (const name of ["overview", "locks", "sessions", "machines", "keys", "key", "write", "steal"])
    assert.is((await callerOf(cluster, backup)(name, {})).status, 401, name);
  const { subject, isAdmin, problems } = await user("overview", {});
  assert.equal([subject, isAdmin, problems], ["ada", false, []]);
  const visible = await user("locks", { ...ALL, limit: 1 });
  assert.equal([namesOf(visible), visible.next], [["mine/1"], undefined]);
  assert.equal(namesOf(await user("locks", { ...ALL, text: "secret", match: "prefix" })), []);
  assert.equal(
    (await user("keys", { prefix: "" })).rows.map(({ key }) => key),
    ["mine/1"],
  );
  const steal = { name: "mine/1", newestToken: visible.rows[0].newestToken };
  for (const refused of [
    user("key", { key: "secret" }),
    user("write", { key: "secret", version: 1 }),
    user("sessions", { from: 0 }),
    user("steal", steal),
  ])
    assert.is((await refused).code, "Forbidden");

  assert.is((await admin("steal", { ...steal, newestToken: `${mine!.token - 1n}` })).isStolen, false);
  assert.is(mine!.signal.aborted, false);
  assert.is((await admin("steal", steal)).isStolen, true);
  await until("the holder is notified", async () => mine!.signal.aborted);
  assert.equal((await locks.query({ names: ["mine/1"] })).held, []);
});

test("a steal spares the same client's next grant, and a shared holder that has joined since", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  const [call, locks] = [callerOf(cluster, "a"), await locksOf(cluster, "holder")];
  const shown = async () => ({ name: "a", newestToken: (await call("locks", ALL)).rows[0].newestToken });
  const share = () => locks.acquire("a", { mode: "shared" });
  const first = await locks.acquire("a");
  const [waiting, outdated] = [Promise.all(Array.from({ length: 300 }, share)), await shown()];
  await first.release();
  const readers = await waiting;
  assert.is((await call("steal", outdated)).isStolen, false);
  const current = await shown();
  const late = await share();
  assert.is((await call("steal", current)).isStolen, true);
  await until("the readers are notified", async () => readers.every(({ signal }) => signal.aborted));
  assert.equal(
    (await locks.query()).held.map(({ token }) => token),
    [late.token],
  );
});

test("a lease's lock is listed without the lease's id, and can be stolen on a node that chose its own port", async () => {
  const cluster = new Cluster({ a: "ws://127.0.0.1:0" }, CALM);
  await cluster.start("a");
  cluster.addresses["a"] = cluster.replicas.get("a")!.url;
  await cluster.until("a", "/readyz", /"ready":true/);
  const api = pageUrl(cluster, "a").replace(/ui$/, "v1");
  const body = JSON.stringify({ ttlMs: 600_000 });
  const { lease, token } = await (await fetch(`${api}/locks/report`, { method: "POST", body })).json();
  const call = callerOf(cluster, "a");
  const [holder] = (await call("locks", ALL)).rows[0].holders;
  assert.is(holder.token, token);
  const calls = { overview: {}, locks: ALL, sessions: { from: 0 }, keys: { prefix: "" } };
  for (const [name, input] of Object.entries(calls)) assert.not.match(JSON.stringify(await call(name, input)), lease);
  assert.is((await call("steal", { name: "report", newestToken: token })).isStolen, true);
  assert.is((await (await fetch(`${api}/leases/${lease}`, { method: "PUT" })).json()).code, "LockLost");
});

test("a node that does not answer is reported, also to many pages at once", async () => {
  const cluster = await Cluster.ready(["a", "b", "c"], CALM);
  cluster.isolated.add("c");
  const call = callerOf(cluster, "a");
  const answers = await Promise.all(Array.from({ length: 100 }, () => call("overview", {})));
  assert.ok(answers.every(({ code, problems }) => code === "Overloaded" || problems[0] === "c: no answer"));
  assert.equal((await call("overview", {})).problems, ["c: no answer"]);
  cluster.isolated.clear();
});

test("invalid requests are refused", async () => {
  const call = callerOf(await Cluster.ready(["a"]), "a");
  for (const refused of [
    call("locks", { ...ALL, limit: 101 }),
    call("keys", { prefix: 1 }),
    call("steal", null),
    call("steal", { name: "-a", newestToken: "1" }),
    call("steal", { name: "a", newestToken: "1" }, { "Content-Type": "text/plain" }),
  ])
    assert.is((await refused).code, "InvalidInput");
  assert.is((await call("steal", { name: "a", newestToken: "1" }, { Origin: "https://other.example" })).status, 403);
});

test("a schedule is edited", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  const [jobs, call] = [await jobsOf(cluster), callerOf(cluster, "a")];
  await jobs.schedule("s", { queue: "q", everyMs: 1e9, data: 1 });
  const edit = { action: "editSchedule", queue: "q", name: "s", options: { priority: 5 } };
  assert.is((await call("act", edit)).isChanged, true);
  assert.is((await jobs.schedules())[0].priority, 5);
});

test("an edit never overwrites a declaration that the page has not seen", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  const [jobs, call] = [await jobsOf(cluster), callerOf(cluster, "a")];
  const declare = (data: number) => jobs.schedule("s", { queue: "q", everyMs: 1e9, data });
  const edit = { action: "editSchedule", queue: "q", name: "s", options: { priority: 5 } };
  await declare(0);
  const { fingerprint } = await call("schedule", { name: "s" });
  await declare(1);
  const { code, message } = await call("act", { ...edit, json: "7", ifFingerprint: fingerprint });
  assert.equal([code, message], ["InvalidInput", "the schedule has just changed, so nothing was saved; save again"]);
  assert.is((await jobs.schedules())[0].data, 1);
  for (let data = 2; data < 12; data++) {
    await Promise.all([call("act", edit), declare(data)]);
    assert.is((await jobs.schedules())[0].data, data);
  }
});

test("an empty group or key never selects every job", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  const [jobs, call] = [await jobsOf(cluster), callerOf(cluster, "a")];
  await jobs.add("q", 1, { group: "acme", key: "k" });
  for (const filter of [{ group: "" }, { key: "" }, { group: null }]) {
    assert.is((await call("jobs", { queue: "q", search: "", ...filter })).code, "InvalidInput");
    assert.is(
      (await call("act", { action: "cancelAll", queue: "q", state: "waiting", ...filter })).code,
      "InvalidInput",
    );
  }
});

test("jobs are shown with the right to read their queue, and cancelled with the right to write it", async () => {
  const secret = generateSecret();
  const cluster = await Cluster.ready(["a"], { secret, machines: [viewstampJobs] });
  const credentialOf = (...rights: string[]) => issueCredential({ secret, subject: "test", rights });
  const jobs = await jobsOf(cluster, await credentialOf("admin"));
  for (const queue of ["hidden", "mine", "shared"]) await jobs.add(queue, new Map([[1n, queue]]), { id: "j" });
  const call = callerOf(cluster, "a", await credentialOf("viewstampJobs:write:mine", "viewstampJobs:read:shared"));
  assert.equal(namesOf(await call("queues", {})), ["mine", "shared"]);
  for (const name of ["jobs", "count", "job", "queue", "step", "stream", "workers", "paused"])
    assert.is((await call(name, { queue: "hidden", id: "j", name: "n", search: "", state: "waiting" })).status, 403);
  const { data, mayWrite } = await call("job", { queue: "shared", id: "j" });
  assert.equal([data, mayWrite], ['{"$map":[[{"$bigint":"1"},"shared"]]}', false]);
  assert.is((await call("act", { queue: "shared", id: "j", action: "cancel" })).status, 403);
  assert.is((await call("act", { queue: "shared", id: "j", action: "send", name: "n", json: "1" })).status, 403);
  assert.is((await call("act", { queue: "shared", group: "g", action: "pause" })).status, 403);
  await jobs.schedule("theirs", { queue: "hidden", everyMs: 1e9, data: 1 });
  assert.equal(await call("schedule", { name: "theirs" }), { status: 200 });
  assert.is(
    (await call("act", { queue: "mine", name: "theirs", action: "editSchedule", options: {} })).isChanged,
    false,
  );
  assert.is((await call("act", { queue: "mine", id: "j", action: "cancel" })).isChanged, true);
  for (const queue of ["hidden", "shared"]) {
    jobs.work(queue, () => Promise.reject(new PermanentError("no")), { onError() {} });
    await jobs.result(queue, "j").catch(() => {});
  }
  const { total, rows } = await call("troubles", {});
  assert.equal([total, rows.map(({ queue }) => queue)], [1, ["shared"]]);
});

test("a message reaches its job once, and invalid JSON sends nothing", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  const [jobs, call] = [await jobsOf(cluster), callerOf(cluster, "a")];
  jobs.work("q", (job) => job.waitFor("approved"));
  await jobs.add("q", 1, { id: "j" });
  const send = (json) => call("act", { action: "send", queue: "q", id: "j", name: "approved", json });
  for (const json of ["{by", "", " ", '{"$undefined":true}']) assert.is((await send(json)).code, "InvalidInput", json);
  assert.equal([(await send('{"by":"ada"}')).isChanged, (await send("2")).isChanged], [true, false]);
  assert.equal(await jobs.result("q", "j"), { by: "ada" });
});

test("a job is added with tags, which its page shows, and a queue is given an onEnd", async () => {
  const call = callerOf(await Cluster.ready(["a"], { machines: [viewstampJobs] }), "a");
  await call("act", { action: "add", queue: "q", json: "1", options: { id: "j", tags: ["a", "<b>"] } });
  assert.equal((await call("job", { queue: "q", id: "j" })).tags, ["a", "<b>"]);
  await call("act", { action: "configure", queue: "q", limits: { onEnd: "ended" } });
  assert.equal((await call("queue", { queue: "q" })).info.limits, { onEnd: "ended" });
});

test("a step's large result is read on request, until its job is done", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  const [jobs, call] = [await jobsOf(cluster), callerOf(cluster, "a")];
  const large = "x".repeat(130_000);
  const resultOf = async (name, id = "j") => (await call("step", { queue: "q", id, name })).json;
  jobs.work("q", async (job) => {
    await job.step("fetch", () => large, { undo() {} });
    return (await resultOf("fetch")) === JSON.stringify(large);
  });
  await jobs.add("q", 1, { id: "j" });
  assert.is(await jobs.result("q", "j"), true);
  for (const gone of [resultOf("fetch"), resultOf("other"), resultOf("fetch", "other")])
    assert.is(await gone, undefined);
});

test("a bad list of jobs or a bad schedule changes nothing, and a new schedule replaces none", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  const [jobs, call] = [await jobsOf(cluster), callerOf(cluster, "a")];
  const addMany = (json) => call("act", { action: "addMany", queue: "q", json });
  const schedule = (options) => call("act", { action: "schedule", queue: "q", name: "s", json: "7", options });
  for (const json of ["", "{}", "[{},null]", '[{"to":1}]', '[{"at":"soon"}]'])
    assert.is((await addMany(json)).status, 400, json);
  for (const options of [{}, { cron: "often" }, { cron: "0 9 * * *", timeZone: "Mars" }, { everyMs: "1O" }])
    assert.is((await schedule(options)).status, 400);
  assert.equal(await jobs.queues(), []);
  for (const isChanged of [true, false]) {
    assert.is((await addMany('[{"id":"a"},{"id":"b","at":"2100-01-01T00:00Z"}]')).isChanged, isChanged);
    assert.is((await schedule({ everyMs: 60_000, overlap: "skip" })).isChanged, isChanged);
  }
  assert.equal([(await jobs.get("q", "b"))?.state, (await jobs.schedules())[0]?.data], ["delayed", 7]);
});

test("a search finds a job beyond the machine's first page, and retry-all ends while its jobs keep failing", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  const [jobs, call] = [await jobsOf(cluster), callerOf(cluster, "a")];
  const many = (length) => Array.from({ length }, (_, n) => ({ id: `job/${n}/`, data: n, attempts: 1 }));
  await jobs.addMany("long", many(10_100));
  const found = async (search) =>
    (await call("jobs", { queue: "long", search, newestFirst: true })).rows.map(({ id }) => id);
  assert.equal([(await found(""))[0], await found("/7/")], ["job/10099/", ["job/7/"]]);

  await jobs.addMany("failing", many(1100));
  jobs.work("failing", () => Promise.reject("no"), { concurrency: 512, onError() {} });
  await jobs.result("failing", "job/1099/").catch(() => {});
  assert.is((await call("troubles", {})).rows[0].id, "job/1099/");
  assert.is((await call("act", { queue: "failing", action: "retryAll", state: "failed" })).isChanged, true);
  assert.is((await call("act", { queue: "failing", action: "retryAll", state: "done" })).status, 400);
});

test("retry-all counts the jobs that it has passed over", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  await failOrders(cluster);
  const call = callerOf(cluster, "a");
  const retryAll = async () => {
    const { isChanged, remaining } = await call("act", { queue: "orders", action: "retryAll", state: "failed" });
    return [isChanged, remaining];
  };
  assert.equal(await retryAll(), [true, 2]);
  assert.equal(await retryAll(), [false, 2]);
  for (const id of ["read/1", "read/2"]) await call("act", { queue: "orders", action: "retry", id });
  assert.equal(await retryAll(), [false, 0]);
});

for (const limit of ["maxClients", "maxSessions"]) {
  test(`at ${limit} an admin still steals and deletes, and another caller is told that nothing was sent`, async () => {
    const secret = generateSecret();
    const cluster = await Cluster.ready(["a"], { ...CALM, secret, [limit]: 2 });
    const credential = await issueCredential({ secret, subject: "root", rights: ["admin"] });
    const { version } = await (await kvOf(cluster, credential)).put({ key: "k", value: "v" });
    const { token } = await (await locksOf(cluster, "holder", { credential })).acquire("a");
    const user = callerOf(cluster, "a", await issueCredential({ secret, subject: "ada", rights: ["kv:write:*"] }));
    const { message, outcomeUnknown } = await user("write", { key: "k", version });
    assert.match(message, "its limit of 2");
    assert.is(outcomeUnknown, undefined);
    const admin = callerOf(cluster, "a", credential);
    assert.is((await admin("steal", { name: "a", newestToken: `${token}` })).isStolen, true);
    assert.is((await admin("write", { key: "k", version })).isWritten, true);
  });
}

test("the pages of all states have each matching job once, in the order of their times", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  const [jobs, call] = [await jobsOf(cluster), callerOf(cluster, "a")];
  const kinds = (await fc.sample(fc.array(fc.nat(3), { minLength: 330, maxLength: 330 }), { seed: 1, numRuns: 1 }))[0]!;
  for (let from = 0; from < kinds.length; from += 30) {
    const options = (kind, at) => ({
      id: `j${from + at}`,
      data: 0,
      group: `g${at % 2}`,
      ...[{}, {}, { key: "k" }, { delayMs: 1e9 - at }][kind],
    });
    await jobs.addMany("q", kinds.slice(from, from + 30).map(options));
    await Promise.all(kinds.slice(from, from + 30).map((kind, at) => kind === 1 && jobs.cancel("q", `j${from + at}`)));
  }
  const all = (await jobs.list("q", { limit: 1024 })).jobs;
  for (const newestFirst of [true, false]) {
    for (const group of [undefined, "g1"]) {
      const listed = async (after?: object) => {
        const { rows, next } = await call("jobs", { queue: "q", search: "", newestFirst, group, after });
        return next === undefined ? rows : [...rows, ...(await listed(next))];
      };
      const [rows, wanted] = [await listed(), all.filter((job) => (group ?? job.group) === job.group)];
      assert.equal(rows.map(({ id }) => id).sort(), wanted.map(({ id }) => id).sort());
      assert.equal(
        rows.map(({ at }) => at),
        wanted.map(({ at }) => at).sort((a, b) => (newestFirst ? b - a : a - b)),
      );
    }
  }
});

test("a cached lock is stolen from its client in whichever use it is, and from no other client", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  const call = callerOf(cluster, "a");
  for (const state of ["in use", "reported", "idle", "passed on"]) {
    const locks = await locksOf(cluster, "hot", { cache: { minReuses: 0, idleMs: 600_000 } });
    for (let uses = 0; uses < 30; uses++) await locks.request(state, () => {});
    const [{ newestToken, holders }] = (await call("locks", { ...ALL, text: state })).rows;
    assert.is(holders[0].isCached, true);
    const user = state === "passed on" ? await locksOf(cluster, "other") : locks;
    const held = state === "idle" ? undefined : await user.acquire(state);
    if (state === "reported") await locks.query();
    const { isStolen } = await call("steal", { name: state, newestToken, cachedBy: holders[0].session });
    const left = (await call("locks", { ...ALL, text: state })).rows.length;
    assert.equal([isStolen, left], state === "passed on" ? [false, 1] : [true, 0], state);
    if (isStolen && held) await until("the holder is notified", async () => held.signal.aborted);
  }
});

test("a steal ends only the lock delay that was shown, and a client's steal by token ends none", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  const [call, locks] = [callerOf(cluster, "a"), await locksOf(cluster, "holder")];
  const token = await delayLock(cluster, "a");
  await until("the delay runs", async () => (await call("locks", ALL)).rows[0].holders[0].availableInMs);
  const waiting = (await locksOf(cluster, "next")).acquire("a");
  const end = async (shown: bigint) =>
    (await call("steal", { name: "a", newestToken: `${shown}`, endsDelay: true })).isStolen;
  assert.equal([await locks.steal("a", [token]), await end(token - 1n), await end(token)], [[], false, true]);
  const next = await waiting;
  assert.equal([await end(token), next.signal.aborted], [false, false]);
});

test("a repeated request adds its jobs once, and a repeated write finds its value", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [kv, viewstampJobs] });
  const [jobs, call] = [await jobsOf(cluster), callerOf(cluster, "a")];
  let runs = 0;
  jobs.work("q", () => void runs++);
  const add = { action: "add", queue: "q", json: "", options: {}, request: "ui-1" };
  assert.equal(await call("act", add), { status: 200, isChanged: true, changed: 1, repeated: 0, id: "ui-1" });
  await jobs.result("q", "ui-1");
  assert.equal([(await call("act", add)).repeated, runs], [1, 1]);
  const many = { action: "addMany", queue: "idle", json: '[{},{"id":"own"},{}]', request: "ui-2" };
  assert.equal([(await call("act", many)).changed, (await call("act", many)).repeated], [3, 2]);
  assert.is((await jobs.counts("idle")).waiting, 3);

  const { version } = await (await kvOf(cluster)).put({ key: "k", value: "old" });
  const write = async (value: string) => Object.values(await call("write", { key: "k", version, value })).slice(1);
  assert.equal(await write("new"), [true, false]);
  assert.equal(
    [await write("new"), await write("other")],
    [
      [false, true],
      [false, false],
    ],
  );
});

test("a list tells a sleep from a step's backoff, a held key, and a due slot from a job", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  const [jobs, call] = [await jobsOf(cluster), callerOf(cluster, "a")];
  const handlers = {
    sleeping: (job) => job.sleep("rest", 1e9),
    retrying: (job) => job.step("charge", () => Promise.reject(new Error("503")), { attempts: 2, backoffMs: 1e6 }),
    failed: () => Promise.reject(new PermanentError("no")),
  };
  await jobs.configure("q", { failedHoldsKey: true });
  jobs.work("q", (job) => handlers[job.id](job), { onError() {} });
  for (const id of Object.keys(handlers)) await jobs.add("q", 1, { id, key: id });
  const isSettled = async () => {
    const { delayed, failed } = await jobs.counts("q");
    return delayed === 2 && failed === 1;
  };
  await until("all jobs rest", isSettled);
  const { rows } = await call("jobs", { queue: "q", search: "" });
  assert.equal(Object.fromEntries(rows.map(({ id, reason }) => [id, reason])), {
    sleeping: "sleeps in rest",
    retrying: "waits to retry charge",
    failed: "holds its key until it is retried or removed",
  });

  await jobs.schedule("s", { queue: "idle", everyMs: 100 });
  await jobs.add("idle", 1);
  await until("the slot is due", async () => (await jobs.counts("idle")).waiting === 2);
  const idle = await call("jobs", { queue: "idle", search: "", state: "waiting" });
  assert.equal([idle.rows.length, idle.dueSlots], [1, 1]);
});

test("the jobs of a group are counted across pages", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  const many = Array.from({ length: 2100 }, (_, at) => ({ data: 1, group: `g${at % 2}` }));
  await (await jobsOf(cluster)).addMany("q", many);
  const { jobs, isComplete } = await callerOf(cluster, "a")("count", { queue: "q", state: "waiting", group: "g1" });
  assert.equal([jobs, isComplete], [1050, true]);
});

test("a change of all jobs with a tag or an awaited message changes exactly those that its list has", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  const [jobs, call] = [await jobsOf(cluster), callerOf(cluster, "a")];
  const name = fc.constantFrom("a", "ab", "b");
  const job = fc.record({ data: name, group: name, tags: fc.uniqueArray(name) });
  const filter = fc.record({ tag: name, awaits: name, group: name }, { requiredKeys: [] });
  let queues = 0;
  const law = fc.asyncProperty(fc.array(job, { minLength: 6, maxLength: 12 }), filter, async (given, wanted) => {
    const [queue, all] = [`q${++queues}`, given.map((one, at) => ({ ...one, id: `${at}` }))];
    await jobs.addMany(queue, all);
    const worker = jobs.work(queue, (one) => one.waitFor(one.data), { concurrency: 12 });
    await until("all jobs wait", async () => (await jobs.counts(queue)).delayed === all.length);
    const { tag, awaits = "", group } = wanted;
    const matches = (one) =>
      (!tag || one.tags.includes(tag)) && one.data.startsWith(awaits) && (!group || one.group === group);
    const idsOf = (list) => list.map(({ id }) => id).sort();
    const [expected, selection] = [idsOf(all.filter(matches)), { queue, state: "delayed", ...wanted }];
    assert.equal(idsOf((await call("jobs", { ...selection, search: "" })).rows), expected);
    assert.is((await call("count", selection)).jobs, expected.length);
    assert.is((await call("act", { ...selection, action: "cancelMatching" })).changed, expected.length);
    assert.equal(idsOf((await jobs.list(queue, { state: "cancelled" })).jobs), expected);
    await worker.close();
  });
  await fc.assert(law, { seed: 1, numRuns: 8 });
});

test("a slow change of all jobs answers with a cursor before its deadline, and goes on from there", async () => {
  const replica = new Replica();
  for (let count = 0; count < 5; count++) replica.add(`${count}`);
  let now = 0;
  const caller = { node: { environment: { now: () => now } } } as never;
  const send = async (name: string, input: object) => {
    now += 2000;
    return replica.run(name, { ...input, limit: 1 });
  };
  const changes: number[] = [];
  let after: string | undefined;
  do {
    const { changed, next } = await changeJobs(caller, send, {
      action: "cancelAll",
      queue: "q",
      state: "waiting",
      after,
    });
    changes.push(changed);
    replica.add(`later ${now}`);
    after = next;
  } while (after !== undefined);
  assert.equal([changes, replica.ask("counts", "q").waiting], [[2, 2, 1], 3]);
});

test("a change of all jobs reports what it has done before a refusal, and doubts only an unknown outcome", async () => {
  const replica = new Replica();
  for (let count = 0; count < 5; count++) replica.add(`${count}`);
  const caller = { node: { environment: { now: () => 0 } } } as never;
  const cancel = (batches: number, outcomeUnknown: boolean, after?: string) => {
    const send = async (name: string, input: object) => {
      if (batches-- === 0) throw new ViewstampError("Timeout", "no majority", { outcomeUnknown });
      return replica.run(name, { ...input, limit: 1 });
    };
    return changeJobs(caller, send, { action: "cancelAll", queue: "q", state: "waiting", after }).catch(
      (error) => error,
    );
  };
  const { changed, next } = await cancel(2, false);
  const [refusal, doubt] = [await cancel(0, false, next), await cancel(1, true, next)];
  assert.equal(
    [changed, refusal.message, refusal.outcomeUnknown, doubt.outcomeUnknown],
    [2, "no majority", false, true],
  );
  assert.is((await cancel(9, false, next)).changed, 2);
});

test("a retry of the jobs with a tag passes over the same sagas as retryAll", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  const [jobs, call] = [await jobsOf(cluster), callerOf(cluster, "a")];
  const handler = async (job) => {
    if (job.id !== "undone") await job.step("read", () => 1);
    await job.step("charge", () => 2, job.id === "plain" ? {} : { undo() {} });
    throw new PermanentError("no");
  };
  const worker = jobs.work("q", handler, { onError() {} });
  for (const id of ["saga", "plain", "undone"]) {
    await jobs.add("q", 1, { id, tags: ["t"] });
    await jobs.result("q", id).catch(() => {});
  }
  await worker.close();
  const { changed, remaining } = await call("act", { action: "retryMatching", queue: "q", state: "failed", tag: "t" });
  assert.equal([changed, remaining, (await jobs.get("q", "saga"))?.state], [2, 1, "failed"]);
});

test("the primary appends no command once either of its clocks has reached the deadline, or in another run", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  const { clock } = await cluster.replicas.get("a")!.status();
  const timely = await clientWithin(cluster, clock, 1e9);
  await timely.execute("kv", "put", { key: "k", value: "timely" });
  for (const edit of [{ monotonicMs: clock.monotonicMs - 1e9 }, { wallMs: clock.wallMs - 1e9 }, { run: "earlier" }]) {
    const late = await clientWithin(cluster, { ...clock, ...edit }, 1e9);
    late.execute("kv", "put", { key: "k", value: "late" }).catch(() => {});
    await until("the command is refused", () => late.trouble?.message.includes("after its deadline"));
    await late.close();
  }
  assert.is((await timely.ask("kv", "get", "k")).value, "timely");
});

test("only a caller that may write jobs can send a large body", async () => {
  const secret = generateSecret();
  const cluster = await Cluster.ready(["a"], { secret, machines: [viewstampJobs] });
  const add = { action: "add", queue: "q", json: JSON.stringify("x".repeat(600_000)), options: {} };
  const addWith = async (right: string) =>
    callerOf(cluster, "a", await issueCredential({ secret, subject: "ada", rights: [right] }))("act", add);
  assert.is((await addWith("viewstampJobs:write:q")).isChanged, true);
  assert.is((await addWith("viewstampJobs:read:q")).code, "TooLarge");
});

test("refusals name no call, path or code", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs, shop] });
  const call = callerOf(cluster, "a");
  const refusalOf = async (json: string) => (await call("act", { action: "addMany", queue: "q", json })).message;
  assert.is(await refusalOf("[1]"), "job 1 of the list must be an object in braces");
  assert.is(await refusalOf('[{},{"id":7}]'), '"id" of job 2 of the list must be a text in double quotes');
  const { code, message } = await call("rows", { machine: "shop", table: "orders", from: '"x"' });
  assert.equal([code, message.includes("~")], ["InvalidInput", false]);
  const add = (everyMs) => call("act", { action: "schedule", queue: "q", name: "s", json: "", options: { everyMs } });
  assert.equal((await Promise.all([1e6, 2e6, 3e6].map(add))).map(({ isChanged }) => isChanged).sort(), [
    false,
    false,
    true,
  ]);
});

test.run();
