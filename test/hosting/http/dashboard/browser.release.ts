import { setTimeout as sleep } from "node:timers/promises";
import type { Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { defineMachine, generateSecret, issueCredential } from "../../../../mod.ts";
import { viewstampJobs } from "../../../../src/entry/jobs.ts";
import { shop } from "../../../harness/shop.ts";
import { until } from "../../../harness/until.ts";
import { Cluster } from "../cluster.ts";
import { CALM, change, health, inBrowser, look, open, row, tab } from "./browser.ts";
import { closedAfterwards, failOrders, jobsOf, kvOf, locksOf, pageUrl } from "./rig.ts";

inBrowser("follows a failover, the loss of the majority, and the loss of its own node", async () => {
  const cluster = await Cluster.ready(["a", "b", "c"], { suspectMs: 1500 }, "/app/cluster");
  const first = await cluster.primary();
  const [own, third] = ["c", "b", "a"].filter((id) => id !== first) as [string, string];
  const kv = await kvOf(cluster);
  await (await locksOf(cluster, "scheduler")).acquire("leader");
  const writer = setInterval(() => kv.put({ key: "k", value: "v" }).catch(() => {}), 20);
  closedAfterwards({ close: async () => clearInterval(writer) });
  const page = await open(pageUrl(cluster, own));
  const nodes = page.getByRole("region", { name: "Nodes" }).locator("tbody tr");
  const node = (id: string) => nodes.filter({ hasText: cluster.addresses[id]! });
  await health(page, "Healthy");
  assert.match(await node(first).innerText(), /primary\s+active.*node \d+/s);
  await page
    .getByRole("region", { name: "Commit rate" })
    .getByText(/entries\/s [1-9]/)
    .waitFor();
  await page
    .getByRole("region", { name: "Commit latency" })
    .getByText(/p99 [\d.]+ m?s/)
    .waitFor();

  cluster.isolated.add(first);
  await page
    .getByRole("region", { name: "Views" })
    .getByText(new RegExp(`${first} left, . became primary`))
    .waitFor();
  await cluster.replicas.get(first)!.stop();
  await node(first).getByText("unreachable").waitFor();
  await health(page, "Serving, 1 problem");
  await look(page, "failover");

  cluster.isolated.clear();
  await cluster.start(first);
  await page.getByRole("region", { name: "Views" }).getByText(`${first} joined`).waitFor();
  await health(page, "Healthy");
  await look(page, "overview");
  await page.locator(".u-over").first().hover();
  await page
    .locator(".legends")
    .getByText(/\d\d:\d\d:\d\d/)
    .waitFor();
  await page.getByRole("button", { name: "Freeze" }).click();
  await health(page, "Frozen at");
  await page.getByRole("button", { name: "Unfreeze" }).click();

  clearInterval(writer);
  cluster.isolated.add(first).add(third);
  await health(page, "Not serving");
  await page.getByText(`there is no majority: ${own} reaches 1 of 3 nodes and needs 2`).waitFor();
  assert.match(await page.locator(".figures").innerText(), /Primary\s+–.*Members\s+1 of 3/s);
  await tab(page, "Locks");
  await page.getByText(/this list may be out of date. It was last current \d.* ago/).waitFor();
  await row(page, "scheduler").waitFor();

  await cluster.replicas.get(own)!.stop();
  await health(page, "Disconnected");
  assert.is(
    await page.getByRole("alert").getByRole("link", { name: cluster.addresses[third]! }).getAttribute("href"),
    pageUrl(cluster, third),
  );
  await look(page, "disconnected");
  cluster.isolated.clear();
  await cluster.start(own);
  await health(page, "Healthy");
});

inBrowser("asks for a credential, shows only what it may read, and asks again when it expires", async () => {
  const secret = generateSecret();
  const cluster = await Cluster.ready(["a"], { ...CALM, secret });
  const credential = await issueCredential({ secret, subject: "root", rights: ["admin"] });
  const locks = await locksOf(cluster, "billing", { credential });
  await Promise.all(["mine/1", "theirs/1"].map((name) => locks.acquire(name)));
  const page = await open(pageUrl(cluster, "a"), "#locks");
  const signIn = async (text: string) => {
    await page.getByLabel("Credential").fill(text);
    await page.keyboard.press("Enter");
  };
  await signIn(secret);
  await page.getByRole("alert").getByText("This is not a credential").waitFor();
  await signIn(await issueCredential({ secret: generateSecret(), subject: "root", rights: ["admin"] }));
  await page.getByRole("alert").getByText(/sign/).waitFor();
  await look(page, "sign-in");

  await signIn(credential);
  await row(page, "theirs/1").waitFor();
  await page.reload();
  await row(page, "theirs/1").waitFor();
  assert.is(page.url(), `${pageUrl(cluster, "a")}#locks`);
  await page.getByRole("button", { name: "Sign out" }).click();
  assert.is(await page.evaluate("sessionStorage.length"), 0);

  const rights = ["locks:write:mine/*"];
  await signIn(await issueCredential({ secret, subject: "ada", rights }));
  assert.ok(await row(page, "mine/1").getByRole("button", { name: "Steal" }).isDisabled());
  assert.not.match(await page.locator("body").innerText(), /theirs|Sessions/);
  await page.getByRole("button", { name: "Sign out" }).click();
  await signIn(await issueCredential({ secret, subject: "ada", rights, ttlMs: 3000 }));
  await page
    .getByRole("alert")
    .getByText(/expired/)
    .waitFor();
  assert.not.match(await page.locator("body").innerText(), /mine/);
});

inBrowser("steals a lock only after the confirmation, and only from the holder that it showed", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  const [one, other] = [await locksOf(cluster, "billing-1"), await locksOf(cluster, "billing-2")];
  const held = await one.acquire("invoice/42");
  const waited = other.acquire("invoice/42");
  const page = await open(pageUrl(cluster, "a"), "#locks");
  const dialog = page.getByRole("dialog");
  const ask = (holder: string) => row(page, holder).getByRole("button", { name: "Steal" }).click();
  await ask("billing-1");
  assert.match(await dialog.innerText(), new RegExp(`invoice/42\\s+billing-1 has held it .* token ${held.token}`));
  await look(page, "steal");
  // Cancel has the focus, so a stray Enter steals nothing.
  await page.keyboard.press("Enter");
  await dialog.waitFor({ state: "detached" });
  assert.is((await one.query()).held[0]!.token, held.token);

  await ask("billing-1");
  await dialog.getByRole("button", { name: "Steal lock" }).click();
  await page.getByText("Stole and released invoice/42").waitFor();
  const next = await waited;
  await row(page, "billing-2").waitFor();
  assert.ok(await page.evaluate("document.activeElement.closest('main') !== null"), "the focus stays in the list");
  await until("the holder is notified", async () => held.signal.aborted);

  await ask("billing-2");
  await next.release();
  const last = await one.acquire("invoice/42");
  await dialog.getByRole("button", { name: "Steal lock" }).click();
  await dialog.getByText("nothing was stolen").waitFor();
  assert.is(await page.getByText("Stole and released").count(), 0);
  assert.is((await one.query()).held[0]!.token, last.token);
});

