// The page in Chromium, behind a proxy that takes the nodes in turn or loses answers.
import { join } from "node:path";
import type { Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewstampJobs } from "../../../../src/entry/jobs.ts";
import { kv as kvMachine } from "../../../../src/services/kv/machine.ts";
import { cleanUp, folder, start } from "../../../cli/support.ts";
import type { Child } from "../../../harness/child.ts";
import { until } from "../../../harness/until.ts";
import { Cluster } from "../cluster.ts";
import { CALM, closed, field, health, inBrowser, look, open, press, row, said, tab } from "./browser.ts";
import { RoundRobin } from "./proxy.ts";
import { closedAfterwards, jobsOf, kvOf, locksOf } from "./rig.ts";

test.after(cleanUp);

const IDS = ["a", "b", "c"];

/** The distinct values that an expression takes in the page while the proxy passes on so many more calls. */
async function valuesOf(page: Page, expression: string, proxy: RoundRobin, name: string, calls: number) {
  await page.evaluate(`{
    window.seen = new Set([${expression}]);
    window.observer = new MutationObserver(() => seen.add(${expression}));
    observer.observe(document.body, { childList: true, characterData: true, subtree: true });
  }`);
  const end = proxy.calls(name) + calls;
  await until(`${calls} more calls of ${name}`, async () => proxy.calls(name) > end);
  return (await page.evaluate("observer.disconnect(), [...seen]")) as string[];
}

const textOf = (selector: string) => `document.querySelector('${selector}')?.textContent`;

async function reportsOnly(node: string, page: Page, proxy: RoundRobin): Promise<void> {
  const problem = `${node}: no answer, not in the view`;
  await page.getByText(problem).waitFor();
  await health(page, "Serving, 1 problem");
  const shown = await valuesOf(page, `${textOf(".health")} + ": " + ${textOf(".notice")}`, proxy, "overview", 6);
  assert.equal(shown, [`Serving, 1 problem: ${problem}`]);
}

inBrowser("the commit rate is the cluster's, and a stopped backup is reported and no other node", async () => {
  // Each process has a clock of its own, which begins at its start.
  const cluster = await Cluster.plan(IDS);
  const list = IDS.map((id) => `${id}=${cluster.addresses[id]}`).join();
  const nodes = new Map<string, Child>();
  for (const id of IDS) {
    const options = ["--data", join(folder, id), "--suspect-ms", "4000", "--json", "--with-parent"];
    nodes.set(id, start("serve", "--id", id, "--cluster", list, ...options));
    await until(`${id} listens`, () => cluster.get(id, "/livez").catch(() => undefined));
  }
  for (const id of IDS) await cluster.until(id, "/readyz", /"ready":true/);
  const kv = await kvOf(cluster);
  const began = performance.now();
  let written = 0;
  const writer = setInterval(() => {
    for (; written < (performance.now() - began) / 20; written++) kv.put({ key: "k", value: "v" }).catch(() => {});
  }, 20);
  closedAfterwards({ close: async () => clearInterval(writer) });
  const proxy = await RoundRobin.before(cluster, "/cluster");
  const page = await open(proxy.url);
  await until("each node has answered", async () => proxy.calls("overview") > 3);
  const rates = await valuesOf(page, textOf('[aria-label="Commit rate"] b'), proxy, "overview", 6);
  const median = rates.map(Number).sort((a, b) => a - b)[rates.length >> 1]!;
  assert.ok(!rates.includes("–") && median > 35 && median < 70, rates.join());
  const steady = `${textOf('[aria-label="Views"] header')} + document.body.textContent.includes("this node")`;
  assert.is((await valuesOf(page, steady, proxy, "overview", 3)).length, 1);

  clearInterval(writer);
  const backup = (await row(page, "backup").locator("b").textContent())!;
  nodes.get(backup)!.signal("SIGSTOP");
  closedAfterwards({ close: async () => nodes.get(backup)!.signal("SIGKILL") });
  await reportsOnly(backup, page, proxy);
});

