// Drives the dashboard's page in Chromium. VIEWSTAMP_TITLE selects the tests whose titles match it.
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { launchChromium } from "../../../harness/chromium.ts";
import { PATIENT_NODE } from "../../../harness/patient.ts";
import { HANG_MS } from "../../../harness/within.ts";
import { closeAll, closedAfterwards } from "./rig.ts";

export const CALM = { suspectMs: PATIENT_NODE.suspectMs };
let browser: Browser;
/** Script errors, violations of the content security policy, and requests to anything but the page's own routes. */
const faults: string[] = [];

test.before(async () => {
  browser = await launchChromium();
});
test.after(() => browser.close());
test.after.each(closeAll);

export function inBrowser(title: string, run: () => Promise<void>): void {
  if (!new RegExp(process.env["VIEWSTAMP_TITLE"] ?? "").test(title)) return;
  test(title, async () => {
    faults.length = 0;
    await run();
    assert.equal(faults, []);
  });
}

inBrowser.skip = test.skip;

export async function open(url: string, hash = ""): Promise<Page> {
  const page = await closedAfterwards(
    await browser.newContext({ viewport: { width: 1200, height: 800 }, ignoreHTTPSErrors: true }),
  ).newPage();
  page.setDefaultTimeout(HANG_MS);
  page.on("pageerror", (error) => faults.push(String(error)));
  page.on("dialog", (dialog) => {
    if (dialog.type() === "beforeunload") void dialog.accept();
    else faults.push(`a script opened a dialog: ${dialog.message()}`);
  });
  page.on("console", (message) => {
    if (message.type() === "error" && !message.text().startsWith("Failed to load")) faults.push(message.text());
  });
  page.on("request", (request) => {
    if (!/^(\/api\/[a-z]+)?$/.test(request.url().split("#")[0]!.replace(url, "")))
      faults.push(`a request to ${request.url()}`);
  });
  await page.goto(url + hash);
  return page;
}

export const row = (page: Page, text: string) => page.locator("tbody tr", { hasText: text }).first();
export const press = (page: Page, name: string) => page.getByRole("button", { name }).last().click();
export const field = (page: Page, label: string) => page.getByLabel(label, { exact: true });
export const focused = (page: Page) =>
  page.evaluate("document.activeElement.ariaLabel ?? document.activeElement.textContent");
export const closed = (page: Page) => page.locator("dialog").waitFor({ state: "detached" });
export const said = (page: Page, text: string | RegExp) => page.locator(".outcome", { hasText: text }).waitFor();
export const health = (page: Page, text: string) => page.locator(".health", { hasText: text }).waitFor();
export const tab = (page: Page, name: string) => page.locator(".top nav").getByText(name).click();

/** Checks that the page fits each width. */
export async function look(page: Page, name: string): Promise<void> {
  const folder = process.env["VIEWSTAMP_SCREENSHOTS"];
  for (const width of [375, 1200]) {
    await page.setViewportSize({ width, height: 800 });
    assert.ok(
      await page.evaluate("document.documentElement.scrollWidth <= innerWidth"),
      `${name} overflows at ${width}`,
    );
    if (folder === undefined) continue;
    for (const colorScheme of ["dark", "light"] as const) {
      await page.emulateMedia({ colorScheme });
      await page.evaluate("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))");
      await page.screenshot({
        path: join(folder, `${name}-${width}-${colorScheme}.png`),
        fullPage: true,
        caret: "initial",
      });
    }
  }
}

/** Opens a dialog, fills in its fields, and confirms it. */
export async function change(page: Page, name: string, fields: Record<string, string> = {}): Promise<void> {
  await page.getByRole("button", { name }).click();
  for (const [label, text] of Object.entries(fields)) await page.getByLabel(label, { exact: true }).fill(text);
  await page.locator("dialog .danger").click();
  await page.locator("dialog").waitFor({ state: "detached" });
}

/** Fills in the open dialog, submits it with the keyboard, and waits for the refusal. */
export async function refused(page: Page, fields: Record<string, string>, text: string | RegExp): Promise<void> {
  for (const [label, value] of Object.entries(fields)) await field(page, label).fill(value);
  await page.keyboard.press("Control+Enter");
  await page.locator("dialog").getByRole("alert").getByText(text).waitFor();
}

export async function signIn(page: Page, credential: string): Promise<void> {
  await page.getByLabel("Credential").fill(credential);
  await page.keyboard.press("Enter");
}