inBrowser("shows hostile names as text", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  const markup = `<img src=x onerror=alert(1)></script><script>alert(2)</script>`;
  const names = [
    markup,
    "admin\u202egnp.exe",
    "line\nbreak\0",
    "\ud800",
    "",
    "__proto__",
    "100%/../?a=b#c",
    `z${"\u0301".repeat(80)}`,
  ];
  const [locks, kv] = [await locksOf(cluster, markup), await kvOf(cluster)];
  for (const name of [...names, "W".repeat(16_384)]) await locks.acquire(name);
  for (const key of [...names, "W".repeat(4096)]) await kv.put({ key, value: `${markup}\n${key}` });
  await kv.put({ key: "bytes", value: new TextEncoder().encode(markup), ttlMs: 600_000 });
  await locks.semaphore("pool", 4).acquire();
  await (await locksOf(cluster, "hot", { cache: { minReuses: 0, idleMs: 600_000 } })).request("cached", () => {});
  for (const owner of ["worker-1", "worker-2"]) (await locksOf(cluster, owner)).acquire(markup).catch(() => {});
  const page = await open(pageUrl(cluster, "a"), "#locks");
  for (const name of ["Locks", "Keys"]) {
    await tab(page, name);
    await page.locator("th", { hasText: name === "Keys" ? "Key" : "Name" }).waitFor();
    if (name === "Keys") {
      await page.getByLabel("Group by folder").uncheck();
      await row(page, "100%/../").waitFor();
    }
    const opener = name === "Keys" ? "td a" : ".expander";
    const detail = page.locator(name === "Keys" ? ".body" : ".detail");
    const shown = await page.locator(opener).allTextContents();
    for (const text of [
      markup,
      "admin\\u{202e}gnp.exe",
      "line\\nbreak\\u{0}",
      "\\u{d800}",
      "(empty)",
      "100%/../?a=b#c",
    ])
      assert.ok(shown.includes(text), `${name} has ${text}`);
    await page.locator(opener, { hasText: "<img" }).click();
    await detail.getByText(name === "Keys" ? "no TTL" : "worker-2").waitFor();
    assert.is(await detail.locator("pre").first().textContent(), markup);
    assert.is(await page.locator("main img, main script").count(), 0);
    await look(page, name.toLowerCase());
  }
  for (const [link, text] of [
    ["bytes", "3c 69 6d 67"],
    ["\\u{d800}", "no TTL"],
    ["(empty)", "no TTL"],
  ]) {
    await tab(page, "Keys");
    await page.locator("td a", { hasText: link }).click();
    await page.locator(".body").getByText(text).waitFor();
  }
  await tab(page, "Sessions");
  await row(page, markup).waitFor();
  await look(page, "sessions");
  await row(page, "worker-1").getByRole("link").click();
  await page.getByText("1 lock on page 1").waitFor();
  await tab(page, "Locks");
  await row(page, "WWW").getByRole("button", { name: "Steal" }).click();
  await look(page, "steal-long");
  await page.getByRole("button", { name: "Steal lock" }).click();
  await row(page, "WWW").waitFor({ state: "detached" });
});

