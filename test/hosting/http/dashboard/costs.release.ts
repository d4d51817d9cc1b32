// The Machines tab shows what each call and index costs, on the page of any node.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, generateSecret, issueCredential } from "../../../../mod.ts";
import { PATIENT_CLIENT } from "../../../harness/patient.ts";
import { until } from "../../../harness/until.ts";
import { Cluster } from "../cluster.ts";
import { tracker, tracker2 } from "../tracker.ts";
import { CALM, inBrowser, look, open, press, row, signIn } from "./browser.ts";
import { closedAfterwards, pageUrl } from "./rig.ts";

const cellsOf = (page, name: string): Promise<string[]> => row(page, name).locator("td").allTextContents();

inBrowser("a backup's page shows the calls, the 32 live queries and the indexes of a machine", async () => {
  const cluster = await Cluster.ready(["a", "b", "c"], { ...CALM, machines: [tracker] });
  const client = closedAfterwards(await connect({ ...PATIENT_CLIENT, cluster: cluster.urls, machine: tracker }));
  await client.fill(2000);
  const backup = await cluster.deployToBackup([tracker2]);
  const stores = [client.owners.store(), ...Array.from({ length: 31 }, (_, n) => client.ownedBy.store(`user${n}`))];
  const loaded = new Set();
  for (const store of stores) store.subscribe(({ value }) => void (value && loaded.add(store)));
  await until("each store has a result", () => loaded.size === 32);
  await client.file({ id: 5000, owner: "user7", title: "slow" });
  await client.file({ id: 5001, owner: "user7", title: "" }).catch(() => {});
  await client.fill(1, { subject: "ada" }).catch(() => {});

  const page = await open(pageUrl(cluster, backup), "#machines");
  let shown = "";
  const shows = (name: string, count: number, wanted: string) =>
    until(
      () => `a row is ${wanted}, not ${shown}`,
      async () => (shown = (await cellsOf(page, name)).slice(0, count).join()) === wanted,
    );
  await shows("ownedBy", 6, "ownedBy,31,1,0,32,0");
  await shows("owners", 6, "owners,1,1,1,2,0");
  await shows("file", 3, "file,2,1");
  await shows("fill", 3, "fill,2,1");
  await shows("issues.byOwner", 3, "issues.byOwner,index in use,2,001");
  await shows("issues.byTitle", 2, `issues.byTitle,index awaits the switch ${backup} 100%`);
  for (const time of (await cellsOf(page, "owners")).slice(-2)) assert.match(time, /^[\d.]+ m?s$/);
  assert.match((await cellsOf(page, "issues.byOwner")).at(-1), /^\d+ KiB$/);
  const facts = await page.locator(".facts").innerText();
  assert.match(facts, new RegExp(`Offered\\s+version 1 by ., .\\s+version 2 by ${backup}`));
  assert.not.match(facts, "byOwner", "an index is not listed as a table");
  await look(page, "costs");
  await page.getByRole("link", { name: "issues.byOwner" }).click();
  await row(page, "user0").waitFor();
  assert.is(await page.locator(".breadcrumbs .badge").textContent(), "index");
  assert.is(await page.locator("th").last().textContent(), "Row size");
});

inBrowser("the figures are shown only to a caller who may read the machine", async () => {
  const secret = generateSecret();
  const cluster = await Cluster.ready(["a"], { ...CALM, secret, machines: [tracker] });
  const page = await open(pageUrl(cluster, "a"), "#machines");
  await signIn(page, await issueCredential({ secret, subject: "ada", rights: ["tracker:read:*"] }));
  await row(page, "issues.byOwner").waitFor();
  assert.is(await page.locator("td a").count(), 0, "rows need the admin right");
  await press(page, "Sign out");
  await signIn(page, await issueCredential({ secret, subject: "bob", rights: ["tracker:read:own"] }));
  await page.locator(".top nav").getByText("Machines").click();
  await page.getByText("need the right tracker:read:*").waitFor();
  await page.getByText("ownedBy").waitFor();
  assert.is(await page.locator("table").count(), 0);
});

test.run();
