// Deploys that go wrong on platforms which clone machines or keep volumes.
import { cpSync, readFileSync, rmSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { cleanUp, viewstamp } from "../../cli/support.ts";
import { until } from "../../harness/until.ts";
import { closeAll, clusterOf, hasMembers, newDirectory, opened } from "./support.ts";

test.after.each(closeAll);
test.after(cleanUp);

async function threeNodes() {
  const cluster = await clusterOf("a", "b", "c");
  const data = { a: newDirectory(), b: newDirectory(), c: newDirectory() };
  const start = (id) => opened({ cluster, id, data: data[id], suspectMs: 2000 });
  const apps = await Promise.all([..."abc"].map(start));
  for (const app of apps) await hasMembers(app, 3);
  return { cluster, data, start, apps };
}

/** Starts a second node "c" at another address. */
async function withClone(directory: "copied" | "empty") {
  const { cluster, data, start, apps } = await threeNodes();
  const copy = newDirectory();
  await apps[2].close({ graceMs: 0 });
  if (directory === "copied") cpSync(data.c, copy, { recursive: true });
  await hasMembers(await start("c"), 3);
  const { c } = await clusterOf("c");
  const clone = await opened({ cluster: { ...cluster, c }, id: "c", data: copy });
  return {
    a: apps[0],
    clone,
    addresses: { original: cluster.c, clone: c },
    status: (...args: string[]) => viewstamp("status", ...args, "--data", data.a),
    logsBoth: (app) => app.events.some(({ text }) => text?.includes(c) && text.includes(cluster.c)),
  };
}

test("status names a second process with a member's id and a copied directory", async () => {
  const { a, clone, status, logsBoth } = await withClone("copied");
  const isNamed = async () => (await status()).out.includes('two processes run as node "c"');
  await until("status names the clone", isNamed);
  // Each peer notices the clone by itself, and `status` may have heard it from b.
  await until("a's log has both addresses", () => logsBoth(a));
  await clone.close({ graceMs: 0 });
  assert.is((await status("--wait")).code, 0);
});

test("a second process with a member's id and an empty directory is refused, and both sides say so", async () => {
  const { a, clone, addresses, status, logsBoth } = await withClone("empty");
  await until("both logs have both addresses", () => logsBoth(a) && logsBoth(clone));
  const { code, out } = await status("--wait");
  assert.equal([code, out.includes(addresses.original), out.includes(addresses.clone)], [0, true, false], out);
});

test("after the manual's way back to one node, the kept volumes cannot revive the old cluster", async () => {
  const { data, start, apps } = await threeNodes();
  const invoice = async (app, options) => (await app.kv.increment({ key: "invoice" }, options)).value;
  await invoice(apps[0]);
  const page = readFileSync(new URL("../../../docs/operations/deploying.md", import.meta.url), "utf8");
  for (const step of page
    .split("## Back to one")[1]
    .split("\n## ")[0]
    .match(/^\d\. .*/gm)) {
    if (step.includes("Stop all instances")) await closeAll();
    for (const [, line] of step.matchAll(/`viewstamp (.*?)`/g)) {
      const { code, err } = await viewstamp(...line.split(" ").map((word) => (word === "./data" ? data.a : word)));
      if (line === "recover ./data") assert.match(err, "members a b\n");
      else assert.is(code, 0, `${line}: ${err}`);
    }
  }
  assert.is(await invoice(await opened({ data: data.a })), 2);
  await closeAll();

  const attempt = (id) => start(id).then((app) => invoice(app, { timeoutMs: 8000 }));
  const outcomes = await Promise.allSettled([..."bc"].map(attempt));
  assert.equal(
    outcomes.map(({ status }) => status),
    ["rejected", "rejected"],
  );
  await closeAll();
  for (const id of "bc") rmSync(data[id], { recursive: true });
  const [, , c] = await Promise.all([..."abc"].map(start));
  await hasMembers(c, 3);
  assert.is(await invoice(c), 3);
});

test.run();
