// The playground in Chromium. VIEWSTAMP_SCREENSHOTS names a folder for pictures of each step.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { launchChromium } from "../harness/chromium.ts";
import { getRuntime, root } from "../runtimes.ts";

const faults: string[] = [];
let server: ChildProcess;
let browser: Browser;
let page: Page;

test.before(async () => {
  const [node, ...flags] = getRuntime("node").command;
  const args = [...flags, "examples/playground/main.ts", "--port", "0"];
  server = spawn(node, args, { cwd: root, stdio: ["ignore", "pipe", "inherit"] });
  const [line] = await once(server.stdout, "data", { signal: AbortSignal.timeout(120_000) });
  browser = await launchChromium();
  page = await browser.newPage({ viewport: { width: 1200, height: 760 } });
  page.setDefaultTimeout(90_000);
  page.on("pageerror", (error) => faults.push(String(error)));
  page.on("console", (message) => message.type() === "error" && faults.push(message.text()));
  await page.goto(/http\S+\//.exec(String(line))[0]);
});

test.after(async () => {
  server.kill();
  await browser?.close();
});

/** Presses a button, and waits until the scene's text matches. */
async function step(button: string, text: RegExp): Promise<void> {
  await page.getByRole("button", { name: button, exact: true }).click();
  await page.getByRole("status").filter({ hasText: text }).waitFor();
  assert.equal(faults, []);
  await screenshot(button);
}

async function screenshot(name: string): Promise<void> {
  const folder = process.env["VIEWSTAMP_SCREENSHOTS"];
  if (folder !== undefined) await page.screenshot({ path: join(folder, `${name}.png`), fullPage: true });
}

const badges = (text: string) => page.locator(".badge", { hasText: text }).count();

test("a failover", async () => {
  await step("A failover", /is the primary/);
  await step("Kill the primary", /leads view/);
  assert.equal([await badges("killed"), await badges("primary")], [1, 1]);
  await step("Restart it", /is a backup in view/);
  assert.is(await badges("backup"), 4);
});

test("a partition", async () => {
  await step("A partition", /needs a majority/);
  await step("Cut off the primary and one backup", /The majority serves/);
  assert.is(await badges("cut off"), 2);
  await step("Heal the network", /rejoined/);
  assert.equal([await badges("primary"), await badges("backup")], [1, 4]);
});

test("a paused holder is stopped by its token", async () => {
  await page.emulateMedia({ colorScheme: "dark" });
  await step("A paused lock holder", /higher fencing token/);
  await step("Pause the next holder", /still believes/);
  await step("Resume it", /refused token/);
  assert.is(await badges("refused"), 1);
});

test("on a phone nothing overflows, and the buttons of a node work", async () => {
  await page.setViewportSize({ width: 360, height: 700 });
  await page.getByRole("button", { name: "Pause c", exact: true }).click();
  await page.getByRole("region", { name: "Views" }).locator("li").first().filter({ hasNotText: "c" }).waitFor();
  await screenshot("narrow");
  assert.is(await page.evaluate("document.documentElement.scrollWidth"), 360);
  await page.getByRole("button", { name: "Resume c", exact: true }).click();
  await page.getByRole("region", { name: "Views" }).locator("li").first().filter({ hasText: "c" }).waitFor();
  assert.equal(faults, []);
});

test.run();
