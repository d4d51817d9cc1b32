// Builds the manual's site under a path, as GitHub Pages serves it, and uses it in Chromium.
// VIEWSTAMP_SCREENSHOTS names a folder for screenshots.
import { execSync } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import express from "express";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { deadLinks } from "../../docs/site/links.mjs";
import { html } from "../../docs/site/paths.mjs";
import { missedSearches } from "../../docs/site/search.mjs";
import { launchChromium } from "../harness/chromium.ts";
import { Project } from "../package/project.ts";
import { root } from "../runtimes.ts";
import { markdownPages } from "./pages.ts";
import { readFile } from "./source.ts";

execSync("npm run docs", { cwd: root, stdio: "inherit", env: { ...process.env, VIEWSTAMP_SITE_BASE: "/manual" } });

const server = express().use("/manual", express.static(html)).listen(0, "127.0.0.1");
await once(server, "listening");
const site = `http://127.0.0.1:${server.address().port}/manual/`;
const browser = await launchChromium();
const page = await browser.newPage();
const problems = [];
page.setDefaultTimeout(90_000);
page.on("pageerror", (error) => problems.push(error.message));
page.on("console", (message) => message.type() === "error" && problems.push(message.text()));
await page.route(
  ({ href }) => !href.startsWith(site),
  (route) => problems.push(`loads ${route.request().url()}`) && route.abort(),
);

async function screenshot(name) {
  const folder = process.env.VIEWSTAMP_SCREENSHOTS;
  if (folder) await page.screenshot({ path: join(folder, `site-${name.replaceAll(/\W/g, "-")}.png`) });
}

test("no page is wider than a phone or a laptop", async () => {
  for (const width of [390, 1440]) {
    await page.setViewportSize({ width, height: 900 });
    for (const path of [
      "index",
      "docs/concepts",
      "docs/guides/job-management",
      "docs/reference/options",
      "api/index",
      "api/viewstamp/functions/open",
    ]) {
      await page.goto(`${site}${path}.html`);
      assert.ok((await page.evaluate("document.documentElement.scrollWidth")) <= width, `${path} at ${width}`);
      await screenshot(`${path}-${width}`);
    }
  }
});

test("every diagram is drawn", async () => {
  for (const path of markdownPages) {
    const count = readFile(path).split("```mermaid").length - 1;
    if (count === 0) continue;
    await page.goto(site + path.replace(".md", ".html"));
    await page
      .locator(".diagram > svg")
      .nth(count - 1)
      .scrollIntoViewIfNeeded();
    await screenshot(path);
  }
});

test("a search for an error's code leads to its entry", async () => {
  await page.goto(site, { waitUntil: "networkidle" });
  await page.getByRole("button", { name: "Search" }).click();
  await page.locator("#localsearch-input").fill("QuotaExceeded");
  assert.match(await page.locator("a.result").first().getAttribute("href"), "errors.html#quotaexceeded");
  await screenshot("search");
});

test("the check of searches reports a word that leads elsewhere", async () => {
  assert.match((await missedSearches(html, { cron: "fencing" })).join(), /"cron" misses fencing.*job-schedules/);
});

test("a warning is a callout", async () => {
  await page.goto(`${site}docs/guides/jobs.html`);
  await page.locator(".custom-block.warning").waitFor();
  await screenshot("callouts");
});

test("the playground opens from the navigation, and elects a primary", async () => {
  await page.goto(site);
  await page.getByRole("link", { name: "Playground", exact: true }).first().click();
  await page.getByText("primary", { exact: true }).first().waitFor();
});

test("no page has thrown, or loaded anything from outside the site", () => assert.equal(problems, []));

test("the check of links finds a missing page, a missing anchor and a missing base", () => {
  const project = new Project();
  const links = ["./#top", "gone.html", "#gone", "/index.html"].map((href) => `<a href="${href}">`);
  project.write({ "index.html": `<h1 id="top">${links}` });
  assert.equal(
    deadLinks(project.folder, "/manual/").map((message) => message.split(" ").at(-1)),
    ["gone.html", "#gone", "/index.html"],
  );
});

test.after(() => Promise.all([browser.close(), server.close()]));

test.run();
