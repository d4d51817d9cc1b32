// examples/auction in Chromium, with two users. VIEWSTAMP_SCREENSHOTS names a folder for a picture.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { launchChromium } from "../harness/chromium.ts";
import { HANG_MS } from "../harness/within.ts";
import { root } from "../runtimes.ts";
import { startExample } from "./program.ts";

const TITLE = "<b>lamp</b> & co";

/** Each user has a browser context, and so a connection and a credential of their own. */
async function signIn(browser, origin: string, user: string, faults: unknown[]) {
  const page = await browser.newPage({ viewport: { width: 480, height: 480 } });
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
    async sell(title: string, seconds: number) {
      await page.getByLabel("Title").fill(title);
      await page.getByLabel("Seconds").fill(`${seconds}`);
      await page.getByRole("button", { name: "Sell" }).click();
    },
    async bid(title: string, price: number) {
      await lot(title).getByLabel("Price").fill(`${price}`);
      await lot(title).getByRole("button", { name: "Bid" }).click();
    },
  };
}

/** Bids as soon as the lot appears. Returns whether that was in time. */
async function sellQuickly(seller, buyer, title: string, seconds: number): Promise<boolean> {
  await seller.sell(title, seconds);
  await buyer.lot(title).evaluate((item) => {
    const form = item.querySelector("form");
    if (form !== null) form.elements.price.value = 15;
    form?.requestSubmit();
  });
  return (await seller.lot(title).filter({ hasText: "closed" }).textContent()).includes("15 coins");
}

test("two users bid through a kill of the primary, and a lot closes and is settled", async () => {
  await using browser = await launchChromium();
  await using main = startExample("auction/main.ts");
  const origin = await main.printed(/Open (\S+?)\/\?user/);
  const faults = [];
  const [ada, bob] = [await signIn(browser, origin, "ada", faults), await signIn(browser, origin, "bob", faults)];
  const script = await (await fetch(`${origin}/page.js`)).text();
  assert.not.match(script, /TOO_FEW_COINS|maxValue|function defineMachine/, "no handler or schema is in the page");

  await ada.sell(TITLE, 3600);
  await bob.bid(TITLE, 30);
  await Promise.all([ada.sees("30 coins by bob"), bob.sees("bob has 70 coins")]);
  await ada.bid(TITLE, 20);
  await ada.sees("TOO_LOW");

  const primary = await main.printed(/^.*\b(\w): is the primary/s);
  await main.killCopy(primary);
  await ada.bid(TITLE, 40);
  await Promise.all([bob.sees("40 coins by ada"), bob.sees("bob has 100 coins"), ada.sees("ada has 60 coins")]);
  await main.printed(new RegExp(`${primary}: ended[^]*\\b(\\w): is the primary`));

  // A slow machine needs a longer auction.
  let seconds = 3;
  while (!(await sellQuickly(ada, bob, `vase of ${seconds} s`, seconds))) seconds *= 2;
  const vase = `vase of ${seconds} s`;
  await Promise.all([bob.sees(`You have won: ${vase}`), bob.sees("bob has 85 coins"), ada.sees("ada has 75 coins")]);
  const { title, buyer, price } = JSON.parse(await main.printed(/ledger: (.*)\n/));
  assert.equal([title, buyer, price], [vase, "bob", 15]);

  for (const { page } of [ada, bob]) await page.getByRole("status").getByText("Live").waitFor();
  const folder = process.env["VIEWSTAMP_SCREENSHOTS"];
  if (folder) await bob.page.screenshot({ path: join(folder, "auction.png") });
  assert.equal(faults, []);
});

// The clone's own check leaves the example out, because it would demand the machine's type in writing.
test("the example has no type errors", () => {
  const compiler = join(root, "node_modules/typescript-7/bin/tsc");
  const { status, stdout } = spawnSync(process.execPath, [compiler, "-p", "examples/auction"], { cwd: root });
  assert.is(status, 0, `${stdout}`);
});

test.run();
