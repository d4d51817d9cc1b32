// What an update or Back must leave in place. Browsers differ here, so two programs run these tests.
import * as assert from "uvu/assert";
import { viewstampJobs } from "../../../../src/entry/jobs.ts";
import { until } from "../../../harness/until.ts";
import { gate } from "../../../services/jobs/support.ts";
import { Cluster } from "../cluster.ts";
import { jobsOf, pageUrl } from "./rig.ts";

interface Tab {
  /** The result must be a primitive. */
  evaluate(expression: string): Promise<unknown>;
  pressTab(): Promise<void>;
}

const SEARCH = `document.querySelector('[aria-label="Part of an id"]')`;
const element = (selector: string, text: string) =>
  `[...document.querySelectorAll("${selector}")].find((one) => one.textContent.includes("${text}"))`;
const holds = (tab: Tab, condition: string) => until(condition, () => tab.evaluate(`!!(${condition})`));
const shows = (tab: Tab, text: string) => holds(tab, element("main", text));
const selected = (tab: Tab) => tab.evaluate("String(getSelection())");
const focused = (tab: Tab) => tab.evaluate("document.activeElement.textContent");
const search = (tab: Tab, text: string) =>
  tab.evaluate(`${SEARCH}.value = "${text}", ${SEARCH}.dispatchEvent(new Event("input"))`);

async function use(tab: Tab, method: "click" | "focus", text: string): Promise<void> {
  const control = element("main :is(a, button):not([aria-disabled=true])", text);
  await holds(tab, `${control} && (${control}.${method}() ?? true)`);
}

async function select(tab: Tab, text: string): Promise<void> {
  await shows(tab, text);
  await tab.evaluate(`new Promise((resolve) => {
    const texts = document.createTreeWalker(document.querySelector("main"), NodeFilter.SHOW_TEXT);
    while (!texts.nextNode().data.includes("${text}"));
    const [node, from] = [texts.currentNode, texts.currentNode.data.indexOf("${text}")];
    document.addEventListener("selectionchange", () => resolve(), { once: true });
    getSelection().setBaseAndExtent(node, from, node, from + ${text.length});
  })`);
}

export function testSteadiness(
  test: (title: string, run: () => Promise<void>) => void,
  open: (url: string, hash: string) => Promise<Tab>,
): void {
  const started = async (hash: string) => {
    const cluster = await Cluster.ready(["a"], { suspectMs: 20_000, machines: [viewstampJobs] });
    return [await jobsOf(cluster), await open(pageUrl(cluster, "a"), hash)] as const;
  };

  test("a selected error outlasts the next failure, a new column, and the move of its row", async () => {
    const [jobs, tab] = await started("#jobs?queue=q&id=one");
    jobs.work("q", ({ id, attempt }) => Promise.reject(new Error(`${id} broke ${attempt}`)), { onError() {} });
    await jobs.add("q", 1, { id: "one", attempts: 5, backoffMs: 3_600_000 });
    await select(tab, "one broke 1");
    await jobs.reschedule("q", "one", { delayMs: 0 });
    await shows(tab, "one broke 2");
    assert.is(await selected(tab), "one broke 1");

    for (const id of ["x", "y", "z"]) await jobs.add("q", 1, { id, delayMs: 1e8 });
    await tab.evaluate('location.hash = "#jobs?queue=q"');
    await shows(tab, "4 jobs on page 1");
    await select(tab, "one broke 2");
    await jobs.add("q", 1, { id: "grouped", group: "acme", delayMs: 1e8 });
    await holds(tab, element("th", "Group"));
    assert.is(await selected(tab), "one broke 2");
    const move = async (delayMs: number, place: string) => {
      await jobs.reschedule("q", "one", { delayMs });
      await holds(tab, element(`tbody tr:${place}-child`, "one broke"));
    };
    for (const [read, expected] of [
      [selected, "one broke 2"],
      [focused, "one"],
    ] as const) {
      if (read === focused) await tab.evaluate(`${element("td a", "one")}.focus()`);
      await move(2e8, "first");
      assert.is(await read(tab), expected);
      await move(1e7, "last");
      assert.is(await read(tab), expected);
    }
  });

  test("a selection in a stream stays as it grows, and the focus never passes to another action", async () => {
    const [jobs, tab] = await started("#jobs?queue=q&id=j");
    const [more, end] = [gate<string>(), gate<string>()];
    const source = async function* () {
      yield* ["first words", more, end];
    };
    jobs.work("q", (job) => job.stream("answer", source).then(() => {}));
    await jobs.add("q", 1, { id: "j" });
    await select(tab, "first");
    more.open(" and more");
    await shows(tab, "and more");
    assert.is(await selected(tab), "first");
    await use(tab, "focus", "Cancel job…");
    end.open(".");
    await shows(tab, "Remove job…");
    assert.is(await tab.evaluate("document.activeElement.className"), "toolbar");
  });

  test("Back restores the search and page of another state, and the position in a list", async () => {
    const [jobs, tab] = await started("#jobs?queue=q&state=waiting");
    await jobs.addMany(
      "q",
      Array.from({ length: 250 }, (_, at) => ({ id: `job/${at}`, data: 1 })),
    );
    await shows(tab, "job/249");
    await search(tab, "b/1");
    await shows(tab, "job/100");
    await use(tab, "click", "Next");
    await shows(tab, "11 jobs on page 2");
    await tab.evaluate('document.querySelector("nav.states a").click()');
    await search(tab, "");
    await shows(tab, "job/249");
    await tab.evaluate("history.back()");
    await shows(tab, "11 jobs on page 2");
    assert.is(await tab.evaluate(`${SEARCH}.value`), "b/1");

    await tab.evaluate("history.forward()");
    await shows(tab, "job/249");
    await tab.evaluate("scrollTo(0, 2000)");
    await tab.evaluate("new Promise(requestAnimationFrame)");
    await use(tab, "click", "job/170");
    await shows(tab, "Cancel job…");
    assert.is(await tab.evaluate("scrollY"), 0);
    await tab.evaluate("history.back()");
    await shows(tab, "job/249");
    await holds(tab, "scrollY === 2000");
  });

  test("a filled button shows the focus outside its colour", async () => {
    const [, tab] = await started("#jobs?queue=q");
    await use(tab, "click", "Pause queue…");
    await holds(tab, 'document.querySelector("dialog[open]")');
    await tab.pressTab();
    assert.is(await focused(tab), "Pause queue");
    for (const name of ["danger", "primary"]) {
      await tab.evaluate(`document.activeElement.className = "${name}"`);
      const outline = await tab.evaluate(
        '["outlineStyle", "outlineOffset"].map((one) => getComputedStyle(document.activeElement)[one]).join()',
      );
      assert.is(outline, "solid,2px");
    }
  });
}
