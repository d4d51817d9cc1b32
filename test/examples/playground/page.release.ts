// The playground's page in Chromium. A visitor presses its real buttons, and every statement in the DOM is compared with
// the nodes' real state. The Worker runs on virtual time, so the page and the nodes are read at the same instant.
// VIEWSTAMP_SCREENSHOTS names a folder for pictures.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { launchChromium } from "../../harness/chromium.ts";
import { getRuntime, root } from "../../runtimes.ts";
import { installClock, probe } from "./probe.ts";
import { generatedVisits, Visitor } from "./visit.ts";

const problems: string[] = [];
let server: ChildProcess;
let browser: Browser;
let url: string;
let page: Page;
let visitor: Visitor;

/** The Worker's messages stay in order, so a look follows the clicks before it, and its report is drawn when it ends. */
function addProbe([installClock, probe]: string[]): void {
  const before = `{
    const clock = (${installClock})();
    let look;
    addEventListener("message", async (event) => {
      look ??= (${probe})(playground, clock);
      if (event.data.lookMs === undefined) return;
      event.stopImmediatePropagation();
      const { report, truth } = await look(event.data.lookMs);
      postMessage(report);
      postMessage({ truth: JSON.stringify(truth) });
    });
  }`;
  globalThis.Blob = class extends Blob {
    constructor(parts, options) {
      super([before, ...parts], options);
    }
  };
  globalThis.Worker = class extends Worker {
    constructor(url) {
      super(url);
      let looked: (truth: string) => void;
      this.addEventListener("error", ({ message }) => console.error(message));
      this.addEventListener("message", (event) => {
        if (event.data.truth === undefined) return;
        event.stopImmediatePropagation();
        looked(event.data.truth);
      });
      globalThis.look = (lookMs) => {
        this.postMessage({ lookMs });
        return new Promise((resolve) => (looked = resolve));
      };
    }
  };
}

/** Reads the DOM back into the shape of a report. */
function readPage() {
  const all = (selector, within = document) => [...within.querySelectorAll(selector)];
  const texts = (selector, within?) => all(selector, within).map(({ textContent }) => textContent);
  const text = (selector, within?) => texts(selector, within)[0];
  const region = (name) => document.querySelector(`[aria-label="${name}"]`);
  const trace = (card) => ({ text: text(".text", card), steps: texts("li span", card).map((text) => ({ text })) });
  return {
    outlook: { label: text("[role=status] b"), text: text("[role=status] span") },
    guide: {
      scenes: texts(".guide [aria-pressed]"),
      scene: text(".guide [aria-pressed=true]"),
      text: text(".guide .text"),
      button: text(".next"),
      isReady: all(".next")[0].ariaDisabled !== "true",
    },
    nodes: all(".node").map((card) => ({
      id: text("h2", card),
      badges: texts(".badge", card),
      text: text(".text", card),
      log: all("li", card).map(({ textContent, classList }) => {
        const [vid, seqno] = textContent.split(".").map(Number);
        return { vid, seqno, isCommitted: !classList.contains("pending") };
      }),
    })),
    network: {
      text: text(".text", region("Network")),
      places: all(".sides button").map((one) => ({ id: one.textContent, isFar: one.ariaPressed === "true" })),
    },
    clients: all("li", region("Clients")).map((row) => ({
      name: text("b", row),
      text: text(".text", row),
      isPaused: text(".badge", row) === "paused",
      wantsLock: texts("button", row).includes("Stop"),
    })),
    writes: all("li", region("Ledger")).map((row) => ({
      by: text("b", row),
      token: Number(text("span", row).replaceAll(/\D/g, "")),
      isAccepted: text(".badge", row) === "accepted",
    })),
    views: all("details").map((view) => ({
      vid: Number(text(".badge", view).slice("view ".length)),
      title: text("summary b", view),
      text: text("summary .text", view),
      omitted: Number(/\d+/.exec(text(".hint", view) ?? "")?.[0] ?? 0),
      ballots: all(".ballot", view).map((ballot) => ({
        name: text("h3", ballot).slice("Ballot ".length),
        isWinner: ballot.classList.contains("winner"),
        lines: texts("li", ballot),
      })),
    })),
    request: trace(region("A request")),
    revocation: trace(region("A revocation")),
  };
}

