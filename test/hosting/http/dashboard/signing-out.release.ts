// After a sign-out or an expiry, neither the page nor Back and Forward show anything that the user has typed.
import type { Page, Route } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../../../mod.ts";
import { viewstampJobs } from "../../../../src/entry/jobs.ts";
import { kv } from "../../../../src/services/kv/machine.ts";
import { locks } from "../../../../src/services/locks/machine/machine.ts";
import { fc } from "../../../harness/properties.ts";
import { shop } from "../../../harness/shop.ts";
import { until } from "../../../harness/until.ts";
import { Cluster } from "../cluster.ts";
import { CALM, field, inBrowser, open, press, signIn } from "./browser.ts";
import { jobsOf, kvOf, pageUrl } from "./rig.ts";

const secret = generateSecret();
const credentialOf = (subject: string, ttlMs?: number) =>
  issueCredential({ secret, subject, rights: ["admin"], ttlMs });
const [ada, bob, expired] = await Promise.all([credentialOf("ada"), credentialOf("bob"), credentialOf("ada", 1)]);
const TYPED = "zebra";

async function started(): Promise<string> {
  const cluster = await Cluster.ready(["a"], { ...CALM, secret, machines: [kv, locks, viewstampJobs, shop] });
  await (await jobsOf(cluster, ada)).add("q", 1);
  await (await kvOf(cluster, ada)).put({ key: "k", value: "stored" });
  return pageUrl(cluster, "a");
}

const drawn = (page: Page) =>
  page.evaluate("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))");

async function goTo(page: Page, hash: string): Promise<void> {
  await page.evaluate(`location.hash = ${JSON.stringify(hash)}`);
  await drawn(page);
}

async function assertClean(page: Page): Promise<void> {
  await page.locator(".top, .sign-in").waitFor();
  await drawn(page);
  const all = `[
    location.href, document.body.innerText, JSON.stringify([history.state, sessionStorage]),
    ...[...document.querySelectorAll("input, textarea, a")].map((one) => one.value ?? one.href),
  ].join()`;
  assert.not.match(await page.evaluate(all), TYPED);
}

/** Visits every entry of the dashboard, back and then forward. */
async function assertCleanHistory(page: Page): Promise<void> {
  await assertClean(page);
  for (const [can, move] of [
    ["canGoBack", "goBack"],
    ["canGoForward", "goForward"],
  ]) {
    while (await page.evaluate(`navigation.${can}`)) {
      await page[move]();
      await assertClean(page);
    }
  }
}

const typing = (hash: string, label: string, opener?: string) => async (page: Page) => {
  await goTo(page, "#overview");
  await goTo(page, hash);
  if (opener !== undefined) await press(page, opener);
  await field(page, label).fill(TYPED);
};

const MOVES: Record<string, (page: Page) => Promise<unknown>> = {
  async tag(page) {
    await typing("#jobs?queue=q", "With tag")(page);
    await page.waitForURL(/tag=/);
    await page.getByLabel("States").getByText("failed").click();
  },
  message: typing("#jobs?queue=q", "Awaiting message"),
  id: typing("#jobs?queue=q", "Part of an id"),
  prefix: typing("#keys", "Key prefix"),
  lock: typing("#locks", "Search names and holders"),
  row: typing("#machines?machine=shop&table=notes", "From key"),
  job: typing("#jobs?queue=q", "Data as JSON", "Add job…"),
  async value(page) {
    await goTo(page, "#keys?key=k");
    await page.getByRole("button", { name: /^(Edit|Save…)$/ }).waitFor();
    if ((await field(page, "Value").count()) === 0) await press(page, "Edit");
    await field(page, "Value").fill(TYPED);
  },
  address: (page) => goTo(page, `#keys?key=${TYPED}`),
  back: (page) => page.evaluate("navigation.canGoBack && navigation.back().finished.then(() => {})"),
  reload: (page) => page.reload(),
};

