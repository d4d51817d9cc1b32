// The CLI with nothing but the directory of an application.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { PATIENT_NODE } from "../harness/patient.ts";
import { within } from "../harness/within.ts";
import { counter } from "../hosting/host/counter.ts";
import { closeAll, clusterOf, hasMembers, newDirectory, opened } from "../hosting/host/support.ts";
import { root } from "../runtimes.ts";
import { cleanUp, folder, freeUrl, PATIENTLY, saysOnly, serve, start, viewstamp, viewstampWith } from "./support.ts";

test.after.each(closeAll);
test.after(cleanUp);

const secret = "0123456789abcdef".repeat(4);
const counterUrl = new URL("../hosting/host/counter.ts", import.meta.url).href;
const node = (data, options = {}) => opened({ data, machines: [counter], closeMs: 5000, ...options });
const line = (child, matches) => within("the command's next line", child.waitFor(matches));

async function output(...args) {
  const { code, out, err } = await viewstamp(...args);
  assert.is(code, 0, `${args.join(" ")}: ${err}`);
  return out;
}

async function grown(first, options = {}) {
  const cluster = await clusterOf("a", "b", "c");
  const data = { a: first, b: newDirectory(), c: newDirectory() };
  const apps = await Promise.all(
    Object.keys(data).map((id) => node(data[id], { cluster, id, closeMs: 100, ...PATIENT_NODE, ...options })),
  );
  for (const app of apps) await hasMembers(app, 3);
  return { apps, data };
}

const setUps = {
  "a node without a port": (data) => node(data).then(() => data),
  "a node with a secret": (data) => node(data, { secret }).then(() => data),
  "a cluster through a backup": async (data) => (await grown(data, { secret })).data.c,
};
for (const [name, setUp] of Object.entries(setUps))
  test(`client commands reach ${name}`, async () => {
    const data = await setUp(newDirectory());
    const run = (command, ...args) => output(command, "--data", data, ...PATIENTLY, ...args);
    assert.equal(JSON.parse(await run("status", "--wait", "--verify", "--json")).problems, []);
    assert.match(await run("health"), /^\S+: ready$/);
    assert.match(await run("members", "list"), "primary");
    await run("put", "k", "v");
    assert.is(await run("get", "k"), "v");
    assert.is(await run("call", "counter.add", "2"), "2");
    await run("jobs", "add", "mail", "1");
    assert.match(await run("jobs"), "mail");
    await run("lock", "report", "--", process.execPath, "--version");
    assert.match(await run("snapshot", "save", `${data}.backup`), "the state of cluster");
  });

test("a flag wins over a variable, and of two variables the cluster wins", async () => {
  const [data, other] = [newDirectory(), await node(newDirectory(), { listen: 0 })];
  await (await node(data)).kv.put({ key: "k", value: "directory" });
  await other.kv.put({ key: "k", value: "cluster" });
  const get = async (variables, ...args) => (await viewstampWith(variables, "get", "k", ...args)).out;
  assert.is(await get({ VIEWSTAMP_DATA: data }), "directory");
  assert.is(await get({ VIEWSTAMP_CLUSTER: other.node.url }, "--data", data), "directory");
  assert.is(await get({ VIEWSTAMP_DATA: data }, "--cluster", other.node.url), "cluster");
  assert.is(await get({ VIEWSTAMP_DATA: data, VIEWSTAMP_CLUSTER: other.node.url }), "cluster");
  saysOnly(await viewstamp("status", "--data", data, "--cluster", other.node.url), 2, /cannot be used together/);
  saysOnly(await viewstamp("status"), 2, /--cluster is missing.*or give --data DIR/);
});

test("without a running application only status --wait waits", async () => {
  const data = newDirectory();
  saysOnly(await viewstamp("jobs", "--data", data), 2, /there is no directory/);
  await Promise.all([output("status", "--wait", "--data", data), node(data)]);
  await closeAll();
  for (const command of ["status", "ui"]) saysOnly(await viewstamp(command, "--data", data), 3, /no process/);
});