inBrowser("leads from the overview to a failed job and retries it", async () => {
  const cluster = await Cluster.ready(["a"], { ...CALM, machines: [viewstampJobs] });
  const jobs = await jobsOf(cluster);
  const markup = "<img src=x onerror=alert(1)>";
  const id = "welcome/ada?a=1&id=%2F #+";
  const worker = jobs.work("mail", () => Promise.reject(new Error(markup)), { onError() {} });
  await jobs.add("mail", { to: markup }, { id, key: "ada", attempts: 1 });
  await jobs.result("mail", id).catch(() => worker.close());
  await jobs.add("mail", 1, { delayMs: 3_600_000 });
  await jobs.add(markup, 1);
  await jobs.schedule("digest", { queue: "mail", cron: "0 9 * * *", timeZone: "Europe/Paris" });
  const page = await open(pageUrl(cluster, "a"), "#jobs");
  await row(page, "0 9 * * * (Europe/Paris)").waitFor();
  await row(page, markup).waitFor();
  await tab(page, "Overview");
  await row(page, id).getByText(`{"to":"${markup}"}`).waitFor();
  await page.getByRole("region", { name: "Failed jobs" }).getByText(id).click();
  await page.reload();
  await page.getByText(`"to": "${markup}"`).waitFor();
  await page.getByText(`Error: ${markup}`).waitFor();
  await change(page, "Retry job…");
  await page.getByRole("button", { name: "Cancel job…" }).waitFor();
  assert.is((await jobs.get("mail", id))?.state, "waiting");
  await page.getByRole("link", { name: "mail" }).click();
  await change(page, "Add job…");
  await page.getByText("3 jobs on page 1").waitFor();
  assert.is(await page.getByRole("button", { name: "Pause group…" }).count(), 1);
  await page.getByLabel("Part of an id").fill("come/a");
  await page.getByText("1 job on page 1").waitFor();
  await page.getByLabel("States").getByText("delayed").click();
  await page.getByText("No job matches.").waitFor();
});

