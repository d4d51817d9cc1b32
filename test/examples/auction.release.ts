// examples/auction in Chromium, with two users. VIEWSTAMP_SCREENSHOTS names a folder for a picture.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { launchChromium } from "../harness/chromium.ts";
import { HANG_MS } from "../harness/within.ts";
import { root } from "../runtimes.ts";
import { startExample } from "./program.ts";

const TITLE = "<b>lamp</b> & co";

/** Each user has a browser context, and so a connection and a credential of their own. */
async function signIn(browser, origin: string, user: string, faults: unknown[]) {
  const page = await browser.newPage({ viewport: { width: 360, height: 740 } });
  page.setDefaultTimeout(HANG_MS);
  page.on("pageerror", (error) => faults.push(error));
  await page.goto(`${origin}/?user=${user}`);
  const sees = (text: string) => page.getByText(text).waitFor();
  const lot = (title: string) => page.getByRole("listitem").filter({ hasText: title });
  await sees(`${user} has 100 coins`);
  return {
    page,
    sees,
    lot,
    async sell(title: string, seconds: number, clickCount = 1) {
      await page.getByRole("button", { name: "Sell", disabled: false }).waitFor();
      await page.getByLabel("Title").fill(title);
      await page.getByLabel("Seconds").fill(`${seconds}`);
      await page.getByRole("button", { name: "Sell" }).click({ clickCount, delay: clickCount > 1 ? 100 : 0 });
    },
    async bid(title: string, price: number, clickCount = 1) {
      await lot(title).getByRole("button", { name: "Bid", disabled: false }).waitFor();
      await lot(title).getByLabel("Price").fill(`${price}`);
      await lot(title)
        .getByRole("button", { name: "Bid" })
        .click({ clickCount, delay: clickCount > 1 ? 100 : 0 });
    },
  };
}

/** Bids as soon as the lot appears. Returns whether that was in time. */
async function sellQuickly(seller, buyer, title: string, seconds: number): Promise<boolean> {
  await seller.sell(title, seconds);
  await buyer.lot(title).evaluate((item) => {
    const form = item.querySelector("form");
    form.elements.price.value = 15;
    form.requestSubmit();
  });
  return (await seller.lot(title).filter({ hasText: ", closed" }).textContent()).includes("15 coins");
}

test("two users bid through a kill of the primary and an outage, and a lot closes and is settled", async () => {
  await using browser = await launchChromium();
  await using main = startExample("auction/main.ts");
  const origin = await main.printed(/Open (\S+?)\/\?user/);
  const faults = [];
  const [ada, bob] = [await signIn(browser, origin, "ada", faults), await signIn(browser, origin, "bob", faults)];
  const script = await (await fetch(`${origin}/page.js`)).text();
  assert.not.match(script, /NO_SUCH_LOT|maxValue|function defineMachine/, "no handler or schema is in the page");

  const cy = await signIn(browser, origin, "cy", faults);
  await cy.sell(TITLE, 3600);
  await bob.bid(TITLE, 30);
  await Promise.all([ada.sees("30 coins by bob"), bob.sees("bob has 70 coins")]);
  await cy.page.close();

  const primary = await main.printed(/^.*\b(\w): is the primary/s);
  await main.killCopy(primary);
  await ada.bid(TITLE, 40);
  await Promise.all([bob.sees("40 coins by ada"), bob.sees("bob has 100 coins"), ada.sees("ada has 60 coins")]);
  await main.printed(new RegExp(`${primary}: ended[^]*\\b(\\w): is the primary`));

  // Without a majority, a bid shows at once. The outage outlasts a default session and a default timeout.
  await main.printed(new RegExp(`${primary}: ended[^]*${primary}: started`));
  const next = await main.printed(/^.*\b(\w): is the primary/s);
  const backups = ["a", "b", "c"].filter((id) => id !== next);
  for (const id of backups) await main.killCopy(id, "SIGSTOP");
  try {
    await bob.bid(TITLE, 50);
    await Promise.all([bob.sees("50 coins by bob"), bob.sees("Sending…"), bob.sees("Connecting…")]);
    await sleep(15_000);
    assert.match(await ada.lot(TITLE).textContent(), "40 coins by ada");
  } finally {
    for (const id of backups) await main.killCopy(id, "SIGCONT");
  }
  await Promise.all([ada.sees("50 coins by bob"), bob.sees("bob has 50 coins"), ada.sees("ada has 100 coins")]);
  await bob.page.getByText("Sending…").waitFor({ state: "detached" });
  assert.is(await bob.lot(TITLE).getByRole("alert").textContent(), "");

  // A slow machine needs a longer auction.
  let seconds = 3;
  while (!(await sellQuickly(ada, bob, `vase of ${seconds} s`, seconds))) seconds *= 2;
  const vase = `vase of ${seconds} s`;
  await Promise.all([bob.sees(`You have won: ${vase}`), bob.sees("bob has 35 coins"), ada.sees("ada has 115 coins")]);
  const { title, buyer, price } = JSON.parse(await main.printed(/ledger: (.*)\n/));
  assert.equal([title, buyer, price], [vase, "bob", 15]);

  for (const { page } of [ada, bob]) await page.getByRole("status").getByText("Live").waitFor();
  const folder = process.env["VIEWSTAMP_SCREENSHOTS"];
  if (folder) await bob.page.screenshot({ path: join(folder, "auction.png") });
  assert.equal(faults, []);
});

