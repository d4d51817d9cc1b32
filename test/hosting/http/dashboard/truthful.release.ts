// The page in Chromium says what is so: its filters, its age, its outcomes, large values, and what it keeps.
import { json } from "node:stream/consumers";
import type { Page, Request, Route } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { defineMachine, generateSecret, issueCredential, Table } from "../../../../mod.ts";
import { viewstampJobs } from "../../../../src/entry/jobs.ts";
import { kv as kvMachine } from "../../../../src/services/kv/machine.ts";
import { locks } from "../../../../src/services/locks/machine/machine.ts";
import { shop } from "../../../harness/shop.ts";
import { until } from "../../../harness/until.ts";
import { gate } from "../../../services/jobs/support.ts";
import { Cluster } from "../cluster.ts";
import {
  CALM,
  change,
  closed,
  field,
  focused,
  inBrowser,
  look,
  open,
  press,
  refused,
  row,
  said,
  signIn,
} from "./browser.ts";
import { jobsOf, kvOf, locksOf, pageUrl } from "./rig.ts";

async function withJobs() {
  const cluster = await Cluster.ready(["a"], { ...CALM, machines: [viewstampJobs] });
  return { jobs: await jobsOf(cluster), url: pageUrl(cluster, "a") };
}

const goTo = (page: Page, hash: string) => page.evaluate(`location.hash = ${JSON.stringify(hash)}`);

async function downloaded(page: Page, name: string) {
  const [download] = await Promise.all([page.waitForEvent("download"), press(page, `Download ${name} as JSON`)]);
  return [download.suggestedFilename(), await json(await download.createReadStream())];
}

inBrowser("jobs are found by tag and by what they await, also in links and in changes of all", async () => {
  const { jobs, url } = await withJobs();
  const tag = "user:Doe, Jane&co";
  jobs.work("q", (job) => job.waitFor(job.data));
  const all = { a: ["approval 1", tag], b: ["payment", tag], c: ["approval 2", "other"], d: ["payment", "other"] };
  for (const [id, [name, one]] of Object.entries(all)) await jobs.add("q", name, { id, tags: [one] });
  await until("all jobs wait", async () => (await jobs.counts("q")).delayed === 4);
  const cancelled = async () => (await jobs.list("q", { state: "cancelled" })).jobs.map(({ id }) => id).sort();
  const page = await open(url, "#jobs?queue=q&id=a");
  await page.getByRole("link", { name: tag }).click();
  await page.getByText("2 jobs on page 1").waitFor();
  await page.getByLabel("States").getByText("delayed").click();
  await field(page, "Awaiting message").fill("appro");
  await page.getByText("1 job on page 1").waitFor();
  await page.reload();
  assert.is(await field(page, "With tag").inputValue(), tag);
  await look(page, "filters");
  await press(page, "Cancel all…");
  await page.getByText(`1 delayed job with the tag ${tag} and awaiting a message that begins with appro now`).waitFor();
  await press(page, "Cancel all delayed jobs");
  await said(page, "Cancelled 1 job.");
  assert.equal(await cancelled(), ["a"]);
  await goTo(page, "#jobs?queue=q&state=delayed&awaits=payment");
  await page.getByText("2 jobs on page 1").waitFor();
  await change(page, "Cancel all…");
  assert.equal(await cancelled(), ["a", "b", "d"]);
  await goTo(page, "#jobs?queue=q&state=cancelled&tag=other");
  await page.getByText("1 job on page 1").waitFor();
  await change(page, "Retry all…");
  assert.equal(await cancelled(), ["a", "b"]);
  await field(page, "Part of an id").fill("a");
  await page.getByText("No job with the tag other matches.").waitFor();
});

