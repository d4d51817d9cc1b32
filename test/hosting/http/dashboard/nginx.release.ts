// The page and clients behind real nginx under a path, and changes that a paused process holds up.
import { once } from "node:events";
import { request } from "node:https";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, generateSecret, issueCredential } from "../../../../mod.ts";
import { viewstampJobs } from "../../../../src/entry/jobs.ts";
import { kv as kvMachine } from "../../../../src/services/kv/machine.ts";
import { webSocket } from "../../../../transports/websocket.ts";
import { cleanUp, fileWith, folder, start } from "../../../cli/support.ts";
import { needing, POSIX } from "../../../harness/needs.ts";
import { PATIENT_CLIENT } from "../../../harness/patient.ts";
import { until } from "../../../harness/until.ts";
import { Cluster } from "../cluster.ts";
import { CALM, change, inBrowser, look, open, press, refused, row, signIn } from "./browser.ts";
import { NGINX, startNginx } from "./nginx.ts";
import { clientWithin, closedAfterwards, kvOf, locksOf } from "./rig.ts";

test.after(cleanUp);

const IDS = ["a", "b", "c"];
const secret = generateSecret();
const credential = await issueCredential({ secret, subject: "ada", rights: ["admin"] });
const withNginx = needing(inBrowser, POSIX, NGINX);

/** Nodes in processes of their own, which a signal can pause. */
async function startProcesses(ids: string[]) {
  const cluster = await Cluster.plan(ids);
  const list = ids.map((id) => `${id}=${cluster.addresses[id]}`).join();
  const options = ["--secret-file", fileWith("secret", secret), "--suspect-ms", "4000", "--json", "--with-parent"];
  const nodes = Object.fromEntries(
    ids.map((id) => [id, start("serve", "--id", id, "--cluster", list, "--data", join(folder, id), ...options)]),
  );
  for (const id of ids) {
    closedAfterwards({ close: async () => nodes[id].signal("SIGKILL") });
    await until(`${id} listens`, () => cluster.get(id, "/livez").catch(() => undefined));
  }
  for (const id of ids) await cluster.until(id, "/readyz", /"ready":true/);
  const status = async () => JSON.parse((await cluster.get(ids[0], "/status", `Bearer ${credential}`)).text);
  return { cluster, nodes, status };
}

/** A client that knows only a wss:// address never leaves the proxy for the nodes' ws:// addresses. */
async function kvThrough({ origin, ca }, path: string) {
  const transport = webSocket({ tls: { ca } });
  const cluster = origin.replace("https", "wss") + path;
  return closedAfterwards(await connect({ ...PATIENT_CLIENT, cluster, machine: kvMachine, transport, credential }));
}

withNginx("the manual's recipe serves clients, the HTTP API and the page under a path", async () => {
  const cluster = await Cluster.ready(IDS, { ...CALM, secret });
  const nginx = await startNginx(cluster.urls);
  const statusOf = async (method: string, path: string) => {
    const sent = request(nginx.origin + path, {
      method,
      ca: nginx.ca,
      headers: { Authorization: `Bearer ${credential}` },
    });
    return (await once(sent.end(method === "PUT" ? "whole" : undefined), "response"))[0].resume().statusCode;
  };
  assert.is(await statusOf("PUT", "/cluster/v1/kv/a//b%2Fc%3F"), 200);
  assert.is(await statusOf("GET", "/cluster/v1/kv?prefix=a"), 200);
  assert.is(await statusOf("GET", "/clustered/readyz"), 404);
  // The connections reach the nodes in turn, so some are relayed.
  for (const path of ["/cluster", "/cluster/", "/cluster"])
    assert.is((await (await kvThrough(nginx, path)).get("a//b/c?"))?.value.length, 5, path);
  const kv = await kvThrough(nginx, "/cluster");
  await kv.put({ key: "motd", value: "old" });
  const page = await open(`${nginx.origin}/cluster/ui`, "#keys?key=motd");
  await signIn(page, credential);
  await change(page, "Delete…");
  assert.is(await kv.get("motd"), undefined);
});

withNginx("a job that exceeds the default limit of nginx is refused as too large for the proxy", async () => {
  const cluster = await Cluster.ready(["a"], { ...CALM, secret, machines: [viewstampJobs] });
  const nginx = await startNginx(cluster.urls, (config) => config.replace(/client_max_body_size .*/, ""));
  const page = await open(`${nginx.origin}/cluster/ui`, "#jobs?queue=q");
  await signIn(page, credential);
  await press(page, "Add job…");
  await refused(page, { "Data as JSON": JSON.stringify("x".repeat(1_100_000)) }, /^what .* too large for the proxy/);
  await look(page, "too-large");
});