async function newPage(): Promise<Page> {
  const page = await browser.newPage({ viewport: { width: 1280, height: 900 } });
  page.setDefaultTimeout(180_000);
  page.on("pageerror", (error) => problems.push(String(error)));
  page.on("console", (message) => message.type() === "error" && problems.push(message.text()));
  return page;
}

const button = (name: string, on = page) => on.getByRole("button", { name, exact: true });
const focused = () => page.evaluate(() => document.activeElement.ariaLabel ?? document.activeElement.textContent);
const ready = () => visitor.until("the scene is ready", ({ guide }) => guide.isReady);

async function screenshot(name: string): Promise<void> {
  const folder = process.env["VIEWSTAMP_SCREENSHOTS"];
  if (folder !== undefined) await page.screenshot({ path: join(folder, `${name}.png`), fullPage: true });
}

test.before(async () => {
  const [node, ...flags] = getRuntime("node").command;
  server = spawn(node, [...flags, "examples/playground/main.ts", "--port", "0"], { cwd: root });
  server.stderr.on("data", (text) => problems.push(`npm start printed: ${text}`));
  const [line] = await once(server.stdout, "data", { signal: AbortSignal.timeout(180_000) });
  url = /http\S+\//.exec(String(line))[0];
  browser = await launchChromium();
  page = await newPage();
  await page.addInitScript(addProbe, [String(installClock), String(probe)]);
  await page.goto(url);
  visitor = new Visitor({
    press: (name) => button(name).press("Enter"),
    async look(ms) {
      const truth = JSON.parse(await page.evaluate((ms) => globalThis.look(ms), ms));
      return { truth, report: await page.evaluate(readPage) };
    },
  });
});

test.after(async () => {
  server.kill();
  await browser?.close();
});

test("each scene leads to the next by one button, which keeps the focus", async () => {
  await visitor.press("Begin “A failover”");
  for (const endings of [
    [/a leads view 1/, /b leads view 2 in place of node a/, /a is a member of view 3/],
    [/at most one side/, /a is still in view 1/, /All nodes are members/],
    [/two can do that at once/, /\(1, b\) and \(1, c\) compete/, /decided view 2/],
    [/higher fencing token/, /still has token/, /refused token/],
    [/from its cache/, /had to revoke/],
  ]) {
    for (const [step, ending] of endings.entries()) {
      await ready();
      await visitor.wait(1500);
      await ready();
      const { guide } = visitor.report;
      assert.match(guide.text, ending);
      assert.is(await focused(), guide.button);
      await screenshot(`${guide.scene} ${step}`);
      await visitor.press(guide.button);
    }
  }
});

test("each scene goes on if the visitor makes its steps with the other buttons", async () => {
  const holder = () => visitor.report.clients.find(({ text }) => /has token/.test(text));
  const says = async (names: string[], ending: RegExp) => {
    await ready();
    await visitor.press(...names);
    assert.not.match(visitor.report.guide.text, "cannot go on");
    await ready();
    assert.match(visitor.report.guide.text, ending);
  };
  await visitor.press("A failover");
  await says(["Kill a"], /in place of node a/);
  await says(["Restart a"], /a is a member/);
  await visitor.press("A partition");
  await says(["Partition"], /a is still in view 1/);
  await says(["Move a", "Heal"], /All nodes are members/);
  await visitor.press("Two proposers");
  await says(["Kill a", "Kill d", "Kill e", "Cut off c"], /compete/);
  await says(["Restart d", "Restart e", "Reconnect c"], /decided view 2/);
  await visitor.press("A paused lock holder");
  await visitor.until("a holder", holder);
  const { name } = holder();
  await says([`Pause ${name}`], /still has token/);
  await says([`Resume ${name}`], /refused token/);
  await visitor.press("A cached lock");
  await says(["Start bob"], /had to revoke/);
});