test("on a phone, a double click counts once, each refusal is a sentence beside its lot, and the list is paged", async () => {
  await using browser = await launchChromium();
  await using main = startExample("auction/main.ts");
  const origin = await main.printed(/Open (\S+?)\/\?user/);
  const faults = [];
  const [ada, bob] = [await signIn(browser, origin, "ada", faults), await signIn(browser, origin, "bob", faults)];
  const long = "w".repeat(80);
  await ada.sell("   ", 60);
  await ada.sees("Give a title");
  await ada.sell(long, 9000, 2);
  await bob.bid(long, 10, 2);
  await bob.sees("bob has 90 coins");
  await bob.lot(long).getByRole("button", { disabled: false }).waitFor();
  assert.is(await bob.lot(long).getByRole("alert").textContent(), "");

  for (let lot = 0; lot < 21; lot++) await ada.sell(`cup ${lot}.`, 3600);
  await ada.page.getByRole("button", { name: "Sell", disabled: false }).waitFor();
  for (const { page, lot } of [ada, bob]) {
    // A page that was open meanwhile keeps every lot, and a new one begins with the newest.
    await Promise.all([lot(long).waitFor(), lot("cup 20.").waitFor()]);
    await page.reload();
    await page.getByRole("button", { name: "Show more" }).click();
    await Promise.all([lot(long).waitFor(), lot("cup 20.").waitFor()]);
    assert.is(await page.getByRole("listitem").count(), 22);
  }
  const refusals = [
    [ada, 20, "your own lot"],
    [bob, 5, "more than the leading bid"],
    [bob, 500, "not have that many coins"],
    [bob, 0, "a whole number of coins"],
  ];
  for (const [{ bid, lot }, price, sentence] of refusals) {
    await bid(long, price);
    await lot(long).getByRole("alert").getByText(sentence).waitFor();
    assert.match(await lot(long).textContent(), "10 coins by bob");
  }
  const layout = await bob.page.evaluate(() => ({
    width: document.documentElement.scrollWidth,
    lowest: Math.min(...[...document.querySelectorAll("input, button")].map((one) => one.offsetHeight || 44)),
  }));
  assert.equal(layout, { width: 360, lowest: 44 });

  // A bid that is typed while its lot closes. Open lots stay in front of it.
  await ada.sell("egg", 1);
  await bob
    .lot("egg")
    .filter({ hasText: ", closed" })
    .locator("form")
    .evaluate((form) => {
      form.elements.price.value = 1;
      form.requestSubmit();
    });
  await bob.lot("egg").getByText("This lot has closed.").waitFor();
  assert.match(await bob.page.getByRole("listitem").last().textContent(), "egg");
  const folder = process.env["VIEWSTAMP_SCREENSHOTS"];
  if (folder) await bob.page.screenshot({ path: join(folder, "auction-end.png") });

  await bob.page.goto(`${origin}/?user=${"x".repeat(300)}`);
  await bob.sees("We could not sign you in.");
  assert.equal(faults, []);
});

// The clone's own check leaves the example out, because it would demand the machine's type in writing.
test("the example has no type errors", () => {
  const compiler = join(root, "node_modules/typescript-7/bin/tsc");
  const { status, stdout } = spawnSync(process.execPath, [compiler, "-p", "examples/auction"], { cwd: root });
  assert.is(status, 0, `${stdout}`);
});

test.run();