withNginx("a client keeps the final slash that a plain location needs, and a node accepts that slash", async () => {
  const cluster = await Cluster.ready(["a"], { ...CALM, secret });
  const plain = (config) => config.replace(/location .*\n.*\n/, "location /cluster/ { proxy_pass http://viewstamp/;");
  await (await kvThrough(await startNginx(cluster.urls, plain), "/cluster/")).put({ key: "k", value: "v" });
  const [url] = (await Cluster.ready(["a"], CALM, "/own")).urls;
  await closedAfterwards(await connect({ cluster: `${url}/`, machine: kvMachine })).put({ key: "k", value: "v" });
});

withNginx("a client with a final slash reaches a path that is served only without it", async () => {
  const cluster = await Cluster.ready(["a"], { ...CALM, secret });
  const exact = (config) =>
    config.replace(
      /location .*\n.*\n/,
      "location / { return 404; } location = /cluster { proxy_pass http://viewstamp/;",
    );
  await (await kvThrough(await startNginx(cluster.urls, exact), "/cluster/")).put({ key: "k", value: "v" });
});

withNginx(
  "a delete and a steal that a paused backup holds up are never made, whatever the browser's date",
  async () => {
    const { cluster, nodes, status } = await startProcesses(IDS);
    const backup = (await status()).primary === "c" ? "b" : "c";
    const [kv, locks] = [await kvOf(cluster, credential), await locksOf(cluster, "holder", { credential })];
    for (const key of ["kept", "gone"]) await kv.put({ key, value: "v" });
    const held = await locks.acquire("kept");
    // Reads go to all nodes in turn. Changes go to the backup, and the log tells when that has answered.
    const nginx = await startNginx(cluster.urls, (config) => {
      const [location] = /location [^}]*/.exec(config);
      const pinned = location
        .replace("^/cluster(/|$)", "/(write|steal)$")
        .replace("//viewstamp", `//${new URL(cluster.addresses[backup]).host}`);
      return config.replace(
        location,
        () => `${pinned} proxy_ignore_client_abort on; access_log changes; } ${location}`,
      );
    });
    const openAt = async (hash: string, skewMs: number) => {
      const page = await open(`${nginx.origin}/cluster/ui`, hash);
      await page.addInitScript(`{ const { now } = Date; Date.now = () => now() + ${skewMs}; }`);
      await page.reload();
      await signIn(page, credential);
      return page;
    };
    const [keys, steals] = [await openAt("#keys?key=gone", 3_600_000), await openAt("#locks", -3_600_000)];
    await change(keys, "Delete…");
    await keys.evaluate('location.hash = "#keys?key=kept"');
    await keys.getByText("1 char").waitFor();
    await press(keys, "Delete…");
    await row(steals, "kept").getByRole("button", { name: "Steal…" }).click();

    nodes[backup].signal("SIGSTOP");
    for (const page of [keys, steals]) await page.locator("dialog .danger").click();
    for (const page of [keys, steals]) await page.getByText("may or may not have been made").waitFor();
    nodes[backup].signal("SIGCONT");
    await until("the backup has answered both", () => nginx.file("changes").trim().split("\n").length === 3);
    assert.equal([(await kv.get("kept"))?.value, await kv.get("gone")], ["v", undefined]);
    assert.equal((await locks.query()).held[0]?.token, held.token);

    await cluster.until(backup, "/readyz", /"ready":true/);
    await steals.locator("dialog .danger").click();
    await until("a second try steals the lock", () => held.signal.aborted);
  },
);

needing(inBrowser, POSIX)(
  "a command that waits in the socket of a paused primary is refused after its deadline",
  async () => {
    const { cluster, nodes, status } = await startProcesses(["only"]);
    const { clock } = await status();
    const validMs = 2000;
    const [late, patient] = await Promise.all([validMs, 1e9].map((ms) => clientWithin(cluster, clock, ms, credential)));
    nodes.only.signal("SIGSTOP");
    const refusal = late.execute("kv", "put", { key: "late", value: "v" }).catch(() => {});
    const written = patient.execute("kv", "put", { key: "in time", value: "v" });
    // The deadline is a time, and the clocks were read before this wait began.
    await sleep(1.1 * validMs);
    nodes.only.signal("SIGCONT");
    await written;
    await until("the primary has refused the command", () => late.trouble?.message.includes("after its deadline"));
    assert.is(await patient.ask("kv", "get", "late"), undefined);
    await Promise.all([late.close(), refusal]);
  },
);

test.run();