test("a revocation stays until the visitor follows the latest", async () => {
  await visitor.press("A cached lock");
  await ready();
  await visitor.press("Let bob ask for the lock");
  await ready();
  const { revocation } = visitor.report;
  assert.is(revocation.steps.length, 5);
  await visitor.wait(5000);
  assert.equal(visitor.report.revocation, revocation);
  await screenshot("revocation");
  await visitor.press("Follow the latest revocation");
  assert.is.not(visitor.report.revocation.text, revocation.text);
});

test("a view says why suspected members stay, and why the others are left out", async () => {
  await visitor.press("Start over");
  await visitor.wait(1500);
  await visitor.press(...[..."abcde"].map((id) => `Cut off ${id}`));
  await visitor.wait(5000);
  for (const id of "abcde") {
    await visitor.press(`Reconnect ${id}`);
    await visitor.wait(700);
  }
  const { title, text } = visitor.report.views.find(({ vid }) => vid === 2);
  await screenshot("suspects");
  assert.is(title, "a b c, led by a");
  assert.match(
    text,
    "which leaves out d and e. The members that promised in time stay, even if suspected: a, b and c.",
  );
});

test("a ballot says which message a node has refused", async () => {
  await visitor.press("Two proposers");
  for (const step of ["Leave two backups alive, and apart", "Bring back the voters"]) {
    await ready();
    await visitor.wait(1500);
    await visitor.press(step);
  }
  await ready();
  await screenshot("refusal");
  const refusals = await page.locator("details[open] li", { hasText: "Refused" }).allTextContents();
  assert.ok(refusals.length > 0);
  for (const line of refusals) assert.match(line, /^Refused: (prepare|a repeated prepare|accept), by [a-e]/);
});

test("a button keeps the focus when its meaning changes, and so does an open view", async () => {
  await visitor.press("Start over");
  await visitor.wait(1000);
  for (const [pressed, then] of [
    ["Kill a", "Restart a"],
    ["Move e", "Move e"],
    ["Heal", "Partition"],
    ["Stop cy", "Start cy"],
  ]) {
    await visitor.press(pressed);
    assert.is(await focused(), then);
  }
  await visitor.wait(1000);
  await visitor.press("Restart a");
  await page.locator("summary", { hasText: "view 2" }).press("Enter");
  await visitor.until("view 3", ({ views }) => views[0].title.startsWith("a b"));
  assert.match(await focused(), /^view 2/);
  assert.ok(await page.locator("details[open]").getByText("sent by b").first().isVisible());
});

test("on a phone nothing overflows, and the state stays in sight", async () => {
  await page.setViewportSize({ width: 360, height: 700 });
  await page.emulateMedia({ colorScheme: "dark" });
  await visitor.press("Cut off b", "Pause c", "Pause ann", "Partition");
  await visitor.wait(3000);
  await screenshot("phone");
  assert.is(await page.evaluate("document.documentElement.scrollWidth"), 360);
  await button("Follow the latest release").click();
  assert.is((await page.getByRole("status").boundingBox()).y, 0);
});

test("every statement is true in generated visits", async () => {
  for (const visit of await generatedVisits(4)) await visitor.play(visit);
});

test("on real time, the cluster serves, stops without a majority, and recovers", async () => {
  const real = await newPage();
  const says = (text: string) => real.getByRole("status").filter({ hasText: text }).waitFor();
  await real.goto(url);
  await says("Serving");
  for (const id of "abc") await button(`Kill ${id}`, real).click();
  await says("2 of 5 nodes are left, and a new view needs 3.");
  await button("Restart c", real).click();
  await says("The cluster cannot lose another node.");
});

test("neither the build nor a page has reported a problem", () => assert.equal(problems, []));

test.run();
