// An operator's changes in Chromium: input that must not be lost, schedules, tenants, and other ways to the page.
import { once } from "node:events";
import { request } from "node:http";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../../../mod.ts";
import { connectJobs, viewstampJobs } from "../../../../src/entry/jobs.ts";
import { startReplica } from "../../../../src/hosting/setup/replica.ts";
import { memoryStorage } from "../../../../src/kernel/storage/memory.ts";
import { locks as lockMachine } from "../../../../src/services/locks/machine/machine.ts";
import { webSocket } from "../../../../transports/websocket.ts";
import { freePorts } from "../../../harness/ports.ts";
import { until } from "../../../harness/until.ts";
import { gate } from "../../../services/jobs/support.ts";
import { authority } from "../../../transports/certificates.ts";
import { afterwards } from "../../../transports/recorder.ts";
import { Cluster } from "../cluster.ts";
import {
  CALM,
  change,
  closed,
  field,
  focused,
  health,
  inBrowser,
  look,
  open,
  press,
  refused,
  row,
  said,
  signIn,
  tab,
} from "./browser.ts";
import { closedAfterwards, delayLock, jobsOf, kvOf, locksOf, pageUrl } from "./rig.ts";

const JOBS = { ...CALM, machines: [viewstampJobs] };

inBrowser("a refused form names the field and the limit, keeps its text, and can be sent again", async () => {
  const cluster = await Cluster.ready(["a"], JOBS);
  const page = await open(pageUrl(cluster, "a"), "#jobs");
  await page.getByText("There are no queues.").waitFor();
  await press(page, "Add schedule…");
  await refused(page, { Queue: "mail", "Every: ms": "1000" }, '"Name" must not be empty');
  await refused(page, { Name: "s", "Every: ms": "" }, 'give either cron or "Every: ms"');
  await refused(page, { "Every: ms": "5" }, '"Every: ms" must be at least 100');
  await press(page, "Close");

  const jobs = await jobsOf(cluster);
  await jobs.add("mail", 1, { id: "taken" });
  await jobs.configure("mail", { maxWaiting: 1 });
  await press(page, "Add job…");
  const data = "Data as JSON";
  await refused(page, { Queue: "mail", [data]: '{"order": 1234567890123456789}' }, "would be rounded");
  await refused(page, { [data]: "1e400" }, "out of range");
  await refused(page, { [data]: '{\n"to": "ada",}' }, "at line 2, column 13, expected a name in double quotes");
  await refused(page, { [data]: '{"to":"ada"}', Attempts: "1.5" }, '"Attempts" must be a whole number');
  await refused(page, { Attempts: "", Id: "taken" }, "already has a job with this id");
  await refused(page, { Id: "new", "Delay: ms": "1.5" }, "would exceed its maxWaiting");
  await look(page, "refused");
  await jobs.configure("mail", { maxWaiting: null });
  await page.route("**/api/act", (route) => route.abort(), { times: 1 });
  await refused(page, {}, "may or may not have been made");

  await page.reload();
  await press(page, "Add job…");
  await field(page, "Id").press("Enter");
  await closed(page);
  assert.equal((await jobs.get("mail", "new"))?.data, { to: "ada" });
  assert.is(await focused(page), "Add job…");
  await health(page, "Serving, 1 problem");
  await press(page, "Add job…");
  assert.is(await field(page, "Id").inputValue(), "");
});