inBrowser("leads from a queue without a worker to a child, and on to its parent's timeline", async () => {
  const cluster = await Cluster.ready(["a"], { ...CALM, machines: [viewstampJobs] });
  const jobs = await jobsOf(cluster);
  const fail = (text) => () => sleep(300).then(() => Promise.reject(new Error(text)));
  jobs.work("invoices", () => sleep(600, { number: "2030-117" }));
  jobs.work("orders", async (job) => {
    await job.step("reserve", () => sleep(200, { shelf: "B4", notes: "fragile ".repeat(100) }));
    await job.step("coupon", fail("<b>SPRING</b> has expired")).catch(() => {});
    await job.step("charge", () => sleep(900, { receipt: "r_81", cents: 4200 }));
    await job.waitFor("gift note", { timeoutMs: 500 });
    await job.child("invoice", "invoices", job.data, { id: "invoice/42" });
    await Promise.all([
      job.waitFor("approved", { timeoutMs: 86_400_000 }),
      job.sleep("cool-off", 3_600_000),
      job.child("pack", "parcels", job.data, { id: "parcel/42" }),
      job.step("notify", fail("status 503"), { attempts: 5, backoffMs: 600_000 }),
    ]);
  });
  await jobs.add("orders", { customer: "ada", sku: "bolt" }, { id: "order/42" });
  await jobs.send("orders", "order/42", "aproved", true);
  const page = await open(pageUrl(cluster, "a"));
  await page.locator(".figures div", { hasText: /^Jobs per minute1$/ }).waitFor();
  await page.getByText("has 1 unfinished job but no worker").waitFor();
  await look(page, "timeline-overview");
  await page.getByRole("link", { name: "parcels" }).click();
  await page.getByLabel("States").getByRole("link", { name: "waiting 1" }).waitFor();
  await row(page, '{"customer":"ada"').getByRole("link").click();
  await page.getByRole("link", { name: "order/42" }).click();
  await page.getByText("waits for approved and 3 more").waitFor();
  await page.getByText("1 of 3").waitFor();
  assert.match(await row(page, "coupon").innerText(), /step\s+failed.*<b>SPRING<\/b>/s);
  assert.match(await row(page, "gift note").innerText(), /wait\s+timed out/);
  assert.match(await row(page, "notify").innerText(), /retrying.*try 2.*until.*503/s);
  await page.getByRole("region", { name: "Unread messages" }).getByText("aproved").waitFor();
  await page.getByText("awaits message").waitFor();
  await look(page, "timeline");
  await change(page, "Try now…");
  await row(page, "notify").getByText("try 3").waitFor();
  assert.match(await row(page, "cool-off").innerText(), "sleeping");
  await change(page, "Send approved", { "Value as JSON": '{"by":"grace"}' });
  await row(page, '{"by":"grace"}').getByText("done").waitFor();
  assert.is(await page.getByText("Send…").count(), 0);
  await page.getByRole("button", { name: "reserve" }).click();
  await page.getByText('"shelf": "B4"').waitFor();
  await page.getByRole("button", { name: "charge" }).click();
  await page.getByText('"cents": 4200').waitFor();
  await page.getByRole("link", { name: "invoice/42" }).click();
  await page.getByText('"number": "2030-117"').waitFor();
});

