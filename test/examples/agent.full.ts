// examples/agent in Chromium. VIEWSTAMP_SCREENSHOTS names a folder for pictures.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectJobs } from "../../src/entry/jobs.ts";
import { launchChromium } from "../harness/chromium.ts";
import { until } from "../harness/until.ts";
import { HANG_MS } from "../harness/within.ts";
import { root } from "../runtimes.ts";
import { startExample } from "./program.ts";

const TASK = `Is <img src=x onerror="alert(1)"> text? ${"Looo".repeat(15)}ng 🙂`;
const sourceOf = (file: string) => readFileSync(join(root, "examples/agent", file), "utf8");

async function newPage(browser, faults: unknown[]) {
  const page = await browser.newPage({ viewport: { width: 360, height: 740 } });
  page.setDefaultTimeout(HANG_MS);
  page.on("pageerror", (error) => faults.push(error));
  return page;
}

const transcriptOn = (page): Promise<string[]> => page.locator("main p").allTextContents();

async function screenshot(page, name: string) {
  const folder = process.env["VIEWSTAMP_SCREENSHOTS"];
  if (folder !== undefined) await page.screenshot({ path: join(folder, `${name}.png`), fullPage: true });
}

/** The copy that writes this turn now. */
async function writerOf(page, turn: string): Promise<string> {
  return /Copy (\w)/.exec(await page.getByText(new RegExp(`Copy \\w writes the ${turn}`)).textContent())[1];
}

/** The primary, once all three nodes are in its view. */
async function primaryOf(main): Promise<string> {
  const urls = await Promise.all(
    [..."abc"].map((id) => main.printed(new RegExp(`${id}: its dashboard is at (\\S+)/ui`))),
  );
  const ask = async (url: string) => (await fetch(`${url}/status`)).json();
  const find = async () => {
    const statuses = await Promise.all(urls.map((url) => ask(url).catch(() => ({}))));
    return statuses.find(({ role, active, members }) => role === "primary" && active && members.length === 3)?.id;
  };
  return until("three nodes have a primary", find);
}

test("the service has at most 100 lines", () => {
  const lines = (sourceOf("server.ts") + sourceOf("ledger.ts")).trimEnd().split("\n").length;
  assert.ok(lines <= 100, `it has ${lines}`);
});

