// Needs its own process: React and Svelte read the browser's globals.
// The manual's samples for React and Svelte, as they stand: rendered on a server, and then in a browser's DOM.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { build, stop, transform } from "esbuild";
import { Window } from "happy-dom";
import * as svelte from "svelte/compiler";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../mod.ts";
import { openTest } from "../../src/entry/testing.ts";
import { until } from "../harness/until.ts";
import { root } from "../runtimes.ts";
import { readFile } from "./source.ts";

const stock = defineMachine({
  name: "stock",
  version: 1,
  init: () => ({ counts: { bolt: 3, nut: 7 } }),
  commands: { take: command(v.string(), ({ counts }, sku) => --counts[sku]) },
  queries: { count: query(v.string(), ({ counts }, sku) => counts[sku]) },
});

const blocks = readFile("docs/guides/watch.md").split("```");
const sampleOf = (language, text) =>
  blocks.find((block) => block.startsWith(`${language}\n`) && block.includes(text)).slice(language.length);

const folder = mkdtempSync(join(tmpdir(), "viewstamp-frameworks-"));
const window = new Window();
const GLOBALS = ["window", "document", "Node", "Element", "Text", "Comment"];

/** Bundles a module as a page's build would. */
async function load(name, contents, platform) {
  const alias = { "preact/compat": "react" };
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: root },
    bundle: true,
    format: "esm",
    write: false,
    platform,
    alias,
  });
  writeFileSync(join(folder, `${name}.mjs`), outputFiles[0].text);
  return await import(pathToFileURL(join(folder, `${name}.mjs`)).href);
}

function containerOf(html) {
  const container = window.document.body.appendChild(window.document.createElement("div"));
  container.innerHTML = html;
  return container;
}

/** Takes a bolt with a patch that is wrong, so that the page shows the patch and the result in turn. */
async function followsCommand(client, container, flush) {
  await until("the first result", () => container.textContent === "3 left");
  const taken = client.take("bolt", { optimistic: (update) => update(client.count.store("bolt"), () => 100) });
  await flush();
  assert.is(container.textContent, "100 left");
  await taken;
  await flush();
  assert.is(container.textContent, "2 left");
}

test.before(() => {
  for (const name of GLOBALS) Object.defineProperty(globalThis, name, { value: window[name], configurable: true });
});

test("the hook renders on a server, and hydrates after its store has a result", async () => {
  const { code } = await transform(sampleOf("ts", "useSyncExternalStore("), { loader: "ts" });
  const react = await load(
    "react",
    `${code}
    export { createElement, StrictMode } from "react";
    export { flushSync } from "react-dom";
    export { hydrateRoot } from "react-dom/client";
    export { renderToString } from "./node_modules/react-dom/cjs/react-dom-server-legacy.browser.development.js";`,
    "browser",
  );
  await using app = await openTest({ machines: [stock] });
  const client = app.machines.stock;
  const Count = () => react.createElement("p", null, react.useStock(client, "bolt"));
  const page = react.createElement(react.StrictMode, null, react.createElement(Count));
  client.count.store("bolt").subscribe(() => {});
  await client.count.store("bolt").sync();

  const container = containerOf(react.renderToString(page));
  assert.is(container.innerHTML, "<p>Loading</p>");
  const errors = [];
  const mounted = react.hydrateRoot(container, page, { onRecoverableError: (error) => errors.push(error) });
  await until("the hydration", () => container.textContent === "3 left");
  await followsCommand(client, container, () => react.flushSync(() => {}));
  await app.close();
  await until("the page is offline", () => container.textContent === "2 left when we last heard");
  mounted.unmount();
  assert.equal(errors, []);
});

test("the Svelte component renders on a server, and follows its store in the page", async () => {
  const source = sampleOf("svelte", ".store(");
  const compiled = (generate) => svelte.compile(source, { generate }).js.code;
  const server = await load("server", `${compiled("server")}\nexport { render } from "svelte/server";`, "node");
  const browser = await load(
    "page",
    `${compiled("client")}\nexport { hydrate, tick, unmount } from "svelte";`,
    "browser",
  );
  await using app = await openTest({ machines: [stock] });
  const props = { client: app.machines.stock, sku: "bolt" };
  const target = containerOf(server.render(server.default, { props }).body);
  assert.is(target.textContent, "Loading");
  const mounted = browser.hydrate(browser.default, { target, props, recover: false });
  await followsCommand(props.client, target, () => Promise.resolve().then(browser.tick));
  await browser.unmount(mounted);
  await until("the store is idle", () => !props.client.count.store("bolt").getSnapshot().isLive);
});

test("a store that Svelte's $state has wrapped in a proxy takes patches", async () => {
  const source = `<script>
      let { client } = $props();
      const shelf = $state({ store: client.count.store("bolt") });
      const count = $derived(shelf.store);
      export const take = () => client.take("bolt", { optimistic: (update) => update(count, () => 100) });
    </script>
    <p>{$count.value} left</p>`;
  const { code } = svelte.compile(source, { generate: "client" }).js;
  const browser = await load("proxied", `${code}\nexport { flushSync, mount, unmount } from "svelte";`, "browser");
  await using app = await openTest({ machines: [stock] });
  const target = containerOf("");
  const mounted = browser.mount(browser.default, { target, props: { client: app.machines.stock } });
  await until("the first result", () => target.textContent === "3 left");
  const taken = mounted.take();
  browser.flushSync();
  assert.is(target.textContent, "100 left");
  assert.is(await taken, 2);
  await browser.unmount(mounted);
});

test.after(async () => {
  await Promise.all([window.happyDOM.close(), stop()]);
  rmSync(folder, { recursive: true, force: true });
});

test.run();