inBrowser("a job's page shows its tags as text, and a step's whole result", async () => {
  const cluster = await Cluster.ready(["a"], JOBS);
  const jobs = await jobsOf(cluster);
  jobs.work("agent", async (job) => {
    await job.step("draft", () => `${"word ".repeat(400)}the end`);
    await job.step("large", () => `${"word ".repeat(40_000)}the last`);
    await job.stream("answer", () => ["first value", "second value"]);
    await job.waitFor("yes");
  });
  const page = await open(pageUrl(cluster, "a"), "#jobs?queue=agent");
  await change(page, "Edit limits…", { "On end: queue": "ended" });
  await page.getByRole("link", { name: "ended" }).waitFor();
  await change(page, "Add job…", { Id: "task", "Tags: a, b": `<b>acme</b>, ${"x".repeat(128)}` });
  await page.getByRole("link", { name: "task" }).click();
  await page.locator("dd").getByText("<b>acme</b>").waitFor();
  await press(page, "draft");
  await page.getByText("word the end").waitFor();
  await look(page, "tags");
  await press(page, "large");
  const [download] = await Promise.all([page.waitForEvent("download"), press(page, "Download large as JSON")]);
  assert.ok((await json(await download.createReadStream())) === `${"word ".repeat(40_000)}the last`);
  await row(page, "(streamed values: 2)").waitFor();
  await page.getByText("second value").waitFor();
  assert.equal((await jobs.get("agent", "task"))?.tags, ["<b>acme</b>", "x".repeat(128)]);
});

inBrowser("a key's draft outlasts another tab and a reload, but not a sign-out", async () => {
  const secret = generateSecret();
  const cluster = await Cluster.ready(["a"], { ...CALM, secret });
  const credentialOf = (rights: string[]) => issueCredential({ secret, subject: "ada", rights });
  const admin = await credentialOf(["admin"]);
  const kv = await kvOf(cluster, admin);
  await kv.put({ key: "web/1", value: "up", ephemeral: true });
  await kv.put({ key: "web/2", value: "می\u200cخواهم 👩\u200d💻 a\u200db", ttlMs: 3_630_000 });
  const page = await open(pageUrl(cluster, "a"), "#keys?folder=web/");
  await signIn(page, admin);
  await row(page, "ephemeral").waitFor();
  assert.equal(await row(page, "1 h").locator(".escape").allTextContents(), ["\\u{200d}"]);
  await page.getByRole("link", { name: "1", exact: true }).click();
  await page.getByText("ephemeral: ends with its session").waitFor();
  await press(page, "Edit");
  assert.is(await focused(page), "Value");
  await field(page, "Value").fill("x".repeat(70_000));
  await press(page, "Save…");
  await press(page, "Save value");
  await page.getByText("value has 70,000 characters, and the limit is 65,536").waitFor();
  await press(page, "Close");
  await field(page, "Value").fill("draining");
  await page.goBack();
  await row(page, "unsaved edit").getByRole("link").click();

  await page.reload();
  assert.is(await field(page, "Value").inputValue(), "draining");
  await page.keyboard.press("Control+Enter");
  await press(page, "Save value");
  await page.getByText("8 chars · ephemeral").waitFor();
  assert.is((await kv.get("web/1"))?.value, "draining");
  assert.is(await page.evaluate("document.activeElement.closest('main') !== null"), true);

  await press(page, "Edit");
  await field(page, "Value").fill("private");
  await press(page, "Sign out");
  assert.is(await page.evaluate("sessionStorage.length"), 0);
  await signIn(page, await credentialOf(["kv:read:other/*"]));
  await page.evaluate('location.hash = "#keys?folder=web/"');
  await page.getByText("No key that you may read has this prefix.").waitFor();
});

