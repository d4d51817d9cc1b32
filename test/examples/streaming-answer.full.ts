// examples/streaming-answer in Chromium. VIEWSTAMP_SCREENSHOTS names a folder for pictures.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { launchChromium } from "../harness/chromium.ts";
import { until } from "../harness/until.ts";
import { root } from "../runtimes.ts";
import { LIMIT_MS, startExample } from "./program.ts";

const QUESTION = `Is <img src=x onerror="alert(1)"> text? ${"Looo".repeat(15)}ng 🙂`;
const RECORD_EVENTS = `
  window.types = [];
  window.EventSource = class extends EventSource {
    constructor(url) {
      super(url);
      this.addEventListener("message", ({ data }) => types.push(JSON.parse(data).type));
    }
  };`;

async function newPage(browser, faults: unknown[]) {
  const page = await browser.newPage({ viewport: { width: 360, height: 740 } });
  page.setDefaultTimeout(LIMIT_MS);
  page.on("pageerror", (error) => faults.push(error));
  await page.addInitScript(RECORD_EVENTS);
  return page;
}

const copyOf = async (page) => (await page.getByText("Served by copy").textContent()).at(-1);
const textOf = (page, step: string) => page.locator(`[data-step=${step}]`).textContent();

test("every tab ends with the job's result, though the writing instance is killed in the middle", async () => {
  await using browser = await launchChromium();
  await using main = startExample("streaming-answer/main.ts");
  const url = await main.printed(/Open (\S+) /);
  assert.is((await fetch(await main.printed(/a: its dashboard is at (\S+)/))).status, 200);
  const [tabs, faults] = [[], []];
  while (tabs.length < 3) tabs.push(await newPage(browser, faults));
  for (const page of tabs) await page.goto(url);
  await tabs[0].getByLabel("Question").fill(QUESTION);
  await tabs[0].getByRole("button", { name: "Ask" }).click();
  const copies = [await copyOf(tabs[0])];
  for (const page of tabs.slice(1)) {
    await page.goto(tabs[0].url());
    copies.push(await copyOf(page));
  }
  assert.equal(copies.toSorted(), ["a", "b", "c"]);

  const writer = await main.printed(/(\w): writing the answer, in attempt 1/);
  const orphan = tabs[copies.indexOf(writer)];
  const [bystander, reloaded] = tabs.filter((page) => page !== orphan);
  await orphan.getByText("in attempt 1.").waitFor();
  await main.killCopy(writer);
  await bystander.getByText("No new text.").waitFor();
  await reloaded.getByText("in attempt 2.").waitFor();
  await reloaded.reload();

  for (const page of tabs) await page.getByText("The answer is complete.").waitFor();
  assert.is(await orphan.getByText("Served by copy").count(), 0, "a page without a stream claims no connection");
  const { result } = await (await fetch(`${url}answers/${tabs[0].url().split("#")[1]}`)).json();
  assert.match(result.plan, QUESTION);
  assert.not.match(result.answer, "attempt 1");
  for (const page of tabs)
    assert.equal({ plan: await textOf(page, "plan"), answer: await textOf(page, "answer") }, result);
  assert.is(main.output.match(/writing the plan/g).length, 1, "a finished step does not run again");

  const count = async (page, type: string) => (await page.evaluate("types")).filter((one) => one === type).length;
  assert.ok((await count(orphan, "hello")) > 1);
  assert.is(await count(orphan, "reset"), 1, "the dead copy's tab resumed, and did not start over");
  assert.ok((await count(bystander, "heartbeat")) > 0);
  assert.is(await orphan.locator("img").count(), 0);
  assert.is(await orphan.evaluate("document.documentElement.scrollWidth"), 360);
  assert.equal(faults, []);
  const folder = process.env["VIEWSTAMP_SCREENSHOTS"];
  if (folder !== undefined) await orphan.screenshot({ path: join(folder, "streaming-answer.png"), fullPage: true });

  for (const body of ["", "x".repeat(1001)])
    assert.is((await fetch(`${url}answers/refused`, { method: "PUT", body })).status, 400);
  await orphan.goto(`${url}#refused`);
  await orphan.getByText("This answer does not exist").waitFor();
  assert.is(await textOf(orphan, "answer"), "");
});

test("the page connects again after an error page, and after silence", async () => {
  const streams = [];
  const server = createServer(({ url }, response) => {
    if (url === "/") return response.end(readFileSync(join(root, "examples/streaming-answer/index.html")));
    if (streams.push(response) === 1) return response.writeHead(502).end("Bad Gateway");
    response.writeHead(200, { "content-type": "text/event-stream" });
    for (const event of [{ type: "reset" }, { type: "append", step: "answer", text: `stream ${streams.length}` }])
      response.write(`data: ${JSON.stringify(event)}\n\n`);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  try {
    await using browser = await launchChromium();
    const faults = [];
    const page = await newPage(browser, faults);
    await page.clock.install();
    await page.goto(`http://127.0.0.1:${server.address().port}/#1`);
    await page.getByText("stream 2").waitFor();
    await page.clock.fastForward(15_000);
    await page.getByText("stream 3").waitFor();
    assert.is(await textOf(page, "answer"), "stream 3");
    await until("the page leaves the silent stream", () => streams[1].destroyed, LIMIT_MS);
    assert.equal(faults, []);
  } finally {
    server.close().closeAllConnections();
  }
});

test.run();