inBrowser("the lists of locks and sessions stand still, and keep what only the primary knows", async () => {
  const cluster = await Cluster.ready(IDS, CALM);
  const locks = await locksOf(cluster, "");
  for (const name of ["first", "second"]) await locks.acquire(name);
  const proxy = await RoundRobin.before(cluster);
  const page = await open(proxy.url, "#locks");
  await row(page, "second").waitFor();
  const top = 'document.querySelector("tbody tr:last-child").getBoundingClientRect().top';
  assert.is((await valuesOf(page, top, proxy, "locks", 4)).length, 1);
  assert.equal(await valuesOf(page, textOf(".origin"), proxy, "locks", 3), ["connected from 127.0.0.1"]);
  await tab(page, "Sessions");
  await page.getByText("1 session on page 1").waitFor();
  assert.equal(await valuesOf(page, 'document.querySelectorAll("th").length', proxy, "sessions", 4), [9]);
  assert.equal(await valuesOf(page, textOf("td:nth-child(2)"), proxy, "sessions", 3), ["127.0.0.1"]);
});

inBrowser("a backup that is cut off is reported, although it answers and blames the others", async () => {
  const cluster = await Cluster.ready(IDS, { suspectMs: 3000 });
  const proxy = await RoundRobin.before(cluster);
  const page = await open(proxy.url);
  await until("each node has answered", async () => proxy.calls("overview") > 3);
  await health(page, "Healthy");
  const backup = (await cluster.primary()) === "c" ? "b" : "c";
  cluster.isolated.add(backup);
  await cluster.until(backup, "/readyz", /"ready":false/);
  await reportsOnly(backup, page, proxy);
  cluster.isolated.clear();
});

inBrowser("a change whose answer was lost takes effect once, and says so", async () => {
  const cluster = await Cluster.ready(IDS, { ...CALM, machines: [kvMachine, viewstampJobs] });
  const [kv, jobs, proxy] = [await kvOf(cluster), await jobsOf(cluster), await RoundRobin.before(cluster)];
  await kv.put({ key: "motd", value: "old" });
  await jobs.schedule("digest", { queue: "reports", everyMs: 1e9 });
  const page = await open(proxy.url, "#keys?key=motd");
  const submit = () => page.locator("dialog .danger").click();
  const lose = async () => {
    proxy.answersToLose = 1;
    await submit();
    await page.getByRole("alert").getByText("may or may not have been made").waitFor();
  };
  await press(page, "Edit");
  await field(page, "Value").fill("new");
  await press(page, "Save…");
  await lose();
  await submit();
  await said(page, "This value had been saved already.");
  await page.getByText("3 chars").waitFor();

  await page.evaluate('location.hash = "#jobs?queue=mail"');
  await press(page, "Add job…");
  await field(page, "Data as JSON").fill('"once"');
  await lose();
  await page.reload();
  await press(page, "Add job…");
  await submit();
  await said(page, "An earlier try had added the job to mail");
  await look(page, "added");
  await press(page, "Add many…");
  await field(page, "Jobs as JSON").fill("[{},{}]");
  await lose();
  await submit();
  await said(page, "An earlier try had added these jobs");
  assert.is((await jobs.counts("mail")).waiting, 3);
  await press(page, "Add job…");
  await field(page, "Data as JSON").fill('"once"');
  await submit();
  await said(page, "Added a job to mail.");
  assert.is((await jobs.counts("mail")).waiting, 4);
  await page.getByRole("link", { name: "Show it" }).click();
  await page.locator("pre", { hasText: '"once"' }).waitFor();

  await page.evaluate('location.hash = "#jobs?schedule=digest"');
  await page.getByText("in your local time").waitFor();
  await press(page, "Run now…");
  await lose();
  assert.is(await page.locator("dialog .danger").count(), 0);
  await press(page, "Close");
  await closed(page);
});

test.run();