inBrowser("each filter of jobs has a visible label, and one lists the jobs that await any message", async () => {
  const { jobs, url } = await withJobs();
  jobs.work("q", (job) => job.waitFor(job.data));
  for (const id of ["approval", "payment"]) await jobs.add("q", id, { id });
  await jobs.add("q", "later", { delayMs: 3_600_000 });
  await until("all jobs wait", async () => (await jobs.counts("q")).delayed === 3);
  const page = await open(url, "#jobs?queue=q&state=delayed");
  await page.getByText("3 jobs on page 1").waitFor();
  for (const label of ["Part of an id", "Of group", "Of key", "With tag", "Awaiting message"]) {
    await page.getByText(label, { exact: true }).click();
    assert.is(await focused(page), label);
  }
  await field(page, "Awaiting any message").check();
  await page.getByText("2 jobs on page 1").waitFor();
  assert.is(await page.getByRole("button", { name: "Cancel all…" }).count(), 0);
  await look(page, "awaiting");
  await page.getByLabel("States").getByText("failed").click();
  await page.reload();
  await page.getByText("No job awaiting a message matches.").waitFor();
  await page.getByLabel("States").getByText("all").click();
  await field(page, "Awaiting message").fill("pay");
  await page.getByText("1 job on page 1").waitFor();
  assert.not(await field(page, "Awaiting any message").isChecked());
  await field(page, "Awaiting message").fill("");
  await page.getByText("3 jobs on page 1").waitFor();
});

inBrowser("a proxy's refusal is shown as one, and the page does not wait for the change's deadline", async () => {
  const { jobs, url } = await withJobs();
  const page = await open(url, "#jobs?queue=q");
  // No deadline ever passes, so a dialog that waited for one would never answer.
  await page.evaluate("void (AbortSignal.timeout = () => new AbortController().signal)");
  await press(page, "Add job…");
  const plain = [400, 401, 403, 404, 405, 429, 431, 501].map(
    (status) => [status, `refused the request with HTTP ${status}`] as const,
  );
  for (const [status, text] of [...plain, [413, "too large for the proxy"], [302, "redirected"]] as const) {
    const answer = { status, headers: { location: "/ui" }, body: "<h1>No</h1>" };
    await page.route("**/api/act", (route) => route.fulfill(answer), { times: 1 });
    await refused(page, { Id: "j" }, text);
    assert.not.match(await page.getByRole("alert").innerText(), /may|safe/);
  }
  await press(page, "Add job");
  await said(page, "Added a job");
  assert.is((await jobs.counts("q")).waiting, 1);
});

inBrowser("a save that the loss of the majority interrupts may still appear, and the dialog says so", async () => {
  const cluster = await Cluster.ready(["a", "b", "c"], CALM);
  const [kv, primary] = [await kvOf(cluster), await cluster.primary()];
  await kv.put({ key: "k", value: "old" });
  await kv.close();
  const page = await open(pageUrl(cluster, primary), "#keys?key=k");
  await press(page, "Edit");
  await field(page, "Value").fill("the new value");
  await press(page, "Save…");
  cluster.sending = (frame) => {
    if (!Buffer.from(frame).includes("the new value")) return;
    for (const id of ["a", "b", "c"]) if (id !== primary) cluster.isolated.add(id);
  };
  await press(page, "Save value");
  await page.getByRole("alert").getByText("It may still appear").waitFor();
  await look(page, "may-appear");
  cluster.sending = undefined;
  cluster.isolated.clear();
});

inBrowser("a list rests for at most 5 s after a pause of its node", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  const page = await open(pageUrl(cluster, "a"), "#keys");
  await page.getByText("There are no keys.").waitFor();
  await page.evaluate(`{
    const set = setTimeout;
    window.rests = [];
    window.setTimeout = (run, ms = 0, ...more) => (rests.push(ms), set(run, ms, ...more));
  }`);
  const paused = {
    json: { rows: [{ folder: "old/" }] },
    headers: { "viewstamp-node": "a", "viewstamp-work-ms": "4000" },
  };
  await page.route("**/api/keys", (route) => route.fulfill(paused), { times: 1 });
  await row(page, "old/").waitFor();
  assert.is(await page.evaluate("Math.max(...rests)"), 5000);
  await page.getByText("There are no keys.").waitFor();
});