test("every tab ends with the transcript and exact credits, through a kill of the primary and of a worker", async () => {
  await using browser = await launchChromium();
  await using main = startExample("agent/main.ts");
  const url = await main.printed(/Open (\S+) /);
  const [tabs, faults] = [[], []];
  while (tabs.length < 3) tabs.push(await newPage(browser, faults));
  const [first, second, reloaded] = tabs;
  for (const page of tabs) await page.goto(url);
  await first.getByText("100 credits").waitFor();
  const primary = await primaryOf(main);
  await first.getByLabel("Task").fill(TASK);
  await first.getByRole("button", { name: "Start" }).click();
  await first.waitForURL(/#/);
  for (const page of [second, reloaded]) await page.goto(first.url());

  await writerOf(first, "draft");
  await main.killCopy(primary);
  await reloaded.reload();
  await second.getByRole("button", { name: "Approve" }).waitFor();
  await screenshot(second, "agent-approval");
  await primaryOf(main);
  const task = first.url();
  await reloaded.goto(url);
  await reloaded.getByText("99 credits").waitFor();
  await reloaded.getByRole("link", { name: TASK }).click();
  await reloaded.getByRole("button", { name: "Approve" }).click();
  assert.is(reloaded.url(), task);

  const worker = await writerOf(first, "summary");
  await main.killCopy(worker);
  for (const page of tabs) await page.getByText("The task is done.").waitFor();
  assert.is.not(await writerOf(first, "summary"), worker, "the dead worker's words are taken back");
  const transcript = await (await fetch(`${url}tasks/${task.split("#")[1]}/transcript`)).json();
  assert.equal([transcript.length, transcript[0], transcript[3]], [5, TASK, "The mail is sent."]);
  assert.match(transcript[1], "from 470000 characters of sources");
  for (const page of tabs) {
    assert.equal(await transcriptOn(page), transcript);
    await page.getByText("98 credits").waitFor();
  }
  assert.is(await (await fetch(`${url}credits`)).json(), 98);
  assert.equal(
    [/sending the mail/g, /writing the summary/g].map((line) => main.output.match(line).length),
    [1, 2],
  );
  assert.is(await first.locator("img").count(), 0);
  assert.is(await first.evaluate("document.documentElement.scrollWidth"), 360);
  await screenshot(first, "agent");

  await first.getByLabel("Task").fill("Once more.");
  await first.getByRole("button", { name: "Start" }).click();
  await first.getByRole("button", { name: "Refuse" }).click();
  await first.getByText("The task is done.").waitFor();
  assert.is((await transcriptOn(first))[3], "Not approved.");
  await first.getByText("96 credits").waitFor();
  assert.is(main.output.match(/sending the mail/g).length, 1);

  assert.is((await fetch(`${url}tasks/refused`, { method: "PUT", body: "x".repeat(10_001) })).status, 413);
  assert.is((await fetch(`${url}tasks/refused/approvals/0`, { method: "PUT", body: "yes" })).status, 404);
  await first.goto(`${url}#refused`);
  await first.getByText("This task does not exist").waitFor();
  assert.equal([await transcriptOn(first), faults], [[], []]);
});

test("one click is one task and one answer, selected text stays, and an idle page is current", async () => {
  await using browser = await launchChromium();
  await using main = startExample("agent/main.ts");
  const url = await main.printed(/Open (\S+) /);
  const faults = [];
  const [page, idle, other] = await Promise.all([1, 2, 3].map(() => newPage(browser, faults)));
  for (const one of [page, idle]) await one.goto(url);
  await idle.getByText("100 credits").waitFor();
  const tasks = new Set();
  page.on("request", (request) => request.method() === "PUT" && tasks.add(request.url()));
  // The first try gets through, and loses its answer.
  await page.route("**/tasks/*", (route) => route.fetch().then(() => route.fulfill({ status: 408 })), { times: 1 });
  const start = page.getByRole("button", { name: "Start" });
  await start.click();
  await page.getByText("has not confirmed that").waitFor();
  await start.dblclick();
  await writerOf(page, "draft");
  assert.ok(await start.isDisabled(), "a second click that comes after the reply starts nothing");
  await page.evaluate('getSelection().selectAllChildren(document.querySelector("main p"))');
  await page.evaluate('getSelection().extend(document.querySelectorAll("main p")[1].firstChild, 4)');
  const selected = await page.evaluate("`${getSelection()}`");
  await page.getByRole("button", { name: "Approve" }).waitFor();
  assert.equal([await page.evaluate("`${getSelection()}`"), tasks.size], [selected, 1]);
  assert.match(selected, /^Mail the team.*Copy$/s);
  await idle.getByText("99 credits").waitFor();
  await idle.locator("nav a").waitFor();

  // These two tabs hear nothing more of the stream, as if the task waited for a slot. One cannot ask for the answer.
  const task = page.url();
  const question = `data: ${JSON.stringify({ keep: 0, step: "question 0", values: ["May I?"] })}\nretry: 1000000\n\n`;
  await other.route("**/approvals/0", (route) =>
    route.request().method() === "GET" ? route.fulfill({ json: null }) : route.continue(),
  );
  for (const one of [idle, other]) {
    await one.route("**/events", (route) => route.fulfill({ contentType: "text/event-stream", body: question }));
    await one.goto(task);
    await one.getByRole("button", { name: "Refuse" }).waitFor();
  }
  const isHiddenAtOnce = '(document.querySelector("#approve").click(), document.querySelector("#decision").hidden)';
  assert.ok(await page.evaluate(isHiddenAtOnce));
  await idle.getByText("The question is answered.").waitFor();
  assert.ok(await idle.locator("#decision").isHidden());
  await other.getByRole("button", { name: "Refuse" }).click();
  await other.getByText("Your answer came too late").waitFor();
  await page.getByText("The task is done.").waitFor();
  assert.equal([(await transcriptOn(page))[3], faults], ["The mail is sent.", []]);
  assert.is(await (await fetch(`${url}credits`)).json(), 98);
});

test("a task that waits for its turn says so, and a task of only spaces is refused", async () => {
  await using browser = await launchChromium();
  await using main = startExample("agent/main.ts");
  const url = await main.printed(/Open (\S+) /);
  const faults = [];
  const page = await newPage(browser, faults);
  await page.goto(url);
  await page.getByLabel("Task").fill(" \u00a0 ");
  assert.ok(await page.getByRole("button", { name: "Start" }).isDisabled());
  await page.evaluate('document.querySelector("form").requestSubmit()');
  await page.getByRole("alert").getByText("That was refused: it is empty").waitFor();
  assert.equal([page.url(), await (await fetch(`${url}credits`)).json()], [url, 100]);

  // A paused group keeps the task waiting for as long as the test needs, which busy slots would not.
  const node = await main.printed(/a: its dashboard is at http(\S+)\/ui/);
  await using jobs = await connectJobs({ cluster: `ws${node}` });
  await jobs.pause("agent", { group: "ada" });
  await page.evaluate(`{
    const state = document.querySelector("#state");
    window.states = new Set();
    new MutationObserver(() => states.add(state.textContent)).observe(state, { childList: true });
  }`);
  await page.getByLabel("Task").fill("Wait.");
  await page.getByRole("button", { name: "Start" }).click();
  await page.getByText("The task waits for its turn.").waitFor();
  await screenshot(page, "agent-waiting");
  assert.not.match(await page.evaluate("[...states].join()"), "died");
  await page.route("**/state", (route) => route.fulfill({ json: "running" }));
  await page.getByText("If the writing copy has died").waitFor();
  await jobs.resume("agent", { group: "ada" });
  await page.getByText("The agent waits for you.").waitFor();

  // A task that has written something waits in the same way.
  await page.unroute("**/state");
  await jobs.pause("search");
  await page.getByLabel("Task").fill("Wait again.");
  await page.getByRole("button", { name: "Start" }).click();
  await page.getByText("The task waits for its sources").waitFor();
  await jobs.pause("agent", { group: "ada" });
  await jobs.resume("search");
  await page.getByText("The task waits for its turn.").waitFor();
  assert.equal([await transcriptOn(page), faults], [["Wait again."], []]);
});

test("the page connects again after a load balancer's error page", async () => {
  let streams = 0;
  const server = createServer(({ url, method }, response) => {
    if (url === "/") return response.end(sourceOf("index.html"));
    if (!url.endsWith("/events") || method === "HEAD") return response.end("[]");
    if (++streams === 1) return response.writeHead(502).end("Bad Gateway");
    response.writeHead(200, { "content-type": "text/event-stream" });
    response.write(`data: ${JSON.stringify({ keep: 0, step: "prompt", values: [`stream ${streams}`] })}\n\n`);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  try {
    await using browser = await launchChromium();
    const faults = [];
    const page = await newPage(browser, faults);
    await page.goto(`http://127.0.0.1:${server.address().port}/#1`);
    await page.getByText("stream 2").waitFor();
    assert.equal([await transcriptOn(page), faults], [["stream 2"], []]);
  } finally {
    server.close().closeAllConnections();
  }
});

test.run();