inBrowser("a schedule is shown and edited, and keeps what the edit did not touch", async () => {
  const cluster = await Cluster.ready(["a"], JOBS);
  const jobs = await jobsOf(cluster);
  const [name, data] = ["tenants/acme/reports/daily/000041", { id: 2n ** 70n, file: Buffer.from("hi") }];
  const options = { data, cron: "0 9 1 1 *", timeZone: "Asia/Tokyo", group: "acme", jitter: 0.5 };
  await jobs.setSchedules("reports", { [name]: options });
  const [before] = await jobs.schedules();
  const page = await open(pageUrl(cluster, "a"), "#jobs");
  await row(page, name).getByText("no worker").waitFor();
  assert.match(await row(page, name).innerText(), `${new Date(before.nextAt).getFullYear()}`);
  for (const width of [375, 1024]) {
    await page.setViewportSize({ width, height: 800 });
    const link = (await row(page, name).getByRole("link").first().boundingBox())!;
    const button = (await row(page, name).getByRole("button").boundingBox())!;
    assert.ok(link.width > 150 && link.x + link.width <= button.x, `the name is readable at ${width}`);
  }
  await look(page, "schedules");
  await row(page, name).getByRole("link").first().click();
  await page.getByText("this schedule adds no job until one starts").waitFor();
  await page.getByText(`"$bigint": "${2n ** 70n}"`).waitFor();
  await look(page, "schedule");
  await press(page, "Edit…");
  assert.is(await field(page, "Or cron").inputValue(), "0 9 1 1 *");
  await look(page, "schedule-edit");
  await refused(page, { "Or cron": "often" }, "cron");
  await field(page, "Or cron").fill("0 10 1 1 *");
  await page.keyboard.press("Enter");
  await page.getByText("0 10 1 1 * (Asia/Tokyo)").waitFor();
  const [after] = await jobs.schedules();
  assert.equal(after, { ...before, cron: "0 10 1 1 *", nextAt: after.nextAt, madeBy: "setSchedules" });
  assert.is(new Date(after.nextAt).getUTCHours(), 1);
  await change(page, "Edit…", { "Data as JSON": "[7]", Group: "" });
  const [{ data: edited, group, jitter }] = await jobs.schedules();
  assert.equal({ edited, group, jitter }, { edited: [7], group: undefined, jitter: 0.5 });
});

inBrowser("an edit does not overwrite what was declared after its dialog opened", async () => {
  const cluster = await Cluster.ready(["a"], JOBS);
  const jobs = await jobsOf(cluster);
  const declare = (data: number, everyMs: number) => jobs.schedule("s", { queue: "q", data, everyMs });
  await declare(1, 1e9);
  const page = await open(pageUrl(cluster, "a"), "#jobs");
  await page.getByRole("link", { name: "s", exact: true }).click();
  await press(page, "Edit…");
  await declare(2, 2e9);
  await refused(page, { "Data as JSON": "3" }, '"Data as JSON" has changed since this dialog opened, and is now 2.');
  await refused(page, { "Data as JSON": "1", "Every: ms": "3000000000" }, '"Every: ms" has changed');
  await field(page, "Every: ms").fill("1000000000");
  await field(page, "Group").fill("acme");
  await page.keyboard.press("Enter");
  await closed(page);
  const [{ data, everyMs, group }] = await jobs.schedules();
  assert.equal({ data, everyMs, group }, { data: 2, everyMs: 2e9, group: "acme" });
});