inBrowser("a search without an answer says so, and counts nothing", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  await (await kvOf(cluster)).put({ key: "key", value: "v" });
  const page = await open(pageUrl(cluster, "a"), "#keys");
  await page.getByText("1 item on page 1").waitFor();
  await page.route("**/api/*", () => {});
  await field(page, "Key prefix").fill("k");
  await page.getByText("This is not loaded yet: no answer came.").waitFor();
  assert.not.match(await page.locator(".listing").innerText(), /item|No key/);
  await look(page, "no-answer");
  await page.unrouteAll({ behavior: "ignoreErrors" });
  await page.getByText("1 item on page 1").waitFor();
});

inBrowser("a change of all jobs goes on in parts, and says how far it has come if one fails", async () => {
  const { jobs, url } = await withJobs();
  await jobs.addMany("q", Array(5001).fill({ data: 1, tags: ["t"] }));
  const page = await open(url, "#jobs?queue=q&state=waiting&tag=t");
  // A node pauses only a slow change, so the first part is made up here. Its cursor leads to all real jobs.
  const first = { json: { isChanged: true, changed: 7, next: "0:0:999999" } };
  const refusal = { status: 403, json: { code: "Forbidden", message: "no right" } };
  const answers = [first, refusal, first];
  await page.route("**/api/act", (route) => (answers.length > 0 ? route.fulfill(answers.shift()) : route.continue()));
  await press(page, "Cancel all…");
  await press(page, "Cancel all waiting jobs");
  await page.getByRole("alert").getByText("it has changed 7 jobs, and then stopped: no right").waitFor();
  await press(page, "Cancel all waiting jobs");
  await said(page, "Cancelled 5,008 jobs.");
  assert.is((await jobs.counts("q")).cancelled, 5001);
});

inBrowser("an address with an unknown, empty or repeated filter shows no list", async () => {
  const { jobs, url } = await withJobs();
  await jobs.add("q", 1);
  const page = await open(url);
  for (const [hash, text] of [
    [
      "jobs?queue=q&state=waiting&tags=a",
      'There is no filter "tags" here. This view takes queue, state, group, key, tag',
    ],
    ["jobs?queue=q&state=wating", 'There is no state "wating"'],
    ["jobs?queue=q&state=waiting&group=", 'The filter "group" is empty'],
    ["jobs?queue=q&tag=a&tag=b", '"tag" can be given only once'],
    ["jobs?queue=q&awaiting=all", 'can only be "any"'],
    ["jobs?tag=a", 'There is no filter "tag"'],
    ["jobs&queue=q", "must follow a question mark"],
    ["machines?name=x", 'There is no filter "name"'],
  ]) {
    await goTo(page, `#${hash}`);
    await page.getByRole("alert").getByText(text).waitFor();
    assert.is(await page.locator("main :is(table, button)").count(), 0, hash);
  }
  await page.evaluate(`history.replaceState(history.state, "", "?utm_source=mail&tag=a")`);
  await goTo(page, "#jobs?queue=q");
  await page.getByRole("alert").getByText('"tag" stands before the #').waitFor();
  assert.is(await page.locator("main :is(table, button)").count(), 0);
});

inBrowser("after a proxy's early error, the page gives up only when the change can no longer be made", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  const kv = await kvOf(cluster);
  await kv.put({ key: "k", value: "v" });
  const page = await open(pageUrl(cluster, "a"), "#keys?key=k");
  let held: Request;
  await page.route("**/api/write", (route) => {
    held = route.request();
    return route.fulfill({ status: 504 });
  });
  await press(page, "Delete…");
  await press(page, "Delete key");
  for (let presses = 0; presses < 3; presses++) await page.keyboard.press("Escape");
  assert.is(await page.locator("dialog[open]").count(), 1);
  await goTo(page, "#keys");
  await said(page, "Delete key: The change may or may not have been made: the answer was HTTP 504");
  assert.not.match(await page.locator(".outcome").innerText(), "made later");
  const headers = { "Content-Type": "application/json" };
  const late = await (await fetch(held.url(), { method: "POST", headers, body: held.postData() })).json();
  assert.equal([late.message, (await kv.get("k"))?.value], ["it has not reached the primary in time", "v"]);
});