inBrowser("shows a job's failures, progress and steps, and operates its queue and schedule", async () => {
  const cluster = await Cluster.ready(["a"], { ...CALM, machines: [viewstampJobs] });
  const jobs = await jobsOf(cluster);
  let isDown = true;
  const handler = async (job) => {
    await job.step("reserve", () => 1);
    await job.step("charge", () => 2);
    job.progress({ packed: 3, of: 8 });
    if (job.id === "order/1") await job.waitFor("approved");
    if (job.id === "order/2") await new Promise(() => {});
    if (isDown) throw new TypeError("fetch failed", { cause: new Error("connect ECONNREFUSED") });
  };
  jobs.work("orders", handler, { concurrency: 4, onError() {} });
  const options = { group: "acme", priority: 5, attempts: 2, backoffMs: 0, timeLimitMs: 600_000 };
  for (const n of [1, 2, 3, 4])
    await jobs.add("orders", { order: n, items: ["bolt"] }, { ...options, id: `order/${n}` });
  await jobs.configure("orders", { concurrency: 20, maxWaiting: 1000 });
  await jobs.schedule("sync", { queue: "reports", data: 7, cron: "0 9 * * *", timeZone: "Europe/Paris" });
  await jobs.result("orders", "order/4").catch(() => {});
  const page = await open(pageUrl(cluster, "a"));
  await row(page, "order/4").waitFor();
  await look(page, "jobs-overview");
  await page.getByText("order/4").click();
  await row(page, "charge").waitFor();
  const failures = await page.getByRole("region", { name: "Failed attempts" }).innerText();
  assert.match(failures, /Attempt 2 at .* on .*ECONNREFUSED.*Attempt 1/s);
  await look(page, "jobs-job");

  await page.getByRole("link", { name: "orders" }).click();
  await row(page, "waits for approved").waitFor();
  await row(page, 'progress {"packed":3').waitFor();
  await page.getByRole("button", { name: "Edit limits…" }).click();
  await jobs.configure("orders", { concurrency: 30 });
  await page.getByLabel("Max waiting", { exact: true }).fill("1O");
  await page.locator("dialog .danger").click();
  await page.getByRole("alert").getByText('"Max waiting" must be a number').waitFor();
  await look(page, "jobs-limits");
  const edits = { "Max waiting": "", "Rate: attempts": "100", "Rate: per ms": "1000", "Keep done: jobs": "50" };
  for (const [label, text] of Object.entries(edits)) await page.getByLabel(label, { exact: true }).fill(text);
  await page.locator("dialog .danger").click();
  await page.getByText("100 per 1,000 ms").waitFor();
  const limits = { concurrency: 30, rate: { limit: 100, perMs: 1000 }, retention: { done: { count: 50 } } };
  assert.equal((await jobs.queues())[0]?.limits, limits);

  await change(page, "Pause queue…");
  await change(page, "Add job…", { "Data as JSON": "[1]", Id: "12", Priority: "-3", "Delay: ms": "600000" });
  const added = await jobs.get("orders", "12");
  assert.equal([added?.data, added?.priority], [[1], -3]);
  await page.getByText("5 jobs on page 1").waitFor();
  await look(page, "jobs-queue");
  await page.getByLabel("States").getByText("failed").click();
  await change(page, "Retry all…");
  await page.getByLabel("States").getByText("delayed").click();
  await change(page, "Cancel all…");
  const { waiting, cancelled } = await jobs.counts("orders");
  assert.equal([waiting, cancelled], [2, 2]);
  isDown = false;
  await change(page, "Resume queue…");
  await jobs.result("orders", "order/4");

  await tab(page, "Jobs");
  const [before] = await jobs.schedules();
  await look(page, "jobs-all");
  await page.getByRole("link", { name: "sync" }).click();
  await page.getByRole("button", { name: "Edit…" }).click();
  await page.getByLabel("Overlap").selectOption("skip");
  await page.locator("dialog .danger").click();
  await page.locator("dialog").waitFor({ state: "detached" });
  assert.equal(await jobs.schedules(), [{ ...before, overlap: "skip" }]);
  await change(page, "Run now…");
  assert.is((await jobs.counts("reports")).waiting, 1);
  await change(page, "Delete…");
  await page.getByText("Deleted the schedule sync.").waitFor();
  await page.getByText("There are no schedules.").waitFor();
  await page.getByRole("link", { name: "reports" }).first().click();
  await change(page, "Add many…", { "Jobs as JSON": '[{"data":1},{"data":2}]' });
  assert.is((await jobs.counts("reports")).waiting, 3);
  await page.getByRole("button", { name: "Add schedule…" }).click();
  await page.getByLabel("Name").fill("hourly");
  await page.getByLabel("Or cron").fill("0 * * * *");
  await look(page, "jobs-schedule");
  await page.locator("dialog .danger").click();
  await page.locator("dialog").waitFor({ state: "detached" });
  assert.equal(
    (await jobs.schedules()).map(({ name, cron }) => [name, cron]),
    [["hourly", "0 * * * *"]],
  );
});

inBrowser("says how many jobs remain after a retry of all, and how to retry those", async () => {
  const cluster = await Cluster.ready(["a"], { ...CALM, machines: [viewstampJobs] });
  await failOrders(cluster);
  const page = await open(pageUrl(cluster, "a"), "#jobs?queue=orders&state=failed");
  await page.getByRole("button", { name: "Retry all…" }).click();
  await page.locator("dialog .danger").click();
  assert.match(await page.getByRole("alert").innerText(), /^2 jobs remain\b.*"Retry job"/);
  await look(page, "jobs-remain");
  await page.getByRole("button", { name: "Close" }).click();
  await page.getByRole("link", { name: "read/1" }).click();
  await change(page, "Retry job…");
});