inBrowser("an operator sees why a tenant's job waits, and mends that tenant alone, on a backup", async () => {
  const cluster = await Cluster.ready(["a", "b"], JOBS);
  const jobs = await jobsOf(cluster);
  const page = await open(pageUrl(cluster, (await cluster.primary()) === "a" ? "b" : "a"), "#jobs?queue=hooks");
  await press(page, "Edit limits…");
  await field(page, "Failed job holds its key").selectOption("true");
  const edits = { Attempts: "1", "Jitter: 0 to 1": "0.2", "Group rate: attempts": "50", "Group rate: per ms": "1000" };
  for (const [label, text] of Object.entries(edits)) await field(page, label).fill(text);
  await look(page, "tenants-limits");
  await page.keyboard.press("Enter");
  await page.getByText("50 per 1,000 ms").waitFor();
  const limits = { attempts: 1, jitter: 0.2, groupRate: { limit: 50, perMs: 1000 }, failedHoldsKey: true };
  assert.equal((await jobs.queues())[0]?.limits, limits);

  await change(page, "Pause group…", { Group: "initech" });
  let isDown = true;
  const handler = async ({ id, signal }) => {
    if (id === "slow") await once(signal, "abort");
    if (isDown) throw new Error("status 503");
  };
  jobs.work("hooks", handler, { concurrency: 4, onError() {} });
  for (const id of ["acme/1", "acme/2", "globex/1", "initech/1"])
    await jobs.add("hooks", 1, { id, group: id.split("/")[0], key: id.split("/")[0] });
  await jobs.add("hooks", 1, { id: "slow" });
  await jobs.add("hooks", 1, { id: "later", delayMs: 3_600_000 });
  await row(page, "its group is paused").getByText("initech/1").waitFor();
  await row(page, "waits for job acme/1").getByText("acme/2").waitFor();
  const [{ host }] = await jobs.workers("hooks");
  await row(page, `runs on ${host}`).getByText("slow").waitFor();
  await page
    .getByRole("region", { name: "Workers" })
    .locator("tbody tr", { hasText: host })
    .getByText("1", { exact: true })
    .waitFor();
  await page.getByLabel("States").getByRole("link", { name: "failed 2" }).waitFor();
  await look(page, "tenants");

  isDown = false;
  await page.getByRole("link", { name: "acme", exact: true }).last().click();
  await page.getByText("2 jobs on page 1").waitFor();
  await page.getByLabel("States").getByText("failed").click();
  await change(page, "Retry all…");
  await jobs.result("hooks", "acme/2");
  assert.is((await jobs.get("hooks", "globex/1"))?.state, "failed");
  await change(page, "Resume…");
  await jobs.result("hooks", "initech/1");

  for (const key of ["globex", "other"]) await jobs.add("hooks", 1, { id: `${key}/2`, key, delayMs: 3_600_000 });
  await field(page, "Of group").fill("");
  await field(page, "Of key").fill("other");
  await page.getByLabel("States").getByText("delayed").click();
  await page.getByText("1 job on page 1").waitFor();
  await change(page, "Cancel all…");
  assert.is((await jobs.counts("hooks")).cancelled, 1);
  await page.evaluate('location.hash = "#jobs?queue=hooks&id=later"');
  await change(page, "Try now…");
  await jobs.result("hooks", "later");
  await page.evaluate('location.hash = "#jobs?queue=hooks&id=globex/1"');
  await page.getByText("status 503").first().waitFor();
  await page.getByText("holds its key until it is retried or removed").waitFor();
  await change(page, "Remove job…");
  assert.is((await jobs.get("hooks", "globex/2"))?.heldBy, undefined);
  await jobs.cancel("hooks", "slow");
});

inBrowser("a change of all jobs waits for the filter that has just been typed", async () => {
  const cluster = await Cluster.ready(["a"], JOBS);
  const jobs = await jobsOf(cluster);
  for (const group of ["acme", "globex"]) await jobs.add("hooks", 1, { id: group, group, key: group });
  const page = await open(pageUrl(cluster, "a"), "#jobs?queue=hooks&state=waiting");
  await press(page, "Pause group…");
  await refused(page, {}, '"Group" must not be empty');
  await press(page, "Close");
  for (const label of ["Part of an id", "Of key", "Of group"]) {
    await page.getByText("2 jobs on page 1").waitFor();
    // No timer can fire between the input and the click.
    await page.evaluate(`(async () => {
      const box = document.querySelector('[aria-label="${label}"]');
      box.value = "acme";
      box.dispatchEvent(new Event("input"));
      await null;
      [...document.querySelectorAll("button")].find((one) => one.textContent === "Cancel all…").click();
    })()`);
    await page.getByText("1 job on page 1").waitFor();
    assert.is(await page.locator("dialog").count(), 0, label);
    if (label !== "Of group") await field(page, label).fill("");
  }
  await change(page, "Cancel all…");
  const states = [(await jobs.get("hooks", "acme"))?.state, (await jobs.get("hooks", "globex"))?.state];
  assert.equal(states, ["cancelled", "waiting"]);
});