test("a node of serve is refused without a wait, and its mark ends with it", async () => {
  const data = newDirectory();
  const [, served] = await serve("--data", data);
  for (const command of [
    ["status", "--wait", "--verify"],
    ["get", "k"],
    ["snapshot", "save", `${data}.backup`],
  ])
    saysOnly(await viewstamp(...command, "--data", data), 3, /^viewstamp: \S+ belongs to a node of .*--cluster[^\n]*$/);
  saysOnly(await viewstamp("ui", "--data", data), 3, /belongs to a node of .* open http:\/\/HOST:PORT\/ui$/);
  served.signal("SIGKILL");
  await served.exited;
  const { code, err } = await viewstamp("status", "--wait", "--timeout-ms", "500", "--data", data);
  assert.is(code, 3);
  assert.match(err, /^viewstamp: waiting: /);
});

test("a schedule outlasts a restart, and its backup is restored to a single node that can grow", async () => {
  const [data, restored, backups] = [newDirectory(), newDirectory(), join(folder, "backups")];
  mkdirSync(backups);
  await node(data);
  const schedule = start("snapshot", "schedule", backups, "--data", data, "--every-ms=200", "--keep=999", "--json");
  await line(schedule, ({ event }) => event === "saved");
  await closeAll();
  const app = await node(data);
  const { version } = await app.kv.put({ key: "k", value: "v" });
  const { file } = await line(
    schedule,
    ({ event, file }) => event === "saved" && Number(/(\d+)\.backup/.exec(file)[1]) >= version,
  );
  schedule.signal("SIGKILL");

  const { code, err } = await viewstampWith(
    { VIEWSTAMP_CLUSTER: await freeUrl() },
    "snapshot",
    "restore",
    file,
    "--data",
    restored,
  );
  assert.is(code, 0, err);
  assert.ok(existsSync(join(restored, ".gitignore")));
  assert.is((await (await node(restored)).kv.get("k")).value, "v");
  await closeAll();
  assert.is((await (await grown(restored)).apps[2].kv.get("k")).value, "v");
});

test("a stopped directory is saved with its own machines, and never if it is corrupt", async () => {
  const [data, restored] = [newDirectory(), newDirectory()];
  await (await opened({ data, machines: [counter] })).machines.counter.add(7);
  await closeAll();
  const save = (file, ...more) => viewstamp("snapshot", "save", `${data}.${file}`, "--data", data, ...more);
  assert.match((await save("backup")).err, "--machine FILE");
  const { code, err } = await save("backup", "--machine", join(root, "test/hosting/host/counter.ts"));
  assert.equal([code, err], [0, ""]);
  await output("snapshot", "restore", `${data}.backup`, "--data", restored);
  assert.is(await (await opened({ data: restored, machines: [counter] })).machines.counter.add(1), 8);
  writeFileSync(join(data, "log-00000001"), "corrupt");
  assert.match((await save("second")).err, "is corrupt");
});