inBrowser("lists the fullest limit first, and folds away the unused ones", async () => {
  const cluster = await Cluster.ready(["a"], { ...CALM, maxSessions: 100, maxClients: 10 });
  const locks = await locksOf(cluster, "billing");
  await locks.acquire("leader");
  const page = await open(pageUrl(cluster, "a"));
  const limits = page.getByRole("region", { name: "Limits" });
  const shown = () => limits.locator("dt:visible").allTextContents();
  await limits.waitFor();
  assert.equal((await shown()).slice(0, 2), ["Connections", "Sessions"]);
  assert.not((await shown()).includes("Subscriptions"));
  await limits.getByText(/^\d+ unused$/).click();
  await locks.runOnce("report", { ttlMs: 600_000 }, () => {});
  await limits.locator("> dl").getByText("runOnce claims").waitFor();
  assert.ok((await shown()).includes("Subscriptions"), "an update leaves the fold open");
  await look(page, "limits");
});

inBrowser("browses folders, links to a key, and changes it only when confirmed and unchanged", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  const kv = await kvOf(cluster);
  const [key, value] = ["config/app/limits?a=1&b", '{"id":12345678901234567890,"tags":[],"rate":{"max":5}}'];
  for (const one of [key, "config/color", "config/db/url", "flags/beta", "motd"]) await kv.put({ key: one, value });
  const page = await open(pageUrl(cluster, "a"), "#machines");
  const press = (name: string) => page.getByRole("button", { name }).last().click();
  const stored = async () => (await kv.get(key))?.value;
  await page.getByRole("region", { name: "kv" }).getByText("compareAndSet").waitFor();
  await look(page, "machines");
  await tab(page, "Keys");
  await page.getByRole("link", { name: "config/" }).click();
  await row(page, "color").waitFor();
  assert.equal(await page.locator("td a").allTextContents(), ["app/", "color", "db/"]);
  await look(page, "folder");
  await page.getByRole("link", { name: "app/" }).click();
  await page.getByRole("link", { name: "limits" }).click();
  await page.reload();
  await page.getByText("no TTL").waitFor();
  assert.is(
    await page.locator(".body pre").last().textContent(),
    '{\n  "id": 12345678901234567890,\n  "tags": [],\n  "rate": {\n    "max": 5\n  }\n}',
  );
  await look(page, "key");

  await press("Edit");
  await page.getByLabel("Value").fill("{broken");
  await page.getByText("but this text is not").waitFor();
  await kv.put({ key, value: "theirs" });
  await page.getByText("has changed since you began").waitFor();
  await page.locator("pre", { hasText: "theirs" }).waitFor();
  await look(page, "edit");
  await press("Save…");
  await press("Save value");
  await page.getByText("nothing was changed").waitFor();
  await look(page, "edit-refused");
  assert.is(await stored(), "theirs");
  await press("Close");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  await press("Cancel");

  await press("Edit");
  await page.getByLabel("Value").fill("mine");
  await press("Save…");
  await press("Save value");
  await page.getByText("4 chars").waitFor();
  assert.is(await stored(), "mine");
  await press("Delete…");
  await page.keyboard.press("Enter");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  assert.is(await stored(), "mine");
  await press("Delete…");
  await press("Delete key");
  await page.getByText("This key does not exist.").waitFor();
  assert.is(await stored(), undefined);
});

inBrowser("lists a machine's tables, pages through rows from a key, and shows them as text", async () => {
  const page = await open(pageUrl(await Cluster.ready(["a"], { ...CALM, machines: [shop] }), "a"), "#machines");
  await page.getByText(/250 rows, \d+ KiB/).waitFor();
  await look(page, "tables");
  await page.getByRole("link", { name: "orders" }).click();
  await row(page, "buyer 99").waitFor();
  assert.equal(await page.locator("th").allTextContents(), ["Key", "buyer", "at", "Size"]);
  const cells = await row(page, "buyer 99").locator("td").allTextContents();
  assert.equal(cells.slice(0, 3), ["99", '"buyer 99"', "1970-01-01T00:00:00.099Z"]);
  await page.getByRole("button", { name: "Next" }).click();
  await row(page, "buyer 100").waitFor();
  await page.getByLabel("From key").fill("x");
  await page.getByRole("alert").getByText("such as 7").waitFor();
  await page.getByLabel("From key").fill("245");
  await page.getByText("5 rows on page 1").waitFor();
  await page.getByRole("button", { name: "246" }).click();
  assert.match(await page.locator("pre").innerText(), '\n  "buyer": "buyer 246"');
  await look(page, "rows");

  await page.getByRole("link", { name: "All machines" }).click();
  await page.getByRole("link", { name: "notes" }).click();
  await row(page, "too large to show").waitFor();
  await page.getByRole("button", { name: "<img" }).click();
  assert.match(await page.locator("pre").innerText(), "<img src=x onerror=alert(1)>\\u001b[2J\\u{9b}\\u{202e}");
  assert.is(await page.locator("main img").count(), 0);
  await look(page, "rows-as-text");
});