inBrowser("a list finds an id, keeps its search and page for Back, and keeps the focus", async () => {
  const cluster = await Cluster.ready(["a"], JOBS);
  const jobs = await jobsOf(cluster);
  await jobs.addMany(
    "q",
    Array.from({ length: 1000 }, (_, at) => ({ id: `${at}`, data: at === 7 ? `${"x".repeat(30_000)}end` : 1 })),
  );
  const page = await open(pageUrl(cluster, "a"), "#jobs?queue=q");
  await field(page, "Part of an id").fill(" 7 ");
  await page.locator("tbody tr").first().getByRole("link", { name: "7", exact: true }).click();
  await page.getByText(/x{30000}end/).waitFor();
  await page.goBack();
  await page.getByText("101 jobs on page 1").waitFor();
  await press(page, "Next");
  await page.getByText("on page 2").waitFor();
  assert.is(await focused(page), "Next");
  assert.ok(Math.abs((await page.getByRole("region", { name: "Jobs" }).boundingBox())!.y) < 2);
  const first = page.locator("tbody a").first();
  const id = await first.innerText();
  await first.click();
  await page.getByRole("region", { name: "Job", exact: true }).waitFor();
  await page.goBack();
  await page.getByText("on page 2").waitFor();
  assert.is(await first.innerText(), id);
  assert.is(await field(page, "Part of an id").inputValue(), " 7 ");
  await tab(page, "Jobs");
  await page.getByRole("link", { name: "q", exact: true }).click();
  await page.getByText("100 jobs on page 1").waitFor();
});

inBrowser("a job is added over a node's own TLS", async () => {
  const [ca, secret] = [authority(), generateSecret()];
  const [port] = await freePorts(1);
  const [url, transport] = [`wss://localhost:${port}`, webSocket({ tls: { ...ca.issue(), ca: ca.pem } })];
  const replica = await startReplica({
    ...JOBS,
    id: "a",
    cluster: { a: url },
    storage: memoryStorage(),
    transport,
    secret,
  });
  afterwards(() => replica.stop());
  const credential = await issueCredential({ secret, subject: "ada", rights: ["viewstampJobs:write:mine"] });
  const jobs = closedAfterwards(await connectJobs({ cluster: [url], credential, transport }));
  const page = await open(`https://localhost:${port}/ui`, "#jobs");
  await signIn(page, credential);
  await press(page, "Add job…");
  await refused(page, { Queue: "theirs", Id: "j" }, "viewstampJobs:write:theirs");
  await field(page, "Queue").fill("mine");
  await page.keyboard.press("Enter");
  await closed(page);
  assert.is((await jobs.get("mine", "j"))?.state, "waiting");
});