test("serve --no-create refuses a directory without data", async () => {
  const { code, err } = await viewstamp(
    "serve",
    "--id=a",
    `--cluster=a=${await freeUrl()}`,
    "--data",
    newDirectory(),
    "--no-create",
  );
  assert.is.not(code, 0);
  assert.match(err, /holds no node's data.* after a restore, leave out --no-create/);
});

test("restore takes a directory in which only .gitignore is left, but none that has data", async () => {
  const [data, emptied] = [newDirectory(), newDirectory()];
  await node(data);
  await output("snapshot", "save", `${data}.backup`, "--data", data);
  assert.match((await viewstamp("snapshot", "restore", `${data}.backup`, "--data", data)).err, "is not empty");
  mkdirSync(emptied);
  writeFileSync(join(emptied, ".gitignore"), "log-*");
  await output("snapshot", "restore", `${data}.backup`, "--data", emptied);
  assert.is(readFileSync(join(emptied, ".gitignore"), "utf8"), "log-*");
});

test("commands never use another cluster that the directory's peers have formed", async () => {
  const data = { a: newDirectory(), b: newDirectory(), c: newDirectory() };
  for (const id of "ab") await (await node(data[id])).kv.put({ key: "k", value: id });
  await closeAll();
  const cluster = await clusterOf("a", "b", "c");
  const member = (id) => node(data[id], { cluster, id, closeMs: 100 });
  await member("b");
  await hasMembers(await member("c"), 2);
  await member("a");
  assert.match(await output("status", "--data", data.a, ...PATIENTLY), "different clusters");
  assert.is(await output("get", "k", "--local", "--data", data.a), "a");
  const commands = [["put", "k", "v"], ["snapshot", "save", `${data.a}.backup`], ["health"]];
  const ended = await Promise.all(commands.map((args) => viewstamp(...args, "--data", data.a, "--timeout-ms", "1500")));
  for (const { code, out, err } of ended) assert.is(code, 3, out + err);
});

test("a node without a port is recovered, grows to three, and goes back to one", async () => {
  const first = newDirectory();
  await (await node(first)).machines.counter.add(1);
  await closeAll();
  await output("recover", first, "--force");
  assert.ok(existsSync(join(first, ".gitignore")));
  const { apps, data } = await grown(first);
  assert.is(await apps[1].machines.counter.add(1), 2);
  const { version } = await apps[1].kv.put({ key: "k", value: "v" });
  await closeAll();
  await output("recover", data.b, "--force", "--machine", counterUrl);
  const alone = await node(data.b);
  assert.is(await alone.machines.counter.add(1), 3);
  assert.is((await alone.kv.get("k")).version, version);
  assert.equal(JSON.parse(await output("status", "--data", data.b, "--json", ...PATIENTLY)).problems, []);
});

test("ui serves the dashboard to the first user of its link, and to no other caller", async () => {
  const data = newDirectory();
  await node(data, { secret });
  const ui = start("ui", "--data", data, "--json");
  const { url: link } = await line(ui, ({ url }) => url);
  const statusOf = (url, headers = {}) =>
    new Promise((resolve, reject) =>
      request(url, { headers }, (reply) => resolve(reply.resume().statusCode))
        .on("error", reject)
        .end(),
    );
  assert.is(await statusOf(link, { "Sec-Purpose": "prefetch" }), 403);
  const page = await fetch(link);
  assert.match(await page.text(), /<!doctype html>/i);
  assert.ok(page.headers.get("Content-Security-Policy"));
  assert.is(await statusOf(link), 403);
  const reused = await fetch(link, { headers: { Accept: "text/html" } });
  assert.match(await reused.text(), /^viewstamp: each link works once/);
  assert.is(await statusOf((await line(ui, ({ url }) => url !== link)).url), 303);
  for (const path of ["/", "/ui", `/${"0".repeat(32)}/ui`]) assert.is(await statusOf(new URL(path, link)), 403);
  assert.is(await statusOf(page.url, { Host: "rebound.test" }), 403);
  assert.is(await statusOf(page.url, { Origin: "http://127.0.0.1:1" }), 403);
  assert.is(await statusOf(page.url, { Host: "localhost:9000" }), 200, "a tunnel changes the port");
  assert.is(await statusOf(page.url.replace(/ui$/, "metrics")), 404);
  saysOnly(await viewstamp("ui", "--data", data, "--port", new URL(link).port), 1, /choose another --port/);

  const call = (name, input) =>
    fetch(`${page.url}/api/${name}`, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify(input),
    }).then((reply) => reply.json());
  assert.equal((await call("overview", {})).problems, []);
  assert.is((await call("key", { key: "k".repeat(600_000) })).code, "TooLarge");
  assert.is((await call("key", {})).code, "InvalidInput");
  await closeAll();
  assert.match((await call("overview", {})).message, "does not answer");
  const app = await node(data, { secret });
  await app.kv.get("k");
  const large = { action: "add", queue: "large", json: `"${"é".repeat(1_500_000)}"`, options: { id: "j" } };
  assert.is((await call("act", large)).isChanged, true);
  assert.is((await app.jobs.get("large", "j"))?.data.length, 1_500_000);
  assert.equal(await call("act", { action: "add", queue: "mail", json: '"é"', options: { id: "j" } }), {
    isChanged: true,
    changed: 1,
    repeated: 0,
    id: "j",
  });
  assert.is((await app.jobs.get("mail", "j")).data, "é");
  ui.signal("SIGINT");
  await within("ui ends", ui.exited);
});

test.run();