inBrowser("works in a cluster without the lock and kv machines", async () => {
  const stock = defineMachine({ name: "stock", version: 1, init: () => ({}), commands: {}, queries: {} });
  const page = await open(pageUrl(await Cluster.ready(["a"], { machines: [stock] }), "a"), "#locks");
  await page.getByText("stock v1").waitFor();
  assert.equal(await page.locator("nav a").allTextContents(), ["Overview", "Sessions", "Machines"]);
  await tab(page, "Machines");
  await page.getByRole("region", { name: "stock" }).getByText("running version 1").waitFor();
  await tab(page, "Sessions");
  await page.getByText("No session is open.").waitFor();
});

inBrowser("pages and searches 100,000 locks without loading them", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  for (let client = 0; client < 10; client++) {
    const locks = await locksOf(cluster, `worker-${client}`, { cache: false });
    for (let first = 10_000 * client; first < 10_000 * (client + 1); first += 500)
      await Promise.all(Array.from({ length: 500 }, (_, at) => locks.acquire(`order/${100_000 + first + at}`)));
  }
  const page = await open(pageUrl(cluster, "a"));
  await page.getByText("100,000", { exact: true }).waitFor();
  const sizes: number[] = [];
  page.on("response", (response) =>
    response.body().then(
      ({ length }) => sizes.push(length),
      () => {},
    ),
  );
  await tab(page, "Locks");
  await row(page, "order/100099").waitFor();
  await page.getByRole("button", { name: "Next" }).click();
  await row(page, "order/100100").waitFor();
  assert.is(await page.locator("tbody tr").count(), 100);
  await page.getByRole("searchbox").fill("199999");
  await page.getByText("1 lock on page 1").waitFor();
  assert.match(await row(page, "order/199999").innerText(), "worker-9");
  await page.getByLabel("How to match").selectOption("prefix");
  await page.getByRole("searchbox").fill("order/15432");
  await page.getByText("10 locks on page 1").waitFor();
  await tab(page, "Sessions");
  await page.getByText("too many locks to count").waitFor();
  assert.ok(sizes.length > 0 && Math.max(...sizes) < 64 * 1024);
});

inBrowser("the primary shows where a holder is connected from, and a backup names the primary", async () => {
  const secret = generateSecret();
  const cluster = await Cluster.ready(["a", "b"], { ...CALM, secret });
  const credential = await issueCredential({ secret, subject: "<b>billing</b>", rights: ["admin"] });
  await (await locksOf(cluster, "", { credential })).acquire("invoices");
  await (await locksOf(cluster, "web-1 pid 4711", { credential })).acquire("reports");
  const signedIn = async (id: string): Promise<Page> => {
    const page = await open(pageUrl(cluster, id), "#locks");
    await page.getByLabel("Credential").fill(credential);
    await page.keyboard.press("Enter");
    return page;
  };
  const [primary, origin] = [await cluster.primary(), "<b>billing</b>, connected from 127.0.0.1"];
  const page = await signedIn(primary);
  assert.match(await row(page, "invoices").innerText(), origin);
  assert.not.match(await row(page, "reports").innerText(), "connected from");
  await page.getByRole("button", { name: "invoices" }).click();
  assert.match(await page.locator("tr.detail").innerText(), origin);
  await look(page, "origins-locks");
  await row(page, "invoices").getByRole("button", { name: "Steal" }).click();
  assert.match(await page.getByRole("dialog").innerText(), origin);
  await page.keyboard.press("Escape");
  await tab(page, "Sessions");
  await page.getByRole("columnheader", { name: "Connected from" }).waitFor();
  assert.match(await row(page, "web-1").innerText(), /127\.0\.0\.1\s+<b>billing<\/b>/);
  await look(page, "origins-sessions");

  const other = await signedIn(primary === "a" ? "b" : "a");
  for (const name of ["Locks", "Sessions"]) {
    await tab(other, name);
    await other.getByText(`2 ${name.toLowerCase()} on page 1`).waitFor();
    await other.getByText(`the primary, node ${primary}, at ${pageUrl(cluster, primary)}`).waitFor();
  }
  await look(other, "origins-backup");
});

test.run();
