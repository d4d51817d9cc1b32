// examples/live-page in Chromium, with a tab on each copy. VIEWSTAMP_SCREENSHOTS names a folder for a picture.
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { launchChromium } from "../harness/chromium.ts";
import { HANG_MS } from "../harness/within.ts";
import { startExample } from "./program.ts";

/** The page would hide a repeated message, and a reconnect would make up for a lost one. */
const RECORD_STREAMS = `
  window.streams = [];
  window.EventSource = class extends EventSource {
    constructor(url) {
      super(url);
      const messages = [];
      streams.push(messages);
      this.addEventListener("message", ({ data }) => messages.push(data));
    }
  };`;

async function openTab(browser, url: string, faults: unknown[]) {
  const page = await browser.newPage({ viewport: { width: 360, height: 640 } });
  page.setDefaultTimeout(HANG_MS);
  page.on("pageerror", (error) => faults.push(error));
  await page.addInitScript(RECORD_STREAMS);
  await page.goto(url);
  return { page, copy: (await page.getByText("Served by copy").textContent()).at(-1) };
}

const order = ({ page }, name: string) => page.getByRole("button", { name }).click();

async function allShowReady(tabs, count: number): Promise<void> {
  for (const { page } of tabs)
    await page
      .locator(".ready")
      .nth(count - 1)
      .waitFor();
  const lists = await Promise.all(tabs.map(({ page }) => page.getByRole("listitem").allTextContents()));
  assert.is(lists[0].length, count);
  for (const list of lists) assert.equal(list, lists[0]);
}

test("every tab shows every order, though an instance is killed while it brews", async () => {
  await using browser = await launchChromium();
  await using main = startExample("live-page/main.ts");
  const { printed } = main;
  const url = await printed(/Open (\S+) /);
  const [tabs, faults] = [[], []];
  while (tabs.length < 3) tabs.push(await openTab(browser, url, faults));
  assert.equal(tabs.map(({ copy }) => copy).sort(), ["a", "b", "c"]);
  await order(tabs[0], "Tea");
  await allShowReady(tabs, 1);
  // The first order may also have come with the stored ones.
  for (const { page } of tabs) await page.evaluate("streams[0].length = 0");

  const killBrewer = async () => {
    const id = await printed(/(\w): brewing espresso/);
    await main.killCopy(id);
    return id;
  };
  const [victim] = await Promise.all([killBrewer(), order(tabs[1], "Espresso")]);
  for (const tab of tabs) await order(tab, "Latte");
  await allShowReady(tabs, 5);
  assert.match(main.output, /brewing espresso.*brewing espresso/s);

  await printed(/ended.*(serving)/s);
  const late = await openTab(browser, `${url}?from=mail`, faults);
  await order(late, "Tea");
  const folder = process.env["VIEWSTAMP_SCREENSHOTS"];
  if (folder !== undefined) await late.page.screenshot({ path: join(folder, "live-page.png") });
  await allShowReady([...tabs, late], 6);

  const bystanders = tabs.filter(({ copy }) => copy !== victim);
  const [one, other] = await Promise.all(bystanders.map(({ page }) => page.evaluate("streams")));
  assert.equal(one, other);
  assert.equal([one.length, one[0].length, new Set(one[0]).size], [1, 10, 10], "one stream, two messages an order");
  assert.is(await late.page.evaluate("document.documentElement.scrollWidth"), 360);
  assert.equal(faults, []);
});

test.run();