inBrowser(
  "a key is edited through a proxy that ends TLS and adds a path, also after the proxy has failed",
  async () => {
    const secret = generateSecret();
    const cluster = await Cluster.ready(["a"], { ...CALM, secret });
    const credential = await issueCredential({ secret, subject: "ada", rights: ["admin"] });
    const kv = await kvOf(cluster, credential);
    await kv.put({ key: "motd", value: "old" });
    let refusesWrites = true;
    const proxy = createServer(authority().issue(), (incoming, outgoing) => {
      const { url = "", method, headers } = incoming;
      if (refusesWrites && url.endsWith("/write")) return void outgoing.writeHead(502).end("Bad Gateway");
      const target = pageUrl(cluster, "a") + url.replace("/ops/ui", "");
      const forwarded = request(target, { method, headers }, (answer) =>
        answer.pipe(outgoing.writeHead(answer.statusCode!, answer.headers)),
      );
      incoming.pipe(forwarded.on("error", () => outgoing.destroy()));
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    afterwards(async () => proxy.close().closeAllConnections());
    const page = await open(`https://127.0.0.1:${(proxy.address() as AddressInfo).port}/ops/ui`, "#keys?key=motd");
    await signIn(page, credential);
    await press(page, "Edit");
    await field(page, "Value").fill("new");
    await press(page, "Save…");
    await press(page, "Save value");
    await page.getByText("may or may not have been made: the answer was HTTP 502").waitFor();
    refusesWrites = false;
    await press(page, "Save value");
    await until("the value is stored", async () => (await kv.get("motd"))?.value === "new");
  },
);

inBrowser("a job's page shows its stream as it grows, without what a step has taken back", async () => {
  const cluster = await Cluster.ready(["a"], JOBS);
  const jobs = await jobsOf(cluster);
  const [broke, finish] = [gate(), gate<string>()];
  let tries = 0;
  const source = async function* () {
    yield `<b>try ${++tries}</b>`;
    yield tries === 1 ? broke.then(() => Promise.reject(new Error("reset"))) : finish;
  };
  jobs.work("chat", async (job) => {
    await job.stream("tools", () => [{ call: "search" }]);
    await job.stream("answer", source, { attempts: 2, backoffMs: 0 });
  });
  await jobs.add("chat", 1, { id: "7" });
  const page = await open(pageUrl(cluster, "a"), "#jobs?queue=chat&id=7");
  const stream = page.getByRole("region", { name: "Stream" });
  await stream.getByText("<b>try 1</b>").waitFor();
  broke.open();
  await stream.getByText("<b>try 2</b>").waitFor();
  finish.open(" is good");
  await stream.getByText("3 values").waitFor();
  assert.equal(await stream.locator("pre").allTextContents(), ['{"call":"search"}\n', "<b>try 2</b> is good"]);
  await look(page, "stream");
});

inBrowser("a space at the end of a name is visible, and a mistyped queue is no empty one", async () => {
  const cluster = await Cluster.ready(["a"], JOBS);
  const jobs = await jobsOf(cluster);
  for (const queue of ["echo", "a rather long queue name"]) await jobs.add(queue, 1, { group: "globex" });
  const page = await open(pageUrl(cluster, "a"), "#jobs?queue=echo");
  await jobs.add("echo", 1, { group: "globex " });
  await change(page, "Pause group…", { Group: "globex " });
  await said(page, "Paused the group globex␣.");
  await page.getByRole("region", { name: "Paused groups" }).getByText("globex␣").waitFor();
  await tab(page, "Jobs");
  await change(page, "Add job…", { Queue: "echo " });
  await row(page, "echo␣").waitFor();
  await page.evaluate('location.hash = "#jobs?queue=ecko"');
  await page.getByText("There is no queue ecko.").waitFor();
  await jobs.add("ecko", 1, { id: " a long id with spaces" });
  assert.is(await page.locator("td a").first().textContent(), "␣a long id with spaces");
  await page.getByText("There is no queue").waitFor({ state: "detached" });
});

inBrowser("the address has the typed group, and a change of all its jobs gives their number", async () => {
  const cluster = await Cluster.ready(["a"], JOBS);
  const jobs = await jobsOf(cluster);
  for (const group of ["acme", "acme", "globex"]) await jobs.add("q", 1, { group });
  const page = await open(pageUrl(cluster, "a"), "#jobs?queue=q");
  await field(page, "Of group").fill("acme");
  await page.getByLabel("States").getByText("waiting").click();
  assert.match(page.url(), /#jobs\?queue=q&group=acme&state=waiting$/);
  await field(page, "Of group").fill("initech");
  await page.getByText("No job with the group initech matches.").waitFor();
  assert.match(page.url(), "group=initech");
  assert.is(await focused(page), "Of group");
  await page.evaluate('location.hash = "#jobs?queue=q&group=acme&state=waiting"');
  await page.getByText("2 jobs on page 1").waitFor();
  assert.is(await field(page, "Of group").inputValue(), "acme");
  await press(page, "Cancel all…");
  await page.getByText("q has 2 waiting jobs with the group acme now.").waitFor();
  await press(page, "Cancel all waiting jobs");
  await said(page, "Cancelled 2 jobs.");
  assert.is((await jobs.counts("q")).waiting, 1);
});

inBrowser("the next person in a tab finds no draft and no search, also in its history", async () => {
  const secret = generateSecret();
  const cluster = await Cluster.ready(["a"], { ...CALM, secret });
  const credentialOf = (subject: string, ttlMs?: number) =>
    issueCredential({ secret, subject, rights: ["admin"], ttlMs });
  await (await kvOf(cluster, await credentialOf("ada"))).put({ key: "private", value: "stored" });
  const page = await open(pageUrl(cluster, "a"), "#keys");
  await signIn(page, await credentialOf("ada"));
  await field(page, "Key prefix").fill("other");
  await page.getByText("No key has this prefix.").waitFor();
  await page.evaluate('location.hash = "#keys?key=private"');
  await press(page, "Edit");
  await field(page, "Value").fill("unsent");
  await page.evaluate(`sessionStorage.setItem("viewstamp credential /ui", "${await credentialOf("ada", 1)}")`);
  await page.reload();
  await page
    .getByRole("alert")
    .getByText(/expired at .*: issue a new one$/)
    .waitFor();
  await signIn(page, await credentialOf("bob"));
  await page.getByRole("link", { name: "private" }).click();
  await page.locator("pre", { hasText: "stored" }).waitFor();
  assert.not.match(await page.evaluate("JSON.stringify(sessionStorage)"), /unsent|other/);
  await page.evaluate("history.go(-2)");
  assert.is(await field(page, "Key prefix").inputValue(), "");

  await field(page, "Key prefix").fill("other");
  await page.getByText("No key has this prefix.").waitFor();
  await press(page, "Sign out");
  await signIn(page, await credentialOf("bob"));
  assert.is(await field(page, "Key prefix").inputValue(), "");
});

inBrowser("on a phone, a refusal and the notice of a steal are in sight", async () => {
  const cluster = await Cluster.ready(["a"], { ...CALM, machines: [lockMachine, viewstampJobs] });
  const locks = await locksOf(cluster, "hot", { cache: { minReuses: 0, idleMs: 600_000 } });
  await Promise.all(Array.from({ length: 40 }, (_, at) => locks.acquire(`lock/${10 + at}`, { owner: "cold" })));
  for (let uses = 0; uses < 30; uses++) await locks.request("lock/30x", () => {});
  const stuck = await locks.acquire("lock/30x");
  const page = await open(pageUrl(cluster, "a"), "#jobs?queue=q");
  await page.setViewportSize({ width: 375, height: 600 });
  const isInSight = async (selector: string) => {
    const { y, height } = (await page.locator(selector).boundingBox())!;
    assert.ok(y >= 0 && y + height <= 600, `${selector} is at ${y}`);
  };
  await press(page, "Edit limits…");
  await refused(page, { Concurrency: "many" }, "must be a number");
  await isInSight("dialog .notice");
  await press(page, "Close");
  await tab(page, "Locks");
  await row(page, "cached").getByRole("button", { name: "Steal…" }).click();
  await page.route("**/api/steal", (route) => route.abort(), { times: 1 });
  await press(page, "Steal lock");
  await page.getByText("look before you repeat it").waitFor();
  await press(page, "Close");
  await row(page, "cached").getByRole("button", { name: "Steal…" }).click();
  await press(page, "Steal lock");
  await said(page, "Stole and released lock/30x.");
  await isInSight(".outcome");
  await until("the holder is notified", async () => stuck.signal.aborted);

  await delayLock(cluster, "delayed");
  await row(page, "free in").getByRole("button", { name: "Steal…" }).click();
  await page.getByText("This ends the delay.").waitFor();
  await press(page, "Steal lock");
  await said(page, "Stole and released delayed.");
});

test.run();