inBrowser("a list whose call hangs says how old it is, and does not rest for that wait", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  const kv = await kvOf(cluster);
  await kv.put({ key: "deleted", value: "v" });
  const page = await open(pageUrl(cluster, "a"), "#keys");
  await row(page, "deleted").waitFor();
  const resumed = gate();
  await page.route("**/api/keys", async (route) => {
    await resumed;
    const response = await route.fetch();
    await route.fulfill({ response, headers: { ...response.headers(), "viewstamp-work-ms": "1" } }).catch(() => {});
  });
  await page
    .getByRole("timer")
    .getByText(/Last updated \d+ s ago/)
    .waitFor();
  await look(page, "age");
  await kv.delete("deleted");
  await page.evaluate(`{
    const set = setTimeout;
    window.rests = [];
    window.setTimeout = (run, ms = 0, ...more) => (rests.push(ms), set(run, ms, ...more));
  }`);
  resumed.open();
  await page.getByText("There are no keys.").waitFor();
  await page.getByRole("timer").waitFor({ state: "detached" });
  assert.is(await page.evaluate("Math.max(...rests)"), 1000);
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

inBrowser("an index is searched without brackets or quotes, and a missing key gets a note", async () => {
  const tracker = defineMachine({
    name: "tracker",
    version: 1,
    init: () => ({ issues: new Table(["user1", "user77", "user9"].map((owner, id) => [id, { owner }])) }),
    indexes: { issues: { byOwner: ({ owner }) => [owner] } },
    commands: {},
  });
  const cluster = await Cluster.ready(["a"], { ...CALM, machines: [tracker] });
  const page = await open(pageUrl(cluster, "a"), "#machines?machine=tracker&table=issues.byOwner");
  const note = page.getByText("No row has the key");
  for (const text of ["user77", '"user77"', '["user77"]', '[["user77"],1]']) {
    await field(page, "From key").fill(text);
    await page.getByText("2 rows on page 1").waitFor();
    assert.is(await note.count(), 0, text);
    await field(page, "From key").fill("user8");
    await page.getByText("1 row on page 1").waitFor();
    assert.is(await note.innerText(), "No row has the key user8. These are the rows after it.");
  }
  await look(page, "missing-key");
});

inBrowser("an edit of a schedule keeps a tag that has a comma", async () => {
  const { jobs, url } = await withJobs();
  await jobs.schedule("s", { queue: "q", everyMs: 1e9, tags: ["name:Doe, Jane"] });
  const page = await open(url, "#jobs?schedule=s");
  await press(page, "Edit…");
  await field(page, "Tags: a, b").fill(`${await field(page, "Tags: a, b").inputValue()}, vip`);
  await press(page, "Save schedule");
  await closed(page);
  assert.equal((await jobs.schedules())[0].tags, ["name:Doe, Jane", "vip"]);
});

inBrowser("a steal of a shared lock names the holder that has joined since", async () => {
  const cluster = await Cluster.ready(["a"], CALM);
  await (await locksOf(cluster, "first")).acquire("report", { mode: "shared" });
  const page = await open(pageUrl(cluster, "a"), "#locks");
  await press(page, "Steal…");
  await (await locksOf(cluster, "second")).acquire("report", { mode: "shared" });
  await press(page, "Steal lock");
  await said(page, "Stole report from the holders that were shown. It is still held by second.");
});

inBrowser(
  "a step's result is loaded again after a failure, and has no button once its job has dropped it",
  async () => {
    const { jobs, url } = await withJobs();
    const [small, large] = [`${"s".repeat(5000)} the end`, `the start ${"l".repeat(200_000)}`];
    jobs.work("q", async (job) => {
      await job.step("small", () => small);
      await job.step("large", () => large);
      await job.waitFor("go");
    });
    await jobs.add("q", 1, { id: "j" });
    const page = await open(url, "#jobs?queue=q&id=j");
    await page.route("**/api/step", (route) =>
      route.fulfill({ status: 503, json: { code: "Overloaded", message: "full" } }),
    );
    await press(page, "small");
    await page.getByText("This is not loaded yet: full").waitFor();
    await page.unrouteAll();
    await page.getByText("s the end").waitFor();
    await press(page, "large");
    await page.locator("pre", { hasText: "the start" }).waitFor();
    assert.equal(await downloaded(page, "large"), ["j-large.json", large]);
    await jobs.send("q", "j", "go", true);
    await page.getByText("Only its size is left").waitFor();
    assert.is(await page.getByRole("button", { name: "Download" }).count(), 0);
    await press(page, "small");
    await page.locator(".detail", { hasText: "small began" }).getByText("Only its size is left").waitFor();
  },
);

inBrowser("selected text stays in a stream that outgrows the panel", async () => {
  const { jobs, url } = await withJobs();
  const more = gate();
  const lines = (from: number, length: number) =>
    Array.from({ length }, (_, at) => `<${from + at}>${"x".repeat(999)}\n`);
  jobs.work("q", (job) =>
    job.stream("answer", async function* () {
      yield* lines(0, 300);
      await more;
      yield* lines(300, 300);
    }),
  );
  await jobs.add("q", 1, { id: "j" });
  const page = await open(url, "#jobs?queue=q&id=j");
  await page.getByText("300 values").waitFor();
  const selected = `(() => {
    const range = getSelection().getRangeAt(0);
    return [range.toString(), range.getBoundingClientRect().top - document.querySelector(".stream").getBoundingClientRect().top];
  })()`;
  await page.evaluate(`{
    const text = document.querySelector(".stream pre bdi").firstChild;
    getSelection().setBaseAndExtent(text, text.data.indexOf("<299>"), text, text.data.indexOf("<299>") + 5);
  }`);
  const before = await page.evaluate(selected);
  more.open();
  await page.getByText("More follows once you clear the selection").waitFor();
  assert.equal([before[0], await page.evaluate(selected)], ["<299>", before]);
  await page.evaluate("getSelection().removeAllRanges()");
  await page.getByText("600 values").waitFor();
});

inBrowser("a job with 1 MB of JSON is added and previewed, and a schedule's refusals are plain", async () => {
  const { jobs, url } = await withJobs();
  const data = { first: "word", rest: "x".repeat(1_000_000) };
  jobs.work("q", () => `the result ${"r".repeat(3_000_000)}`);
  const page = await open(url, "#jobs?queue=q");
  await change(page, "Add job…", { Id: "j", "Data as JSON": JSON.stringify(data) });
  await page.getByRole("link", { name: "Show it" }).click();
  await page.locator("pre", { hasText: '"first": "word"' }).waitFor();
  assert.equal(await downloaded(page, "data"), ["j-data.json", data]);
  await press(page, "Show result");
  await page.locator("pre", { hasText: "the result" }).waitFor();
  await look(page, "large");

  await goTo(page, "#jobs?queue=q");
  await press(page, "Add schedule…");
  const large = { Name: "s", "Every: ms": "1000", "Data as JSON": JSON.stringify("x".repeat(300_000)) };
  await refused(page, large, /^what you have entered is too large: the limit is 128 KiB$/);
  const short = { "Every: ms": "", "Data as JSON": "", "Or cron": "0 9 * *" };
  await refused(page, short, /^cron "0 9 \* \*" is invalid: give five fields, as in "0 9 \* \* \*", or six with/);
  await refused(page, { "Or cron": "0 9 * * x" }, /is invalid: "x" contains illegal characters/);
  assert.equal(await jobs.schedules(), []);
});

inBrowser("Escape asks before it discards what was typed", async () => {
  const page = await open((await withJobs()).url, "#jobs?queue=q");
  await press(page, "Add job…");
  await page.keyboard.press("Escape");
  await closed(page);
  await press(page, "Add job…");
  await field(page, "Data as JSON").fill("[1]");
  for (let presses = 0; presses < 3; presses++) await page.keyboard.press("Escape");
  await look(page, "discard");
  await press(page, "Keep editing");
  assert.is(await field(page, "Data as JSON").inputValue(), "[1]");
  await page.keyboard.press("Escape");
  await press(page, "Discard");
  await closed(page);
  await press(page, "Add job…");
  assert.is(await field(page, "Data as JSON").inputValue(), "");
});

inBrowser("Pause group begins with the list's group, and refuses a stray space", async () => {
  const { jobs, url } = await withJobs();
  await jobs.add("q", 1, { group: "acme" });
  const page = await open(url, "#jobs?queue=q&group=acme");
  await press(page, "Pause group…");
  assert.is(await field(page, "Group").inputValue(), "acme");
  await refused(page, { Group: "acme " }, "begins or ends with a space");
  await field(page, "Group").fill("acme");
  await page.keyboard.press("Enter");
  await said(page, "Paused the group acme.");
  assert.is((await jobs.queues())[0].pausedGroups, 1);
});

inBrowser("a change of all jobs does not go on as the next user", async () => {
  const secret = generateSecret();
  const cluster = await Cluster.ready(["a"], { ...CALM, secret, machines: [viewstampJobs] });
  const credentialOf = (subject: string) => issueCredential({ secret, subject, rights: ["admin"] });
  const jobs = await jobsOf(cluster, await credentialOf("ada"));
  await jobs.add("q", 1);
  const page = await open(pageUrl(cluster, "a"), "#jobs?queue=q&state=waiting");
  await signIn(page, await credentialOf("ada"));
  const parts: Route[] = [];
  await page.route("**/api/act", (route) => void parts.push(route));
  await press(page, "Cancel all…");
  await press(page, "Cancel all waiting jobs");
  const first = await until("the first part", () => parts[0]);
  await page.getByText("Sign out").dispatchEvent("click");
  await signIn(page, await credentialOf("bob"));
  await goTo(page, "#jobs?queue=q&state=waiting");
  await first.fulfill({ json: { isChanged: true, changed: 7, next: "0:0:999999" } });
  // The page would send the next part before it shows a job that is added later.
  await jobs.add("q", 2);
  await page.getByText("2 jobs on page 1").waitFor();
  assert.is(parts.length, 1);
});

inBrowser("the reason for a disabled Edit, every tab at 360 px, and a row's date are in sight", async () => {
  const cluster = await Cluster.ready(["a"], { ...CALM, machines: [kvMachine, locks, viewstampJobs, shop] });
  await (await kvOf(cluster)).put({ key: "k", value: new Uint8Array(1) });
  const page = await open(pageUrl(cluster, "a"), "#keys?key=k");
  await page.getByText("To edit bytes or carriage returns, use viewstamp put.").waitFor();
  await page.setViewportSize({ width: 360, height: 700 });
  const [first, last] = await Promise.all([0, 5].map((at) => page.locator(".top nav a").nth(at).boundingBox()));
  assert.ok(last.x + last.width <= 360, `the last tab ends at ${last.x + last.width}`);
  assert.ok(first.x >= 0);
  await look(page, "tabs");
  await page.setViewportSize({ width: 1010, height: 700 });
  await goTo(page, "#machines?machine=shop&table=orders");
  const cells = row(page, "buyer 99").locator("td");
  assert.ok((await cells.first().boundingBox()).width < 150);
  const cut = (all) => all.filter((one) => one.scrollWidth > one.clientWidth).map((one) => one.textContent);
  assert.equal(await page.locator("td, .expander").evaluateAll(cut), []);
});

test.run();