const ENDS: Record<string, (page: Page) => Promise<unknown>> = {
  "a sign-out": (page) => page.getByText("Sign out").dispatchEvent("click"),
  async "an expiry"(page) {
    await page.route("**/api/*", (route) =>
      route.continue({ headers: { ...route.request().headers(), authorization: `Bearer ${expired}` } }),
    );
  },
  async "an expiry while the page was closed"(page) {
    await page.evaluate(`sessionStorage.setItem("viewstamp credential /ui", "${expired}")`);
    await page.reload();
  },
};

async function check(url: string, moves: string[], end: string, next: string): Promise<void> {
  const page = await open(url);
  await signIn(page, ada);
  await page.locator(".top").waitFor();
  for (const move of moves) {
    await MOVES[move](page);
    await page.locator(".top").waitFor();
  }
  await ENDS[end](page);
  await field(page, "Credential").waitFor();
  await assertClean(page);
  assert.is(await page.evaluate("sessionStorage.length"), 0);
  await signIn(page, next);
  await page.unrouteAll({ behavior: "wait" });
  await page.locator(".top").waitFor();
  await assertCleanHistory(page);
  await page.close();
}

for (const end of Object.keys(ENDS))
  inBrowser(`after ${end}, the next user finds no tag that was typed before a click on a state`, async () =>
    check(await started(), ["tag"], end, bob),
  );

inBrowser("no entry of the history has typed text after generated visits, also for the same user", async () => {
  const url = await started();
  await check(url, Object.keys(MOVES), "an expiry", ada);
  const visit = fc.tuple(
    fc.array(fc.constantFrom(...Object.keys(MOVES)), { minLength: 2, maxLength: 6 }),
    fc.constantFrom(...Object.keys(ENDS)),
    fc.constantFrom(ada, bob),
  );
  for (const [moves, end, next] of await fc.sample(visit, { numRuns: 4 })) await check(url, moves, end, next);
});

inBrowser("a link keeps its filter through a mistaken credential, and so does Back within a sign-in", async () => {
  const page = await open(await started(), "#jobs?queue=q&tag=linked");
  await signIn(page, expired);
  await page.getByRole("alert").getByText("expired").waitFor();
  await signIn(page, ada);
  await page.getByText("No job with the tag linked matches.").waitFor();
  await goTo(page, "#keys");
  await page.reload();
  await page.goBack();
  await page.getByText("No job with the tag linked matches.").waitFor();
});

inBrowser("the outcome of a change that ends after its sign-in does not reach the next user", async () => {
  const page = await open(await started(), "#jobs");
  await signIn(page, ada);
  const held: Route[] = [];
  await page.route("**/api/act", (route) => void held.push(route));
  await press(page, "Add schedule…");
  for (const label of ["Name", "Queue"]) await field(page, label).fill(TYPED);
  await page.keyboard.press("Enter");
  const route = await until("the change is sent", () => held[0]);
  await ENDS["a sign-out"](page);
  await signIn(page, bob);
  await page.locator(".top").waitFor();
  await Promise.all([
    page.waitForEvent("requestfinished", (one) => one === route.request()),
    route.fulfill({ json: { isChanged: true } }),
  ]);
  await page.waitForResponse("**/api/overview");
  assert.is(await page.locator(".outcome").count(), 0);
  await assertCleanHistory(page);
});

inBrowser("a page that the browser keeps for Back is empty, and loads again when it returns", async () => {
  const page = await open(await started());
  await signIn(page, ada);
  await MOVES["value"](page);
  // Chromium keeps no page while it is remote-controlled, so the test sends the browser's events.
  const send = (type: string) =>
    page.evaluate(`dispatchEvent(new PageTransitionEvent("${type}", { persisted: true }))`);
  const returned = () => Promise.all([page.waitForEvent("load"), send("pageshow")]);
  await send("pagehide");
  assert.is(await page.locator("main").count(), 0);
  await returned();
  assert.is(await field(page, "Value").inputValue(), TYPED);

  await send("pagehide");
  // A later page of the tab signs out.
  await page.evaluate("sessionStorage.clear()");
  await returned();
  await signIn(page, bob);
  await page.locator(".top").waitFor();
  await assertCleanHistory(page);
});

test.run();
